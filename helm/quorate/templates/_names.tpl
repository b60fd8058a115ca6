{{- define "quorate.name" -}}
{{ printf "%s-operator" .Release.Name | trunc 63 | trimSuffix "-" }}
{{- end }}

{{- define "quorate.serviceAccount" -}}
{{ .Values.serviceAccount.name | default (include "quorate.name" .) }}
{{- end }}

{{- /* Never changes: a Deployment's selector cannot. NetworkPolicies of limiters admit pods by the first of these. */ -}}
{{- define "quorate.selector" -}}
app.kubernetes.io/name: quorate-operator
app.kubernetes.io/instance: {{ .Release.Name }}
{{- end }}

{{- define "quorate.labels" -}}
{{ include "quorate.selector" . }}
app.kubernetes.io/version: {{ .Chart.AppVersion | quote }}
{{- include "quorate.commonLabels" . }}
{{- end }}

{{- define "quorate.commonLabels" -}}
{{- range $key, $value := .Values.commonLabels }}
{{- if has $key (list "app.kubernetes.io/name" "app.kubernetes.io/instance" "app.kubernetes.io/version") }}
{{- fail (printf "commonLabels: the chart sets %s itself; remove it" $key) }}
{{- end }}
{{ $key | quote }}: {{ $value | quote }}
{{- end }}
{{- end }}

{{- /* Takes a list of the root context and an object's own labels, which take precedence. */ -}}
{{- define "quorate.labelsWith" -}}
{{ merge (dict) (last . | default dict) (include "quorate.labels" (first .) | fromYaml) | toYaml }}
{{- end }}

{{- /* "true" or "false". `helm upgrade --reuse-values` from 0.3 passes no such value, so the default is repeated here. */ -}}
{{- define "quorate.gatewayApi" -}}
{{ dig "enabled" true (.Values.gatewayApi | default dict) }}
{{- end }}
