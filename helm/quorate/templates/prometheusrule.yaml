{{- if .Values.metrics.rules.enabled }}
apiVersion: monitoring.coreos.com/v1
kind: PrometheusRule
metadata:
  name: {{ include "quorate.name" . }}
  namespace: {{ .Release.Namespace | quote }}
  labels: {{- include "quorate.labelsWith" (list . .Values.metrics.rules.labels) | nindent 4 }}
{{- $path := "docs/guides/runbook.md" }}
spec:
{{ .Files.Get "files/alerts.yaml" | replace $path (.Values.metrics.rules.runbookUrl | default $path) | indent 2 }}
{{- end }}
