{{- if .Values.metrics.dashboards.enabled }}
# Grafana's sidecar loads ConfigMaps with this label.
apiVersion: v1
kind: ConfigMap
metadata:
  name: {{ include "quorate.name" . }}-dashboards
  namespace: {{ .Release.Namespace | quote }}
  labels: {{- include "quorate.labelsWith" (list . .Values.metrics.dashboards.labels) | nindent 4 }}
data:
  {{- range $path, $_ := .Files.Glob "files/dashboards/*.json" }}
  quorate-{{ base $path }}: |-
{{ $.Files.Get $path | indent 4 }}
  {{- end }}
{{- end }}
