# The Gateway that the routes of all scenarios attach to, with two proxies. The test cluster has no load balancers, so it
# has a ClusterIP.
apiVersion: gateway.networking.k8s.io/v1
kind: GatewayClass
metadata: {name: envoy}
spec:
  controllerName: gateway.envoyproxy.io/gatewayclass-controller
---
apiVersion: gateway.envoyproxy.io/v1alpha1
kind: EnvoyProxy
metadata: {name: public, namespace: envoy-gateway-system}
spec:
  concurrency: 1
  shutdown: {drainTimeout: 5s, minDrainDuration: 1s}
  provider:
    type: Kubernetes
    kubernetes:
      envoyService: {name: public, type: ClusterIP}
      envoyDeployment:
        name: public
        replicas: 2
        container:
          image: "localhost/envoy:1"
          resources: {requests: {cpu: 10m}}
---
apiVersion: gateway.networking.k8s.io/v1
kind: Gateway
metadata: {name: public, namespace: envoy-gateway-system}
spec:
  gatewayClassName: envoy
  infrastructure:
    parametersRef: {group: gateway.envoyproxy.io, kind: EnvoyProxy, name: public}
  listeners:
  - {name: http, protocol: HTTP, port: 8080, allowedRoutes: {namespaces: {from: All}}}
