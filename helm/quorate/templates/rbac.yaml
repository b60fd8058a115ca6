{{- /* The operator's rights in the namespaces that it manages. */ -}}
{{- define "quorate.rules" -}}
- apiGroups: [quorate.dev]
  resources: [ratelimitclusters]
  verbs: [get, list, watch]
- apiGroups: [quorate.dev]
  resources: [quotapolicies, quotaoverrides, quotabindings]
  verbs: [list, watch]
- apiGroups: [quorate.dev]
  resources: [ratelimitclusters/status, quotapolicies/status, quotaoverrides/status, quotabindings/status]
  verbs: [patch]
# Objects that block their owner's deletion need it where owner references are checked.
- apiGroups: [quorate.dev]
  resources: [ratelimitclusters/finalizers]
  verbs: [update]
# "delete" is for a storage class or size that is corrected before any volume exists.
- apiGroups: [apps]
  resources: [statefulsets]
  verbs: [get, list, watch, create, patch, delete]
# "delete" is for the headless Service of `spec.service.headless`.
- apiGroups: [""]
  resources: [services]
  verbs: [get, list, watch, create, patch, delete]
# Its owner reference differs between generations of pods. Where these are checked, changing one needs "delete".
- apiGroups: [networking.k8s.io]
  resources: [networkpolicies]
  verbs: [get, list, watch, create, patch, delete]
- apiGroups: [policy]
  resources: [poddisruptionbudgets]
  verbs: [get, list, watch, create, patch, delete]
# Scheduled backups, and restores.
- apiGroups: [batch]
  resources: [cronjobs]
  verbs: [get, create, patch, delete]
- apiGroups: [batch]
  resources: [jobs]
  verbs: [get, list, watch, create, delete]
# The record of the bootstrap. Only its metadata changes. It is deleted only to restore a cluster that has lost all data.
- apiGroups: [""]
  resources: [configmaps]
  verbs: [get, create, patch, delete]
- apiGroups: [""]
  resources: [pods]
  verbs: [list, watch, delete]
- apiGroups: [""]
  resources: [pods/eviction]
  verbs: [create]
- apiGroups: [""]
  resources: [persistentvolumeclaims]
  verbs: [list, watch, patch, delete]
{{- if not .Values.watchNamespaces }}
# To replace no volume for a storage class that does not exist.
- apiGroups: [storage.k8s.io]
  resources: [storageclasses]
  verbs: [get]
{{- end }}
# The certificates and keys that nodes mount, and those of another issuer. Listing is not allowed.
- apiGroups: [""]
  resources: [secrets]
  verbs: [get, create, patch]
- apiGroups: [cert-manager.io]
  resources: [certificates]
  verbs: [get, create, patch]
# The labels by which `spec.tenants` selects namespaces. A Role cannot allow watching them.
- apiGroups: [""]
  resources: [namespaces]
  verbs: [{{ if .Values.watchNamespaces }}get{{ else }}list, watch{{ end }}]
{{- if not .Values.watchNamespaces }}
# To report a node that is down, and a majority of the voters on one node or in one zone.
- apiGroups: [""]
  resources: [nodes]
  verbs: [list]
{{- end }}
# To report why Kubernetes cannot create or start a pod, a volume or a Job.
- apiGroups: [""]
  resources: [events]
  verbs: [list]
- apiGroups: [events.k8s.io]
  resources: [events]
  verbs: [create, patch]
{{- if eq (include "quorate.gatewayApi" .) "true" }}
# The routes of QuotaBindings, and the objects that make Envoy Gateway send their requests to a cluster.
- apiGroups: [gateway.networking.k8s.io]
  resources: [httproutes, gateways, listenersets, backendtlspolicies]
  verbs: [list, watch]
- apiGroups: [gateway.networking.k8s.io]
  resources: [referencegrants]
  verbs: [list, watch, create, patch, delete]
- apiGroups: [gateway.envoyproxy.io]
  resources: [envoyextensionpolicies]
  verbs: [list, watch, create, patch, delete]
# An invalid one breaks its routes, which their bindings report.
- apiGroups: [gateway.envoyproxy.io]
  resources: [securitypolicies, backendtrafficpolicies]
  verbs: [list, watch]
{{- if not .Values.watchNamespaces }}
# It is an owner of the extension policies whose cluster is in another namespace, so that they outlast their bindings.
- apiGroups: [apiextensions.k8s.io]
  resources: [customresourcedefinitions]
  resourceNames: [quotabindings.quorate.dev]
  verbs: [get]
{{- end }}
{{- end }}
{{- end }}
{{- /* To report NotManaged for objects that the operator no longer manages. */ -}}
{{- define "quorate.formerRules" -}}
- apiGroups: [quorate.dev]
  resources: [ratelimitclusters, quotapolicies, quotaoverrides, quotabindings]
  verbs: [list]
