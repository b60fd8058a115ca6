{{- /* `helm test` runs it: are the resource definitions installed, and is an operator active? */ -}}
apiVersion: v1
kind: Pod
metadata:
  name: {{ include "quorate.name" . }}-test
  namespace: {{ .Release.Namespace | quote }}
  labels:
    app.kubernetes.io/name: quorate-operator-test
    app.kubernetes.io/instance: {{ .Release.Name }}
    {{- include "quorate.commonLabels" . | indent 4 }}
  annotations:
    helm.sh/hook: test
    helm.sh/hook-delete-policy: before-hook-creation,hook-succeeded
spec:
  restartPolicy: Never
  serviceAccountName: {{ include "quorate.serviceAccount" . }}
  enableServiceLinks: false
  securityContext: {{- toYaml .Values.podSecurityContext | nindent 4 }}
  {{- with .Values.imagePullSecrets }}
  imagePullSecrets: {{- toYaml . | nindent 4 }}
  {{- end }}
  containers:
  - name: check
    image: "{{ .Values.image.repository }}:{{ .Values.image.tag | default .Chart.AppVersion }}"
    imagePullPolicy: {{ .Values.image.pullPolicy }}
    args: [check]
    env:
    {{- with .Values.watchNamespaces }}
    - {name: WATCH_NAMESPACES, value: {{ join "," . | quote }}}
    {{- end }}
    - {name: LEASE_NAME, value: {{ include "quorate.name" . | quote }}}
    - {name: LEASE_NAMESPACE, value: {{ .Release.Namespace | quote }}}
    securityContext: {{- toYaml .Values.securityContext | nindent 6 }}
    resources: {{- toYaml .Values.resources | nindent 6 }}
