tag:
  name: watch
  x-title: Health and metrics
  x-summary: Health, readiness and metrics
  description: |
    These routes are for probes, scrapers and tools. They never wait for a leader.

paths:
  /health:
    get:
      operationId: health
      summary: Succeeds as long as the process responds.
      servers: &data-and-health
      - {url: 'http://127.0.0.1:20001', description: Data port}
      - {url: 'http://127.0.0.1:20301', description: Health port}
      description: |
        Use it as a liveness probe. If [disk space is low](../../guides/runbook.md#disk-space-is-low) or the data directory has
        disappeared, which a restart would not fix, the status stays 200 and the body has a `warning`.

        ```console
        $ curl 127.0.0.1:20301/health
        {"status":"ok"}
        ```
      responses:
        '200':
          description: The process responds.
          content:
            application/json:
              schema: {$ref: '#/components/schemas/Health'}

  /ready:
    get:
      operationId: ready
      summary: Returns whether this node should receive requests.
      servers:
      - {url: 'http://127.0.0.1:20001', description: Data port}
      - {url: 'http://127.0.0.1:20101', description: Admin port}
      - {url: 'http://127.0.0.1:20301', description: Health port}
      description: |
        Use it as a readiness probe.

        ```console
        $ curl 127.0.0.1:20301/ready
        {"reason":"this node has not joined a cluster yet: it sees 1 of the 3 nodes that bootstrap the cluster","status":"not ready","code":"not_joined"}
        ```

        Once ready, a node stays ready until it begins to shut down, leaves the cluster or loses its data directory. A node
        without a leader **stays ready**, and still responds. Otherwise a load balancer would remove all nodes at once, because
        they all lose the leader together. Use the [metrics](../metrics.md) to detect a missing leader.
      responses:
        '200':
          description: The node has caught up with its cluster, and is neither draining nor leaving.
          content:
            application/json:
              schema: {$ref: '#/components/schemas/Readiness'}
        '503':
          description: The node is not ready, for this [reason](../messages.md#readiness). With an `error`, the port is overloaded.
          content:
            application/json:
              schema:
                anyOf:
                - $ref: '#/components/schemas/Readiness'
                - $ref: '#/components/schemas/Error'

  /metrics:
    get:
      operationId: metrics
      summary: Returns all metrics in the Prometheus text format.
      servers: *data-and-health
      security: [{token: [read]}, {}]
      description: |
        [Metrics](../metrics.md) lists them. The health port needs no token, and omits `requests_by_client`, whose labels name
        clients.
      responses:
        '200':
          description: The metrics.
          content:
            text/plain:
              schema: {type: string}

  /openapi.json:
    get:
      operationId: openapi
      summary: Returns this API as an OpenAPI document, including the routes of the admin port.
      responses:
        '200':
          description: The OpenAPI document.
          content:
            application/json:
              schema: {type: object}
