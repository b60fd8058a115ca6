tag:
  name: buckets
  x-title: Buckets
  x-summary: Clients that register a name and get an id
  description: |
    In the [bucket API](../bucket.md), a client registers a name, and gets an id to send with its requests. The paths and error
    messages of `POST /bucket` and `GET /example` are those of an older rate limiter, so that programs written for that limiter
    work unchanged.

paths:
  /bucket:
    post:
      operationId: createBucket
      summary: Registers a client name, and returns the id that the client sends with its requests.
      security: &policy [{token: [policy]}, {}]
      description: |
        ```console
        $ curl -X POST 127.0.0.1:20001/bucket -d '{"name":"client123"}'
        {"name":"client123","id":"efc8cd40-2574-489f-8be8-79802b5a623a"}
        ```

        Unknown fields of the body are ignored.

        | when | status | `error` |
        |---|---|---|
        | the body is not a JSON object, or the name is not a string | 400 | `Invalid request payload` |
        | the name is missing or empty | 400 | `Bucket name is required` |
        | the name is too long | 400 | `Bucket name has 257 bytes; give at most 256` |
        | the name is already registered | 400 | `bucket already exists: x` |
        | there are 10,000 names | 507 | `there are 10000 buckets already; delete one with DELETE /v1/buckets/{name} on the admin port` |
      requestBody:
        required: true
        content:
          application/json:
            schema: {$ref: '#/components/schemas/NewBucket'}
      responses:
        '201':
          description: The name is new, and was registered.
          content:
            application/json:
              schema: {$ref: '#/components/schemas/Bucket'}
        '400':
          description: The body is invalid (`invalid`), or the name is already registered (`name_taken`).
          content: &error
            application/json:
              schema: {$ref: '#/components/schemas/Error'}
        '503':
          description: >-
            The name may have been registered. If a retry reports that the name exists, look up its id with
            [`GET /v1/buckets`](#get-v1buckets).
          content: *error
        '507':
          description: The maximum number of names is reached.
          content: *error

  /example:
    get:
      operationId: example
      summary: Charges one hit to a registered client, if its limits allow it.
      security: [{token: [decide]}, {}]
      description: |
        ```console
        $ curl 127.0.0.1:20002/example -H 'X-Api-Id: efc8cd40-2574-489f-8be8-79802b5a623a'
        {"message":"Hello World"}
        ```

        The request has the domain `bucket` and the key `api_id`. The [default limit](../bucket.md#change-the-limit) is 100 hits
        in 60 s.
      parameters:
      - name: X-Api-Id
        in: header
        required: true
        description: The id that `POST /bucket` returned.
        schema: {type: string, format: uuid}
      responses:
        '200':
          description: Admitted; or there was no decision in time, and the policies [fail open](../policies.md#fail-open-or-fail-closed).
          headers:
            RateLimit-Policy: {$ref: '#/components/headers/RateLimitPolicy'}
            RateLimit: {$ref: '#/components/headers/RateLimit'}
            X-RateLimit-Decision: {$ref: '#/components/headers/Decision'}
          content:
            application/json:
              schema: {$ref: '#/components/schemas/Hello'}
        '401':
          description: '`X-Api-Id` is missing or empty: `Api ID is required`. Or the token is missing or unknown.'
          content: *error
        '404':
          description: 'The id is unknown: `bucket not found: bucket not found for=[bucket_<id>]`.'
          content: *error
        '429':
          description: 'Denied: `Rate limit exceeded`. Nothing was charged.'
          headers:
            RateLimit-Policy: {$ref: '#/components/headers/RateLimitPolicy'}
            RateLimit: {$ref: '#/components/headers/RateLimit'}
            Retry-After: {$ref: '#/components/headers/RetryAfter'}
            X-RateLimit-Decision: {$ref: '#/components/headers/Decision'}
          content: *error
        '503':
          description: '[No decision in time](../http.md#timeouts-and-unavailability). The request may have been charged.'
          content: *error

  /v1/buckets:
    get:
      operationId: listBuckets
      summary: Lists the registered names with their ids, from this node's local state.
      servers: &admin
      - {url: 'http://127.0.0.1:20101', description: Admin port}
      security: [{token: [read]}, {}]
      description: |
        The route is on the admin port because anyone who knows an id can use its quota.

        ```console
        $ curl 127.0.0.1:20101/v1/buckets
        {"buckets":[{"name":"client123","id":"efc8cd40-2574-489f-8be8-79802b5a623a"}]}
        ```
      responses:
        '200':
          description: The names, sorted.
          content:
            application/json:
              schema: {$ref: '#/components/schemas/BucketList'}

  /v1/buckets/{name}:
    delete:
      operationId: deleteBucket
      summary: Deletes a name, so that its id is no longer valid.
      servers: *admin
      security: *policy
      description: If the name is registered again, it gets a new id.
      parameters:
      - name: name
        in: path
        required: true
        description: The name, percent-encoded.
        schema: {type: string}
      responses:
        '200':
          description: The name was deleted, or did not exist.
          content:
            application/json:
              schema: {$ref: '#/components/schemas/NewBucket'}
        '400': {$ref: '#/components/responses/InvalidPath'}
        '503': {$ref: '#/components/responses/OutcomeUnknown'}
