# Three nodes that replicate one log. They start in parallel, because a new cluster needs all of them to begin.
apiVersion: apps/v1
kind: StatefulSet
metadata:
  name: slimfaas
  labels:
    app: slimfaas
spec:
  replicas: 3
  podManagementPolicy: Parallel
  serviceName: slimfaas-nodes
  selector:
    matchLabels:
      app: slimfaas
  template:
    metadata:
      labels:
        app: slimfaas
      # Each node has metrics of its own, so Prometheus must scrape the pods, not the Service.
      annotations:
        prometheus.io/scrape: "true"
        prometheus.io/port: "5000"
    spec:
      serviceAccountName: slimfaas
      enableServiceLinks: false
      securityContext:
        runAsNonRoot: true
        runAsUser: 10001
        runAsGroup: 10001
        fsGroup: 10001
        fsGroupChangePolicy: OnRootMismatch
        seccompProfile:
          type: RuntimeDefault
      # Spread the nodes over machines if there are enough, so that losing one machine costs one node.
      topologySpreadConstraints:
        - maxSkew: 1
          topologyKey: kubernetes.io/hostname
          whenUnsatisfiable: ScheduleAnyway
          labelSelector:
            matchLabels:
              app: slimfaas
      # Spread them over zones too. With a second constraint, machines without a zone would get no spreading at all.
      affinity:
        podAntiAffinity:
          preferredDuringSchedulingIgnoredDuringExecution:
            - weight: 100
              podAffinityTerm:
                topologyKey: topology.kubernetes.io/zone
                labelSelector:
                  matchLabels:
                    app: slimfaas
      containers:
        - name: slimfaas
          image: slimjobs:0.12.0
          imagePullPolicy: IfNotPresent
          env:
            - name: SlimFaas__JobsConfigurationFile
              value: /configuration/SlimFaas__JobsConfiguration
            - name: SlimData__Directory
              value: /database
            - name: SlimData__BackupDirectory
              value: /backup
            - name: SlimData__BackupIntervalSeconds
              value: "60"
          ports:
            - containerPort: 5000
              name: slimfaas
            - containerPort: 3262
              name: slimdata
          # /health responds once the API server has named the peers and the log is read. Later it needs neither.
          startupProbe:
            httpGet:
              path: /health
              port: slimfaas
            periodSeconds: 2
            timeoutSeconds: 8
            failureThreshold: 60
          livenessProbe:
            httpGet:
              path: /health
              port: slimfaas
            periodSeconds: 10
            timeoutSeconds: 8
          readinessProbe:
            httpGet:
              path: /ready
              port: slimfaas
            periodSeconds: 2
            timeoutSeconds: 8
          # Delay SIGTERM: the Service still routes clients to a terminating pod for some seconds.
          lifecycle:
            preStop:
              exec:
                command: ["sleep", "5"]
          resources:
            limits:
              memory: 176Mi # the node fits in 76Mi; each command under `kubectl exec` takes another 14
              cpu: 400m
            requests:
              memory: 76Mi
              cpu: 250m
          securityContext:
            allowPrivilegeEscalation: false
            readOnlyRootFilesystem: true
            capabilities:
              drop: ["ALL"]
          volumeMounts:
            - name: slimfaas-volume
              mountPath: /database
            - name: slimfaas-backup
              mountPath: /backup
            - name: configuration
              mountPath: /configuration
              readOnly: true
      volumes:
        - name: configuration
          configMap:
            name: slimfaas-config
  volumeClaimTemplates:
    - metadata:
        name: slimfaas-volume # the log
      spec:
        accessModes: ["ReadWriteOnce"]
        resources:
          requests:
            storage: 2Gi
    - metadata:
        name: slimfaas-backup # backups of schedules, on a separate volume, so that they survive the loss of the log
      spec:
        accessModes: ["ReadWriteOnce"]
        resources:
          requests:
            storage: 1Gi
