{{- $nodeImage := (.Values.nodeImage).repository }}
{{- if and $nodeImage (not .Values.crds.install) }}
{{- fail "nodeImage.repository is a default in the CRD, so it has no effect with crds.install=false; set it where you render the CRDs, and remove it here" }}
{{- end }}
{{- if .Values.crds.install }}
{{- $annotations := printf "metadata:\n  annotations:\n    helm.sh/resource-policy: keep\n    quorate.dev/version: %q" .Chart.AppVersion }}
{{- /* Taken as text, since reading YAML would turn its large integers into floating point. */ -}}
{{- range $path, $_ := .Files.Glob "files/crds/*.yaml" }}
{{- $definition := $.Files.Get $path }}
{{- /* The API server stores a default in each object that it creates, so existing clusters keep their image. */ -}}
{{- if $nodeImage }}
{{- $definition = replace ": quorate/ratelimiter\n" (printf ": %q\n" $nodeImage) $definition }}
{{- end }}
---
{{ regexReplaceAllLiteral "(?m)^metadata:$" $definition $annotations }}
{{- end }}
---
# An older definition removes newer fields, such as spec.tls, from every resource at its next write. `helm rollback` applies
# what an older revision has stored, so only the API server can refuse it. This stays as long as the definitions do.
apiVersion: admissionregistration.k8s.io/v1
kind: ValidatingAdmissionPolicy
metadata:
  name: quorate-definitions
  annotations: {helm.sh/resource-policy: keep}
  labels: {{- include "quorate.labels" . | nindent 4 }}
spec:
  # With its defaults, or a server-side apply conflicts with the policy that `helm uninstall` has kept.
  matchConstraints:
    matchPolicy: Equivalent
    namespaceSelector: {}
    objectSelector: {}
    resourceRules:
    - apiGroups: [apiextensions.k8s.io]
      apiVersions: [v1]
      operations: [UPDATE]
      resources: [customresourcedefinitions]
      resourceNames: [ratelimitclusters.quorate.dev, quotapolicies.quorate.dev, quotaoverrides.quorate.dev, quotabindings.quorate.dev]
      scope: "*"
  variables:
  # Definitions before 0.3 have no version.
  - name: versions
    expression: >-
      [object, oldObject].map(crd, crd.metadata.?annotations[?'quorate.dev/version'].orValue('0.0.0'))
      .map(version, version.split('+')[0].split('-')[0].split('.'))
      .map(parts, (int(parts[0]) * 1000000 + int(parts[1])) * 1000000 + int(parts[2]))
  validations:
  - expression: variables.versions[0] >= variables.versions[1] || object.spec.versions == oldObject.spec.versions
    message: >-
      this definition is older than the installed one, and would remove fields from your resources. To return to an older
      operator, keep the definitions: run `helm upgrade {{ .Release.Name }} OLDER-CHART --namespace {{ .Release.Namespace }}
      --reset-values --set crds.install=false`, and pass your values for that version again
---
apiVersion: admissionregistration.k8s.io/v1
kind: ValidatingAdmissionPolicyBinding
metadata:
  name: quorate-definitions
  annotations: {helm.sh/resource-policy: keep}
  labels: {{- include "quorate.labels" . | nindent 4 }}
spec:
  policyName: quorate-definitions
  validationActions: [Deny]
{{- end }}
