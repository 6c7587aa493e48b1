{{- $name := include "slimjobs.name" . -}}
{{- $tlsSecret := include "slimjobs.tlsSecret" . -}}
{{- $roleSource := include "slimjobs.internalRoleSource" . -}}
{{- $security := include "slimjobs.securityContexts" . | fromYaml -}}
apiVersion: apps/v1
kind: StatefulSet
metadata:
  name: {{ $name }}
  labels:
    app: {{ $name }}
    {{- include "slimjobs.labels" (dict "root" . "component" "node") | nindent 4 }}
spec:
  replicas: {{ .Values.replicas }}
  podManagementPolicy: Parallel
  serviceName: {{ $name }}-nodes
  selector:
    matchLabels:
      app: {{ $name }}
  template:
    metadata:
      labels:
        app: {{ $name }}
        {{- include "slimjobs.labels" (dict "root" . "component" "node" "labels" .Values.podLabels) | nindent 8 }}
      {{- with .Values.podAnnotations }}
      annotations:
        {{- toYaml . | nindent 8 }}
      {{- end }}
    spec:
      serviceAccountName: {{ $name }}
      enableServiceLinks: false
      {{- with .Values.priorityClassName }}
      priorityClassName: {{ . | quote }}
      {{- end }}
      {{- with $security.pod }}
      securityContext:
        {{- toYaml . | nindent 8 }}
      {{- end }}
      topologySpreadConstraints:
        - maxSkew: 1
          topologyKey: kubernetes.io/hostname
          whenUnsatisfiable: ScheduleAnyway
          labelSelector:
            matchLabels:
              app: {{ $name }}
      {{- with .Values.nodeSelector }}
      nodeSelector:
        {{- toYaml . | nindent 8 }}
      {{- end }}
      {{- with .Values.tolerations }}
      tolerations:
        {{- toYaml . | nindent 8 }}
      {{- end }}
      affinity:
        {{- with .Values.affinity }}
        {{- toYaml . | nindent 8 }}
        {{- end }}
        {{- if not (hasKey (.Values.affinity | default dict) "podAntiAffinity") }}
        podAntiAffinity:
          preferredDuringSchedulingIgnoredDuringExecution:
            - weight: 100
              podAffinityTerm:
                topologyKey: topology.kubernetes.io/zone
                labelSelector:
                  matchLabels:
                    app: {{ $name }}
        {{- end }}
      {{- with .Values.image.pullSecrets }}
      imagePullSecrets:
        {{- range . }}
        - name: {{ . | quote }}
        {{- end }}
      {{- end }}
      containers:
        - name: slimfaas
          image: "{{ .Values.image.repository }}:{{ .Values.image.tag | default .Chart.AppVersion }}"
          imagePullPolicy: {{ .Values.image.pullPolicy }}
          env:
            - name: SlimFaas__JobsConfigurationFile
              value: /configuration/SlimFaas__JobsConfiguration
            - name: SlimData__Directory
              value: /database
            - name: SlimData__BackupDirectory
              value: /backup
            {{- with include "slimjobs.memoryBudget" . }}
            - name: SlimFaas__MaxMemoryBytes
              value: {{ . }}
            {{- end }}
            {{- if $tlsSecret }}
            - name: SlimData__TlsCertificate
              value: /tls/tls.crt
            - name: SlimData__TlsKey
              value: /tls/tls.key
            - name: SlimData__TlsAuthority
              value: /tls/ca.crt
            {{- end }}
            {{- if .Values.accessTokensSecret }}
            - name: SlimFaas__AccessTokenFile
              value: /access/tokens
            {{- end }}
            {{- if .Values.httpsSecret }}
            - name: SlimFaas__HttpTlsCertificate
              value: /https/tls.crt
            - name: SlimFaas__HttpTlsKey
              value: /https/tls.key
            {{- end }}
            {{- if eq $roleSource "env" }}
            {{- if hasKey (.Values.settings | default dict) "SlimFaas__InternalRole" }}
            {{- fail "internalRole and settings.SlimFaas__InternalRole are both set; remove one" }}
            {{- end }}
            - name: SlimFaas__InternalRole
              value: {{ .Values.internalRole | quote }}
            {{- end }}
            {{- with .Values.publicUrl }}
            {{- if hasKey ($.Values.settings | default dict) "SlimFaas__PublicUrl" }}
            {{- fail "publicUrl and settings.SlimFaas__PublicUrl are both set; remove one" }}
            {{- end }}
            - name: SlimFaas__PublicUrl
              value: {{ . | quote }}
            {{- end }}
            {{- /* Before the settings, so that those can refer to them as $(NAME). */}}
            {{- range .Values.extraEnv }}
            {{- if hasKey ($.Values.settings | default dict) .name }}
            {{- fail (printf "%s is in both extraEnv and settings; remove one, or set it to null in settings" .name) }}
            {{- end }}
            {{- toYaml (list .) | nindent 12 }}
            {{- end }}
            {{- range $setting, $value := .Values.settings }}
            - name: {{ $setting | quote }}
              value: {{ $value | quote }}
            {{- end }}
          {{- if or .Values.extraEnvFrom (eq $roleSource "envFrom") }}
          envFrom:
            {{- if eq $roleSource "envFrom" }}
            - configMapRef:
                name: {{ $name }}-role
            {{- end }}
            {{- with .Values.extraEnvFrom }}
            {{- toYaml . | nindent 12 }}
            {{- end }}
          {{- end }}
          ports:
            - containerPort: 5000
              name: slimfaas
            - containerPort: 3262
              name: slimdata
          startupProbe:
            httpGet:
              path: /health
              port: slimfaas
              {{- if .Values.httpsSecret }}
              scheme: HTTPS
              {{- end }}
            periodSeconds: 2
            timeoutSeconds: 8
            failureThreshold: 60
          livenessProbe:
            httpGet:
              path: /health
              port: slimfaas
              {{- if .Values.httpsSecret }}
              scheme: HTTPS
              {{- end }}
            periodSeconds: 10
            timeoutSeconds: 8
          readinessProbe:
            httpGet:
              path: /ready
              port: slimfaas
              {{- if .Values.httpsSecret }}
              scheme: HTTPS
              {{- end }}
            periodSeconds: 2
            timeoutSeconds: 8
          lifecycle:
            preStop:
              exec:
                command: ["sleep", "5"]
          resources:
            {{- toYaml .Values.resources | nindent 12 }}
          {{- with $security.container }}
          securityContext:
            {{- toYaml . | nindent 12 }}
          {{- end }}
          volumeMounts:
            - name: slimfaas-volume
              mountPath: /database
            - name: slimfaas-backup
              mountPath: /backup
            - name: configuration
              mountPath: /configuration
              readOnly: true
            {{- if $tlsSecret }}
            - name: tls
              mountPath: /tls
              readOnly: true
            {{- end }}
            {{- if .Values.accessTokensSecret }}
            - name: access
              mountPath: /access
              readOnly: true
            {{- end }}
            {{- if .Values.httpsSecret }}
            - name: https
              mountPath: /https
              readOnly: true
            {{- end }}
            {{- with .Values.extraVolumeMounts }}
            {{- toYaml . | nindent 12 }}
            {{- end }}
      volumes:
        - name: configuration
          configMap:
            name: {{ $name }}-config
        {{- with $tlsSecret }}
        - name: tls
          secret:
            secretName: {{ . | quote }}
        {{- end }}
        {{- with .Values.accessTokensSecret }}
        - name: access
          secret:
            secretName: {{ . | quote }}
        {{- end }}
        {{- with .Values.httpsSecret }}
        - name: https
          secret:
            secretName: {{ . | quote }}
        {{- end }}
        {{- with .Values.extraVolumes }}
        {{- toYaml . | nindent 8 }}
        {{- end }}
  volumeClaimTemplates:
    - metadata:
        name: slimfaas-volume
      spec:
        accessModes: ["ReadWriteOnce"]
        {{- with .Values.storage.className }}
        storageClassName: {{ . | quote }}
        {{- end }}
        resources:
          requests:
            storage: {{ .Values.storage.log }}
    - metadata:
        name: slimfaas-backup
      spec:
        accessModes: ["ReadWriteOnce"]
        {{- with .Values.storage.className }}
        storageClassName: {{ . | quote }}
        {{- end }}
        resources:
          requests:
            storage: {{ .Values.storage.backup }}
