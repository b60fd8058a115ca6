apiVersion: apps/v1
kind: Deployment
metadata:
  name: {{ include "quorate.name" . }}
  namespace: {{ .Release.Namespace | quote }}
  labels: {{- include "quorate.labels" . | nindent 4 }}
spec:
  replicas: {{ .Values.replicas }}
  selector:
    matchLabels: {{- include "quorate.selector" . | nindent 6 }}
  template:
    metadata:
      labels: {{- include "quorate.labelsWith" (list . .Values.podLabels) | nindent 8 }}
      {{- with .Values.podAnnotations }}
      annotations: {{- toYaml . | nindent 8 }}
      {{- end }}
    spec:
      serviceAccountName: {{ include "quorate.serviceAccount" . }}
      enableServiceLinks: false
      securityContext: {{- toYaml .Values.podSecurityContext | nindent 8 }}
      {{- with .Values.imagePullSecrets }}
      imagePullSecrets: {{- toYaml . | nindent 8 }}
      {{- end }}
      containers:
      - name: operator
        image: "{{ .Values.image.repository }}:{{ .Values.image.tag | default .Chart.AppVersion }}"
        imagePullPolicy: {{ .Values.image.pullPolicy }}
        env:
        {{- with .Values.watchNamespaces }}
        - {name: WATCH_NAMESPACES, value: {{ join "," . | quote }}}
        {{- end }}
        {{- with .Values.formerNamespaces }}
        - {name: FORMER_NAMESPACES, value: {{ join "," . | quote }}}
        {{- end }}
        - {name: GATEWAY_API, value: {{ include "quorate.gatewayApi" . | quote }}}
        {{- with (.Values.gatewayApi).envoyGatewayNamespace }}
        - {name: ENVOY_GATEWAY_NAMESPACE, value: {{ . | quote }}}
        {{- end }}
        - {name: LEASE_NAME, value: {{ include "quorate.name" . | quote }}}
        - {name: LEASE_NAMESPACE, value: {{ .Release.Namespace | quote }}}
        - {name: LOG, value: {{ .Values.log.filter | quote }}}
        - {name: LOG_FORMAT, value: {{ .Values.log.format }}}
        - {name: METRICS_PORT, value: "8080"}
        {{- with .Values.extraEnv }}
        {{- toYaml . | nindent 8 }}
        {{- end }}
        {{- with .Values.extraArgs }}
        args: {{- toYaml . | nindent 8 }}
        {{- end }}
        ports:
        - {name: http, containerPort: 8080}
        livenessProbe:
          httpGet: {path: /health, port: http}
          periodSeconds: 10
        readinessProbe:
          httpGet: {path: /ready, port: http}
          periodSeconds: 5
        securityContext: {{- toYaml .Values.securityContext | nindent 10 }}
        resources: {{- toYaml .Values.resources | nindent 10 }}
        {{- with .Values.extraVolumeMounts }}
        volumeMounts: {{- toYaml . | nindent 8 }}
        {{- end }}
      {{- with .Values.extraVolumes }}
      volumes: {{- toYaml . | nindent 6 }}
      {{- end }}
      {{- with .Values.priorityClassName }}
      priorityClassName: {{ . }}
      {{- end }}
      {{- with .Values.nodeSelector }}
      nodeSelector: {{- toYaml . | nindent 8 }}
      {{- end }}
      {{- with .Values.tolerations }}
      tolerations: {{- toYaml . | nindent 8 }}
      {{- end }}
      {{- with .Values.affinity }}
      affinity: {{- toYaml . | nindent 8 }}
      {{- end }}
      {{- with .Values.topologySpreadConstraints }}
      topologySpreadConstraints: {{- toYaml . | nindent 6 }}
      {{- end }}
