{{- if .Values.metrics.podMonitor.enabled }}
# The limiters of all clusters that the operator manages.
apiVersion: monitoring.coreos.com/v1
kind: PodMonitor
metadata:
  name: {{ include "quorate.name" . }}-limiters
  namespace: {{ .Release.Namespace | quote }}
  labels: {{- include "quorate.labelsWith" (list . .Values.metrics.podMonitor.labels) | nindent 4 }}
spec:
  selector:
    matchLabels: {app.kubernetes.io/name: quorate, app.kubernetes.io/component: limiter}
  namespaceSelector:
    {{- if .Values.watchNamespaces }}
    matchNames: {{- toYaml .Values.watchNamespaces | nindent 4 }}
    {{- else }}
    any: true
    {{- end }}
  podTargetLabels: [app.kubernetes.io/instance]
  podMetricsEndpoints:
  - {port: health, path: /metrics, interval: {{ .Values.metrics.podMonitor.interval }}}
{{- end }}
