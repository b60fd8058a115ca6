# Traefik's dynamic configuration, for Traefik 3.7. Start it with:
# traefik --providers.file.filename=traefik.yaml --entryPoints.web.address=:8080 \
#   --entryPoints.quorate.address=127.0.0.1:8081 --entryPoints.quorate.forwardedHeaders.trustedIPs=127.0.0.0/8
# Change the addresses: the backend, the nodes' SERVER_PORTs, and the origin of your web app.
http:
  routers:
    all:
      entryPoints: [web]
      rule: PathPrefix(`/`)
      middlewares: [quorate]
      service: backend
    # forwardAuth knows one address and never tries again. So it calls this router, which knows all nodes.
    nodes:
      entryPoints: [quorate]
      rule: Path(`/v1/authorize`)
      middlewares: [next-node]
      service: nodes
  middlewares:
    quorate:
      chain: {middlewares: [cors, authorize]}
    # Answers preflights, which are not counted and so must not reach the backend. Lets scripts read a denial.
    cors:
      headers:
        accessControlAllowOriginList: ["https://app.example.com"]
        accessControlAllowMethods: [GET, HEAD, POST, PUT, PATCH, DELETE]
        accessControlAllowHeaders: [Authorization, Content-Type, X-Client-Id]
        accessControlExposeHeaders: [Retry-After, RateLimit, RateLimit-Policy, X-RateLimit-Decision, X-Should-Retry]
        accessControlMaxAge: 600
        addVaryHeader: true
    authorize:
      forwardAuth:
        address: http://127.0.0.1:8081/v1/authorize?domain=edge
        authRequestHeaders: [X-Client-Id]
    next-node:
      # Each attempt may meet the same dead node, until the health check has noticed it.
      retry: {attempts: 20, status: ["502-504"]}
  services:
    backend:
      loadBalancer:
        servers: [{url: "http://127.0.0.1:8000"}]
    nodes:
      loadBalancer:
        serversTransport: nodes
        healthCheck: {path: /ready, interval: 1s, timeout: 3s}
        servers:
        - url: http://127.0.0.1:20001
        - url: http://127.0.0.1:20002
        - url: http://127.0.0.1:20003
  serversTransports:
    nodes:
      maxIdleConnsPerHost: 200
      forwardingTimeouts: {dialTimeout: 500ms, responseHeaderTimeout: 3s}
