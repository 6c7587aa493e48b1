{{- $name := include "slimjobs.name" . -}}
{{- $backup := .Values.backup | default dict -}}
{{- $security := include "slimjobs.securityContexts" . | fromYaml -}}
{{- if $backup.schedule }}
{{- if gt (len $name) 45 }}
  {{- fail (printf "the release's name is too long for backups: %s has %d characters, and 45 are possible" $name (len $name)) }}
{{- end }}
apiVersion: batch/v1
kind: CronJob
metadata:
  name: {{ $name }}-backup
  labels:
    app: {{ $name }}-backup
    {{- include "slimjobs.labels" (dict "root" . "component" "backup") | nindent 4 }}
spec:
  schedule: {{ $backup.schedule | quote }}
  timeZone: Etc/UTC
  concurrencyPolicy: Forbid
  jobTemplate:
    metadata:
      labels:
        app: {{ $name }}-backup
        {{- include "slimjobs.labels" (dict "root" . "component" "backup") | nindent 8 }}
    spec:
      # A pod that never starts would otherwise prevent all later backups.
      activeDeadlineSeconds: 3600
      template:
        metadata:
          labels:
            app: {{ $name }}-backup
            {{- include "slimjobs.labels" (dict "root" . "component" "backup") | nindent 12 }}
          annotations:
            {{- mergeOverwrite (dict "SlimFaas/Role" "backup") ($backup.podAnnotations | default dict) | toYaml | nindent 12 }}
        spec:
          # The first try may come before the nodes know this pod, and get 403. A restart keeps the pod's address.
          restartPolicy: OnFailure
          automountServiceAccountToken: false
          enableServiceLinks: false
          {{- with .Values.priorityClassName }}
          priorityClassName: {{ . | quote }}
          {{- end }}
          {{- with .Values.nodeSelector }}
          nodeSelector:
            {{- toYaml . | nindent 12 }}
          {{- end }}
          {{- with .Values.tolerations }}
          tolerations:
            {{- toYaml . | nindent 12 }}
          {{- end }}
          {{- with $security.pod }}
          securityContext:
            {{- toYaml . | nindent 12 }}
          {{- end }}
          {{- with .Values.image.pullSecrets }}
          imagePullSecrets:
            {{- range . }}
            - name: {{ . | quote }}
            {{- end }}
          {{- end }}
          containers:
            - name: backup
              image: "{{ .Values.image.repository }}:{{ .Values.image.tag | default .Chart.AppVersion }}"
              imagePullPolicy: {{ .Values.image.pullPolicy }}
              args: [cluster, backup, /backups/{{ $name }}.backup]
              env:
                - name: SLIMJOBS_URL
                  value: {{ $backup.url | default (printf "%s://%s.%s.svc:5000" (empty .Values.httpsSecret | ternary "http" "https") $name .Release.Namespace) | quote }}
                {{- if $backup.caSecret }}
                - name: SLIMJOBS_CA_FILE
                  value: /ca/ca.crt
                {{- end }}
              {{- with $backup.environmentSecret }}
              envFrom:
                - secretRef:
                    name: {{ . | quote }}
              {{- end }}
              resources:
                {{- toYaml .Values.resources | nindent 16 }}
              {{- with $security.container }}
              securityContext:
                {{- toYaml . | nindent 16 }}
              {{- end }}
              volumeMounts:
                - name: backups
                  mountPath: /backups
                {{- if $backup.caSecret }}
                - name: ca
                  mountPath: /ca
                  readOnly: true
                {{- end }}
          volumes:
            - name: backups
              persistentVolumeClaim:
                claimName: {{ required "backup.claim must name the PersistentVolumeClaim for the backup" $backup.claim | quote }}
            {{- with $backup.caSecret }}
            - name: ca
              secret:
                secretName: {{ . | quote }}
                items:
                  - key: ca.crt
                    path: ca.crt
            {{- end }}
{{- end }}
