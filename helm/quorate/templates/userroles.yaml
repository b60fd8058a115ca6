{{- /* A role that is aggregated is cluster-wide, and so are the rights that creating it needs. */ -}}
{{- if and .Values.rbac.aggregate (not .Values.watchNamespaces) }}
{{- $name := include "quorate.name" . }}
# Whoever has one of Kubernetes' roles view, edit or admin in a namespace gets the same for the objects of Quorate there.
apiVersion: rbac.authorization.k8s.io/v1
kind: ClusterRole
metadata:
  name: {{ $name }}-view
  labels:
    {{- include "quorate.labels" . | nindent 4 }}
    rbac.authorization.k8s.io/aggregate-to-view: "true"
    rbac.authorization.k8s.io/aggregate-to-edit: "true"
    rbac.authorization.k8s.io/aggregate-to-admin: "true"
rules:
- apiGroups: [quorate.dev]
  resources: [ratelimitclusters, quotapolicies, quotaoverrides, quotabindings]
  verbs: [get, list, watch]
- apiGroups: [quorate.dev]
  resources: [ratelimitclusters/scale, ratelimitclusters/status, quotapolicies/status, quotaoverrides/status, quotabindings/status]
  verbs: [get]
---
apiVersion: rbac.authorization.k8s.io/v1
kind: ClusterRole
metadata:
  name: {{ $name }}-edit
  labels:
    {{- include "quorate.labels" . | nindent 4 }}
    rbac.authorization.k8s.io/aggregate-to-edit: "true"
    rbac.authorization.k8s.io/aggregate-to-admin: "true"
rules:
- apiGroups: [quorate.dev]
  resources: [quotapolicies, quotaoverrides, quotabindings]
  verbs: [create, update, patch, delete, deletecollection]
---
apiVersion: rbac.authorization.k8s.io/v1
kind: ClusterRole
metadata:
  name: {{ $name }}-admin
  labels:
    {{- include "quorate.labels" . | nindent 4 }}
    rbac.authorization.k8s.io/aggregate-to-admin: "true"
rules:
- apiGroups: [quorate.dev]
  resources: [ratelimitclusters]
  verbs: [create, update, patch, delete, deletecollection]
- apiGroups: [quorate.dev]
  resources: [ratelimitclusters/scale]
  verbs: [update, patch]
{{- end }}
