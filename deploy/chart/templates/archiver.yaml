{{- $name := include "slimjobs.name" . -}}
{{- $archive := .Values.archive | default dict -}}
{{- $security := include "slimjobs.securityContexts" . | fromYaml -}}
{{- if $archive.destination }}
{{- if hasPrefix "s3://" $archive.destination }}
  {{- if $archive.claim }}
    {{- fail "archive.destination is a bucket, which needs no volume: remove archive.claim" }}
  {{- end }}
{{- else if not (and $archive.claim (hasPrefix "/archive/" (printf "%s/" (clean $archive.destination)))) }}
  {{- fail "archive.destination must be s3://BUCKET/PREFIX, or a directory in /archive together with archive.claim" }}
{{- end }}
apiVersion: apps/v1
kind: Deployment
metadata:
  name: {{ $name }}-archiver
  labels:
    app: {{ $name }}-archiver
    {{- include "slimjobs.labels" (dict "root" . "component" "archiver") | nindent 4 }}
spec:
  replicas: 1
  strategy:
    type: Recreate
  selector:
    matchLabels:
      app: {{ $name }}-archiver
  template:
    metadata:
      labels:
        app: {{ $name }}-archiver
        {{- include "slimjobs.labels" (dict "root" . "component" "archiver" "labels" $archive.podLabels) | nindent 8 }}
      annotations:
        {{- mergeOverwrite (dict "SlimFaas/Role" "backup") ($archive.podAnnotations | default dict) | toYaml | nindent 8 }}
    spec:
      {{- with $archive.serviceAccount }}
      serviceAccountName: {{ . | quote }}
      {{- end }}
      automountServiceAccountToken: false
      enableServiceLinks: false
      {{- with .Values.priorityClassName }}
      priorityClassName: {{ . | quote }}
      {{- end }}
      {{- with .Values.nodeSelector }}
      nodeSelector:
        {{- toYaml . | nindent 8 }}
      {{- end }}
      {{- with .Values.tolerations }}
      tolerations:
        {{- toYaml . | nindent 8 }}
      {{- end }}
      {{- with $security.pod }}
      securityContext:
        {{- toYaml . | nindent 8 }}
      {{- end }}
      {{- with .Values.image.pullSecrets }}
      imagePullSecrets:
        {{- range . }}
        - name: {{ . | quote }}
        {{- end }}
      {{- end }}
      containers:
        - name: archiver
          image: "{{ .Values.image.repository }}:{{ .Values.image.tag | default .Chart.AppVersion }}"
          imagePullPolicy: {{ .Values.image.pullPolicy }}
          args:
            - archive
            - {{ $archive.destination | quote }}
            - --key=/key/key
            - --follow
            {{- range $archive.args }}
            - {{ . | quote }}
            {{- end }}
          env:
            - name: SLIMJOBS_URL
              value: {{ $archive.url | default (printf "%s://%s.%s.svc:5000" (empty .Values.httpsSecret | ternary "http" "https") $name .Release.Namespace) | quote }}
            {{- if $archive.caSecret }}
            - name: SLIMJOBS_CA_FILE
              value: /ca/ca.crt
            {{- end }}
          {{- with $archive.environmentSecret }}
          envFrom:
            - secretRef:
                name: {{ . | quote }}
          {{- end }}
          resources:
            {{- include "slimjobs.archiverResources" . | nindent 12 }}
          {{- with $security.container }}
          securityContext:
            {{- toYaml . | nindent 12 }}
          {{- end }}
          volumeMounts:
            - name: key
              mountPath: /key
              readOnly: true
            {{- if $archive.caSecret }}
            - name: ca
              mountPath: /ca
              readOnly: true
            {{- end }}
            {{- if $archive.claim }}
            - name: archive
              mountPath: /archive
            {{- end }}
      volumes:
        - name: key
          secret:
            secretName: {{ required "archive.keySecret must name the Secret with the private key" $archive.keySecret | quote }}
        {{- with $archive.caSecret }}
        - name: ca
          secret:
            secretName: {{ . | quote }}
            items:
              - key: ca.crt
                path: ca.crt
        {{- end }}
        {{- with $archive.claim }}
        - name: archive
          persistentVolumeClaim:
            claimName: {{ . | quote }}
        {{- end }}
{{- end }}
