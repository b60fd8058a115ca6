# The backend of a scenario's routes: tests/kubernetes/go/llm.
apiVersion: v1
kind: Pod
metadata: {name: llm, labels: {app: llm}}
spec:
  securityContext: {runAsNonRoot: true, seccompProfile: {type: RuntimeDefault}}
  containers:
  - name: llm
    image: localhost/llm:1
    securityContext: {allowPrivilegeEscalation: false, capabilities: {drop: [ALL]}}
---
apiVersion: v1
kind: Service
metadata: {name: llm}
spec:
  selector: {app: llm}
  ports: [{port: 8080}]