- apiGroups: [quorate.dev]
  resources: [ratelimitclusters/status, quotapolicies/status, quotaoverrides/status, quotabindings/status]
  verbs: [patch]
{{- end }}
{{- if .Values.rbac.create }}
{{- $name := include "quorate.name" . }}
{{- range $namespace := .Values.formerNamespaces }}
{{- $isAll := eq $namespace "*" }}
---
apiVersion: rbac.authorization.k8s.io/v1
kind: {{ if $isAll }}Cluster{{ end }}Role
metadata:
  name: {{ $name }}-former
  {{- if not $isAll }}
  namespace: {{ $namespace | quote }}
  {{- end }}
  labels: {{- include "quorate.labels" $ | nindent 4 }}
rules:
{{ include "quorate.formerRules" $ }}
---
apiVersion: rbac.authorization.k8s.io/v1
kind: {{ if $isAll }}Cluster{{ end }}RoleBinding
metadata:
  name: {{ $name }}-former
  {{- if not $isAll }}
  namespace: {{ $namespace | quote }}
  {{- end }}
  labels: {{- include "quorate.labels" $ | nindent 4 }}
roleRef: {apiGroup: rbac.authorization.k8s.io, kind: {{ if $isAll }}Cluster{{ end }}Role, name: {{ $name }}-former}
subjects:
- {kind: ServiceAccount, name: {{ include "quorate.serviceAccount" $ }}, namespace: {{ $.Release.Namespace | quote }}}
{{- end }}
{{- if .Values.watchNamespaces }}
{{- range $namespace := .Values.watchNamespaces }}
---
apiVersion: rbac.authorization.k8s.io/v1
kind: Role
metadata:
  name: {{ $name }}
  namespace: {{ $namespace | quote }}
  labels: {{- include "quorate.labels" $ | nindent 4 }}
rules:
{{ include "quorate.rules" $ }}
---
apiVersion: rbac.authorization.k8s.io/v1
kind: RoleBinding
metadata:
  name: {{ $name }}
  namespace: {{ $namespace | quote }}
  labels: {{- include "quorate.labels" $ | nindent 4 }}
roleRef: {apiGroup: rbac.authorization.k8s.io, kind: Role, name: {{ $name }}}
subjects:
- {kind: ServiceAccount, name: {{ include "quorate.serviceAccount" $ }}, namespace: {{ $.Release.Namespace | quote }}}
{{- end }}
{{- else }}
---
apiVersion: rbac.authorization.k8s.io/v1
kind: ClusterRole
metadata:
  name: {{ $name }}
  labels: {{- include "quorate.labels" . | nindent 4 }}
rules:
{{ include "quorate.rules" . }}
---
apiVersion: rbac.authorization.k8s.io/v1
kind: ClusterRoleBinding
metadata:
  name: {{ $name }}
  labels: {{- include "quorate.labels" . | nindent 4 }}
roleRef: {apiGroup: rbac.authorization.k8s.io, kind: ClusterRole, name: {{ $name }}}
subjects:
- {kind: ServiceAccount, name: {{ include "quorate.serviceAccount" . }}, namespace: {{ .Release.Namespace | quote }}}
{{- end }}
---
# Its lease, by which one of several operators acts, and the keys of all clusters.
apiVersion: rbac.authorization.k8s.io/v1
kind: Role
metadata:
  name: {{ $name }}-lease
  namespace: {{ .Release.Namespace | quote }}
  labels: {{- include "quorate.labels" . | nindent 4 }}
rules:
- apiGroups: [coordination.k8s.io]
  resources: [leases]
  verbs: [create]
- apiGroups: [coordination.k8s.io]
  resources: [leases]
  resourceNames: [{{ $name }}]
  verbs: [get, update]
- apiGroups: [""]
  resources: [secrets]
  verbs: [get, create, update, delete]
---
apiVersion: rbac.authorization.k8s.io/v1
kind: RoleBinding
metadata:
  name: {{ $name }}-lease
  namespace: {{ .Release.Namespace | quote }}
  labels: {{- include "quorate.labels" . | nindent 4 }}
roleRef: {apiGroup: rbac.authorization.k8s.io, kind: Role, name: {{ $name }}-lease}
subjects:
- {kind: ServiceAccount, name: {{ include "quorate.serviceAccount" . }}, namespace: {{ .Release.Namespace | quote }}}
{{- end }}
