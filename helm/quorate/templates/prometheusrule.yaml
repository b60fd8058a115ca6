{{- if .Values.metrics.rules.enabled }}
apiVersion: monitoring.coreos.com/v1
kind: PrometheusRule
metadata:
  name: {{ include "quorate.name" . }}
  namespace: {{ .Release.Namespace | quote }}
  labels:
    {{- include "quorate.labels" . | nindent 4 }}
    {{- with .Values.metrics.rules.labels }}
    {{- toYaml . | nindent 4 }}
    {{- end }}
{{- $path := "docs/guides/runbook.md" }}
spec:
{{ .Files.Get "files/alerts.yaml" | replace $path (.Values.metrics.rules.runbookUrl | default $path) | indent 2 }}
{{- end }}
