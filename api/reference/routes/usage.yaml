tag:
  name: usage
  x-title: Explanations and usage
  x-summary: Why a request is denied, and who uses the most
  description: |
    These routes show why a request would be denied, and which clients use the most. They charge nothing. For billing, use
    [accounts](accounts.md).

    If your clients get their ids from `POST /bucket`, these routes show only the first 8 digits of each
    [id](../bucket.md#names-and-ids).

paths:
  /v1/explain:
    get:
      operationId: explainClient
      summary: Returns how a request would be decided, and why.
      servers: &both
      - {url: 'http://127.0.0.1:20001', description: Data port}
      - {url: 'http://127.0.0.1:20101', description: Admin port}
      security: &read [{token: [read]}, {}]
      description: |
        This dry run needs a leader. All parameters except `domain`, `hits` and costs (`cost.tokens=4000`) become the entries of
        one descriptor. For an id from `POST /bucket`, you can give the short form that responses show, such as `efc8cd40...`.

        ```console
        $ curl '127.0.0.1:20001/v1/explain?client_id=trial-7'
        {"admitted":true,"summary":"Admitted: the limit day of shop/search then has 99 of 100 left.","policies":[{"policy":"shop/search","client":{"client_id":"trial-7"},"enforcement":"Enforce","overriddenFor":"client_id begins with \"trial-\"","limits":[{"name":"day","algorithm":"FixedWindow","limit":100,"remaining":99,"exceeded":false,"resetSeconds":86400,"retrySeconds":null}]}],"others":[{"policy":"quorate/default","reason":"it applies only to requests without another policy"}],"othersOmitted":0,"revision":2,"domain":"default","otherDomains":[]}
        ```

        If a policy has [`consistency: Leased`](../policies.md#consistency), nodes take quota in advance, and may not have used it
        yet. So a real request can be admitted although this route reports that none remains.

        ### Explain the request of a binding

        To explain a gateway's request, name its [binding](../bindings.md) with `binding`, or its HTTPRoute with `route`. Give the
        values of the binding's keys as further parameters, as in `?route=shop/api&org=acme`. If a key has the same name as a
        parameter, such as `hits`, write `key.hits=…`. If you omit a cost, the node uses the binding's estimate for it, the field
        `reserve`.

        Your policies may themselves use a key named `binding` or `route`. The node then treats that parameter as an ordinary
        descriptor entry in two cases: you also give `domain`, or the value leads to no existing binding.
      parameters:
      - name: client_id
        in: query
        description: An entry of the descriptor. Any other key works in the same way.
        schema: {type: string, maxLength: 256}
      - name: domain
        in: query
        description: The domain of the request.
        schema: {type: string, default: default}
      - name: hits
        in: query
        description: The hits of the request.
        schema: {type: integer, default: 1}
      - name: binding
        in: query
        description: '`NAMESPACE/NAME` of a binding, which gives the domain, the keys and the costs.'
        schema: {type: string}
      - name: route
        in: query
        description: '`NAMESPACE/NAME` of an HTTPRoute, whose binding is used.'
        schema: {type: string}
      responses:
        '200': &explanation
          description: The explanation.
          content:
            application/json:
              schema: {$ref: '#/components/schemas/Explanation'}
        '400': {$ref: '#/components/responses/Invalid'}
        '404':
          description: The binding is unknown or deleted.
          content: &error
            application/json:
              schema: {$ref: '#/components/schemas/Error'}
        '503': {$ref: '#/components/responses/ReadTimedOut'}
    post:
      operationId: explain
      summary: Explains a request with several descriptors.
      servers: *both
      security: *read
      description: The body is that of a single [check](checks.md#post-v1check).
      requestBody:
        required: true
        content:
          application/json:
            schema: {$ref: '#/components/schemas/Check'}
      responses:
        '200': *explanation
        '400': {$ref: '#/components/responses/Invalid'}
        '503': {$ref: '#/components/responses/ReadTimedOut'}

  /v1/usage:
    get:
      operationId: getUsage
      summary: Returns the top consumers of the last 10 to 20 minutes, across the cluster.
      servers: *both
      security: *read
      description: |
        The list has the 100 policies with the most hits, and the top 10 clients of each. Costs such as tokens are ignored. If you
        reserve hits and correct the number later, the list keeps the reserved number. Retries with the same `id` count once. The
        node adds up the counts of all nodes that answer, and never waits for a leader.

        ```console
        $ curl 127.0.0.1:20001/v1/usage
        {"seconds":734,"members":3,"reporting":3,"restarted":0,"policies":[{"policy":"shop/search","hits":5400,"denied":120,"error":0,"clients":[{"client":{"client_id":"acme"},"hits":4100,"denied":120,"nearLimit":800},{"client":{"client_id":"trial-7"},"hits":1300,"denied":0,"nearLimit":0}],"domain":"default"}],"policiesOmitted":0,"hits":5400,"denied":120,"unmatched":[{"domain":"shop","keys":["usr"],"requests":12}]}

        $ curl '127.0.0.1:20001/v1/usage?format=csv'
        policy,client,hits,denied,near_limit,error,reporting,members,restarted,seconds,domain
        shop/search,"client_id=acme",4100,120,800,0,3,3,0,734,"default"
        shop/search,"client_id=trial-7",1300,0,0,0,3,3,0,734,"default"
        ```

        Because this route reveals client names, the data port has it only if the node
        [requires tokens](../../guides/security.md#tokens) or serves the [web UI](../../guides/web-ui.md). A name of more than 64
        bytes is shortened to its start, its end and a hash: `START...END#1a2b3c4d`.

        The hits per policy are exact. The hits per client are estimates, and `policies[].error` in the response says by how much
        they can be off.

        To track clients, a node allocates at most 128 MiB: enough for 2,800 policies that count by one key, or 2,000 that count
        by two. With more active policies, it tracks clients only for the busiest. Hits that are not attributed to a client are
        included in `error`.
      parameters:
      - $ref: '#/components/parameters/UsageFormat'
      - $ref: '#/components/parameters/UsageBom'
      responses:
        '200': &usage
          description: The usage.
          content:
            application/json:
              schema: {$ref: '#/components/schemas/Usage'}
            text/csv:
              schema: {type: string}
        '400': {$ref: '#/components/responses/Invalid'}

  /v1/usage/{namespace}/{name}:
    get:
      operationId: getPolicyUsage
      summary: Returns the usage of one policy, with up to 100 clients.
      servers: *both
      security: *read
      description: |
        This route works like [`GET /v1/usage`](#get-v1usage). The field `error` says by how much a client's `hits` can be off. It
        is at most 1 % of the policy's hits, and 0 as long as each node sees at most 100 clients. `error` can be larger if the
        nodes lack the memory to track the clients of all policies.
      parameters:
      - $ref: '#/components/parameters/Namespace'
      - $ref: '#/components/parameters/Name'
      - $ref: '#/components/parameters/UsageFormat'
      - $ref: '#/components/parameters/UsageBom'
      responses:
        '200': *usage
        '400': {$ref: '#/components/responses/Invalid'}
        '404':
          description: There is no such policy.
          content: *error

  /v1/denied:
    get:
      operationId: getDenied
      summary: Returns how many requests each policy has denied on this node since the node started.
      servers: *both
      security: *read
      description: |
        ```console
        $ curl 127.0.0.1:20001/v1/denied
        {"policies":{"shop/search":12},"nearLimit":{"shop/search":40},"isComplete":true}
        ```

        To log denied requests, set [`LOG`](../settings.md#log) to `info,denials=debug` (for `ratelimiter dev`, use the flag
        `--log`). A node then logs at most one denial per policy every 10 seconds, with the client and the number of denials since
        the previous line.
      responses:
        '200':
          description: The counts.
          content:
            application/json:
              schema: {$ref: '#/components/schemas/Denied'}

components:
  parameters:
    UsageFormat:
      name: format
      in: query
      description: '[CSV](../http.md#csv) has one row for each client.'
      schema: {type: string, enum: [json, csv], default: json}
    UsageBom:
      name: bom
      in: query
      description: Begins CSV with a byte order mark, which Excel needs to read UTF-8.
      schema: {type: boolean, default: false}
