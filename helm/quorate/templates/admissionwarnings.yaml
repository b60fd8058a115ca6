{{- /* `helm upgrade --reuse-values` from 0.5 passes no such value, so the default is repeated here. */ -}}
{{- if and (dig "enabled" true (.Values.admissionWarnings | default dict)) (not .Values.watchNamespaces) }}
{{- $name := printf "%s-accounts" (include "quorate.name" .) }}
# Warns about a change that takes accounts away from clients. Unlike the operator's warnings, these appear in a dry run.
apiVersion: admissionregistration.k8s.io/v1
kind: ValidatingAdmissionPolicy
metadata:
  name: {{ $name }}
  labels: {{- include "quorate.labels" . | nindent 4 }}
spec:
  failurePolicy: Ignore
  matchConstraints:
    resourceRules:
    - {apiGroups: [quorate.dev], apiVersions: [v1alpha1], operations: [CREATE, UPDATE, DELETE], resources: [quotapolicies]}
  matchConditions:
  - name: accounts
    expression: "request.operation == 'CREATE' ? has(object.spec.accounts) : has(oldObject.spec.accounts)"
  variables:
  - {name: isEdit, expression: "request.operation == 'UPDATE'"}
  - {name: before, expression: dyn(oldObject).spec}
  - {name: after, expression: dyn(object).spec}
  - name: retired
    expression: >-
      variables.before.limits.filter(old, old.algorithm in ['Balance', 'CalendarWindow'] &&
      (variables.before.countBy != variables.after.countBy || !variables.after.limits.exists(limit,
      limit.name == old.name && limit.algorithm == old.algorithm && limit.?unit == old.?unit && limit.?period == old.?period)))
      .map(old, string(old.name))
  validations:
  - expression: "!variables.isEdit || size(variables.retired) == 0"
    messageExpression: >-
      'this edit retires the accounts of ' + variables.retired.join(' and ') + ', so clients start from zero, and a Balance
      without their grants can lock them out. To keep the accounts, keep countBy and the name, algorithm, unit and period of each limit'
  - expression: "!variables.isEdit || has(variables.after.accounts)"
    message: removing spec.accounts deletes the accounts after keepUseFor; add it again to keep them
  - expression: >-
      !variables.isEdit || !has(variables.after.accounts) ||
      variables.after.accounts.?keepPeriods.orValue(2) >= variables.before.accounts.?keepPeriods.orValue(2)
    message: lowering spec.accounts.keepPeriods drops the older periods of all accounts; export them first
  - expression: >-
      !variables.isEdit || !variables.before.limits.exists(old, has(old.overflowTo) &&
      variables.after.limits.exists(limit, limit.name == old.name && !has(limit.overflowTo)))
    message: removing overflowTo can deny clients that have quota or credit left; add it again unless that is intended
  - expression: >-
      !variables.isEdit || (variables.before.clusterRef.name == variables.after.clusterRef.name &&
      variables.before.clusterRef.?namespace.orValue(request.namespace) == variables.after.clusterRef.?namespace.orValue(request.namespace))
    message: accounts do not move to another cluster, so clients start from zero there; keep spec.clusterRef to keep them
  - expression: request.operation != 'DELETE'
    message: >-
      deleting this policy retires its accounts, and a policy with another name does not get them. To continue them, create
      it again with the same name before keepUseFor ends
  # A renamed policy arrives as a new one, and `kubectl apply` does not delete the old one.
  - expression: >-
      request.operation != 'CREATE' ||
      !variables.after.limits.exists(limit, limit.algorithm == 'Balance' && !limit.?soft.orValue(false))
    message: >-
      the Balance of a new policy does not get the accounts of a policy with another name. If you are renaming a policy, its
      clients lose their grants, so keep the old name. Otherwise ignore this warning
---
apiVersion: admissionregistration.k8s.io/v1
kind: ValidatingAdmissionPolicyBinding
metadata:
  name: {{ $name }}
  labels: {{- include "quorate.labels" . | nindent 4 }}
spec:
  policyName: {{ $name }}
  validationActions: [Warn]
{{- end }}
