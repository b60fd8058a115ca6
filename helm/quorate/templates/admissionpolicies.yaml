{{- /* With `watchNamespaces` the operator's roles confine it already, and an installation needs no rights for the whole
Kubernetes cluster. */ -}}
{{- if not .Values.watchNamespaces }}
{{- $name := include "quorate.name" . }}
{{- $operator := printf "request.userInfo.username == 'system:serviceaccount:%s:%s'" .Release.Namespace (include "quorate.serviceAccount" .) }}
# The operator may write Secrets in all namespaces, because it creates one for each cluster. This confines it to those.
apiVersion: admissionregistration.k8s.io/v1
kind: ValidatingAdmissionPolicy
metadata:
  name: {{ $name }}-secrets
  labels: {{- include "quorate.labels" . | nindent 4 }}
spec:
  matchConstraints:
    resourceRules:
    - {apiGroups: [""], apiVersions: [v1], operations: [CREATE, UPDATE], resources: [secrets]}
  matchConditions:
  - {name: operator, expression: "{{ $operator }}"}
  validations:
  - expression: >-
      object.metadata.name.matches(request.namespace == '{{ .Release.Namespace }}' ? 'keys$' : '-(node|backup)-keys$') &&
      (oldObject == null || request.namespace == '{{ .Release.Namespace }}' ||
      (has(oldObject.metadata.ownerReferences) &&
      oldObject.metadata.ownerReferences.exists(owner, owner.kind == 'RateLimitCluster')))
    message: the operator may write only the keys of its clusters
  # Kubernetes puts tokens into Secrets of other types.
  - expression: object.type == 'Opaque'
    message: the operator may write only Secrets of the type Opaque
---
apiVersion: admissionregistration.k8s.io/v1
kind: ValidatingAdmissionPolicyBinding
metadata:
  name: {{ $name }}-secrets
  labels: {{- include "quorate.labels" . | nindent 4 }}
spec:
  policyName: {{ $name }}-secrets
  validationActions: [Deny]
---
# The operator deletes a Service only when `spec.service.headless` is turned off.
apiVersion: admissionregistration.k8s.io/v1
kind: ValidatingAdmissionPolicy
metadata:
  name: {{ $name }}-services
  labels: {{- include "quorate.labels" . | nindent 4 }}
spec:
  matchConstraints:
    resourceRules:
    - {apiGroups: [""], apiVersions: [v1], operations: [DELETE], resources: [services]}
  matchConditions:
  - {name: operator, expression: "{{ $operator }}"}
  validations:
  - expression: oldObject.metadata.name.endsWith('-ready--peers')
    message: the operator may delete only the headless Services of its clusters
---
apiVersion: admissionregistration.k8s.io/v1
kind: ValidatingAdmissionPolicyBinding
metadata:
  name: {{ $name }}-services
  labels: {{- include "quorate.labels" . | nindent 4 }}
spec:
  policyName: {{ $name }}-services
  validationActions: [Deny]
---
# The operator's pods need no rights and nothing of their machine.
apiVersion: admissionregistration.k8s.io/v1
kind: ValidatingAdmissionPolicy
metadata:
  name: {{ $name }}-pods
  labels: {{- include "quorate.labels" . | nindent 4 }}
spec:
  matchConstraints:
    resourceRules:
    - {apiGroups: [apps], apiVersions: [v1], operations: [CREATE, UPDATE], resources: [statefulsets]}
    - {apiGroups: [batch], apiVersions: [v1], operations: [CREATE, UPDATE], resources: [cronjobs, jobs]}
  matchConditions:
  - {name: operator, expression: "{{ $operator }}"}
  variables:
  - name: pod
    expression: "request.kind.kind == 'CronJob' ? dyn(object.spec).jobTemplate.spec.template.spec : dyn(object.spec).template.spec"
  validations:
  - expression: >-
      has(variables.pod.automountServiceAccountToken) && !variables.pod.automountServiceAccountToken &&
      (!has(variables.pod.volumes) || variables.pod.volumes.all(volume, has(volume.secret) || has(volume.persistentVolumeClaim)))
    message: pods of the operator must have no token of a service account, and no volumes except Secrets and claims
  - expression: >-
      (!has(variables.pod.hostNetwork) || !variables.pod.hostNetwork) &&
      (!has(variables.pod.hostPID) || !variables.pod.hostPID) &&
      (!has(variables.pod.hostIPC) || !variables.pod.hostIPC) &&
      variables.pod.containers.all(container, has(container.securityContext) &&
      has(container.securityContext.allowPrivilegeEscalation) && !container.securityContext.allowPrivilegeEscalation)
    message: pods of the operator must have no privileges on their machine
---
apiVersion: admissionregistration.k8s.io/v1
kind: ValidatingAdmissionPolicyBinding
metadata:
  name: {{ $name }}-pods
  labels: {{- include "quorate.labels" . | nindent 4 }}
spec:
  policyName: {{ $name }}-pods
  validationActions: [Deny]
{{- if eq (include "quorate.gatewayApi" .) "true" }}
---
# An EnvoyExtensionPolicy can run code in a gateway, and a ReferenceGrant can expose Secrets. The operator needs neither.
apiVersion: admissionregistration.k8s.io/v1
kind: ValidatingAdmissionPolicy
metadata:
  name: {{ $name }}-gateways
  labels: {{- include "quorate.labels" . | nindent 4 }}
spec:
  matchConstraints:
    resourceRules:
    - {apiGroups: [gateway.envoyproxy.io], apiVersions: ["*"], operations: [CREATE, UPDATE, DELETE], resources: [envoyextensionpolicies]}
    - {apiGroups: [gateway.networking.k8s.io], apiVersions: ["*"], operations: [CREATE, UPDATE, DELETE], resources: [referencegrants]}
  matchConditions:
  - {name: operator, expression: "{{ $operator }}"}
  variables:
  - {name: spec, expression: dyn(object).spec}
  - {name: written, expression: "request.operation == 'DELETE' ? '' : request.kind.kind"}
  validations:
  - expression: >-
      [object, oldObject].all(version, version == null ||
      version.metadata.?labels[?'app.kubernetes.io/managed-by'].orValue('') == 'quorate-operator')
    message: the operator may change only the EnvoyExtensionPolicies and ReferenceGrants that it has created
  # An update keeps the fields that somebody else has added.
  - expression: >-
      variables.written != 'EnvoyExtensionPolicy' ||
      (variables.spec.all(field, field in ['targetRefs', 'mergeType', 'extProc'] ||
      (oldObject != null && field in dyn(oldObject).spec && dyn(oldObject).spec[field] == variables.spec[field])) &&
      variables.spec.targetRefs.all(target, target.kind == 'HTTPRoute'))
    message: the operator may add only external processors, and only to HTTPRoutes
  - expression: >-
      variables.written != 'ReferenceGrant' ||
      (variables.spec.from.all(source, source.kind == 'EnvoyExtensionPolicy') &&
      variables.spec.to.all(target, target.kind == 'Service' && has(target.name)))
    message: the operator may grant only references from EnvoyExtensionPolicies to a named Service
---
apiVersion: admissionregistration.k8s.io/v1
kind: ValidatingAdmissionPolicyBinding
metadata:
  name: {{ $name }}-gateways
  labels: {{- include "quorate.labels" . | nindent 4 }}
spec:
  policyName: {{ $name }}-gateways
  validationActions: [Deny]
{{- end }}
{{- end }}
