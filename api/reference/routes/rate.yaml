tag:
  name: simple
  x-title: Simple rate API
  x-summary: One client in each request
  description: |
    These routes limit one client, named by `client_id` in the query. For other keys, several hits or costs, use
    [checks](checks.md).

    URL-encode the id, for example with `encodeURIComponent` in JavaScript or `quote_plus` in Python. In a query **`+` is a
    space**, so write a plus sign as `%2B`: `client_id=ann%2Ba@x.org`. Values in a header (`X-Client-Id`) and in JSON are not
    decoded, so there you write `ann+a@x.org`. If you forget to encode the query, the same client gets two counters.

    The errors of these routes also have `"result":false`, except for those that [all routes share](../http.md#errors).

paths:
  /rate/increment:
    post:
      operationId: increment
      summary: Charges one hit to a client, if its limits allow it.
      security: &decide [{token: [decide]}, {}]
      description: |
        ```console
        $ curl -i -X POST '127.0.0.1:20001/rate/increment?client_id=alice'
        HTTP/1.1 200 OK
        x-ratelimit-decision: admit
        ratelimit-policy: "quorate/default/default";q=10;w=60
        ratelimit: "quorate/default/default";r=9;t=60

        {"result":true}
        ```

        A denial has status 200 by default. For a gateway that only checks the status code, set `deny_status`. Here the client has
        used up its limit of ten requests, which all nodes share:

        ```console
        $ curl -i -X POST '127.0.0.1:20001/rate/increment?client_id=alice&deny_status=429'
        HTTP/1.1 429 Too Many Requests
        x-ratelimit-decision: deny
        ratelimit-policy: "quorate/default/default";q=10;w=60
        ratelimit: "quorate/default/default";r=0;t=60
        retry-after: 60

        {"result":false}
        ```
      parameters:
      - $ref: '#/components/parameters/ClientId'
      - $ref: '#/components/parameters/RateDomain'
      - name: deny_status
        in: query
        description: The HTTP status of a denial.
        schema: {type: string, enum: ['200', '403', '429'], default: '200'}
      responses:
        '200':
          description: '`result` is `true` if the request is admitted. If it is `false`, the request is denied and nothing was charged.'
          headers: &decision-headers
            RateLimit-Policy: {$ref: '#/components/headers/RateLimitPolicy'}
            RateLimit: {$ref: '#/components/headers/RateLimit'}
            Retry-After: {$ref: '#/components/headers/RetryAfter'}
            X-RateLimit-Decision: {$ref: '#/components/headers/Decision'}
          content: &result
            application/json:
              schema: {$ref: '#/components/schemas/RateResult'}
        '400': {$ref: '#/components/responses/RateInvalid'}
        '403':
          description: Denied, with `deny_status=403`. With an `error`, the client lacks the role or may not use the domain.
          headers: *decision-headers
          content:
            application/json:
              schema:
                anyOf:
                - $ref: '#/components/schemas/RateResult'
                - $ref: '#/components/schemas/Error'
        '413': {$ref: '#/components/responses/RateTooLarge'}
        '429':
          description: Denied, with `deny_status=429`.
          headers: *decision-headers
          content: *result
        '500': {$ref: '#/components/responses/RateBug'}
        '503':
          description: '[No decision in time](../http.md#timeouts-and-unavailability). The request may have been charged.'
          headers: &unavailable-headers
            X-RateLimit-Decision: {$ref: '#/components/headers/Decision'}
          content: &any-error
            application/json:
              schema:
                anyOf:
                - $ref: '#/components/schemas/RateError'
                - $ref: '#/components/schemas/Error'

  /rate/check:
    get:
      operationId: checkRate
      summary: Returns a client's remaining quota, without charging anything.
      security: *decide
      description: |
        ```console
        $ curl '127.0.0.1:20003/rate/check?client_id=alice'
        {"remaining_quota":8,"result":true}
        ```

        `remaining_quota` says how many more calls of `/rate/increment` would be admitted. If a limit counts a `unit` such as
        tokens instead of hits, those calls take nothing from it. Such a limit affects the result only once it is used up, because
        it then denies every call.

        The parameter `consistency` chooses between two kinds of read:

        * A `linearizable` read reflects every decision that was acknowledged before the request. The leader answers it after
          confirming that it is still the leader.
        * A `local` read uses the state that this node has applied. It is faster and works without a leader, but may be slightly
          stale. A restarted node that is not ready yet may even return an older state than before its restart. While the node
          installs a snapshot from the leader, the read waits, up to its deadline.
      parameters:
      - $ref: '#/components/parameters/ClientId'
      - $ref: '#/components/parameters/RateDomain'
      - name: consistency
        in: query
        description: Whether the leader or this node answers.
        schema: {type: string, enum: [linearizable, local], default: linearizable}
      responses:
        '200':
          description: What the client has left. If the read timed out and the policies fail open, `remaining_quota` is `null`.
          headers: *unavailable-headers
          content:
            application/json:
              schema: {$ref: '#/components/schemas/RateStanding'}
        '400': {$ref: '#/components/responses/RateInvalid'}
        '413': {$ref: '#/components/responses/RateTooLarge'}
        '500': {$ref: '#/components/responses/RateBug'}
        '503':
          description: The read timed out.
          headers: *unavailable-headers
          content: *any-error

  /rate/reset:
    post:
      operationId: resetRate
      summary: Resets the counters and blocks that apply to a client.
      security: [{token: [reset]}, {}]
      description: |
        ```console
        $ curl -X POST '127.0.0.1:20001/rate/reset?client_id=alice'
        {"result":true}
        ```

        This route is meant for tests and support. To reset only one policy, or a client with keys other than `client_id`, use
        [`/v1/reset`](checks.md#post-v1reset).

        The route does not reset [billing accounts](../accounts.md#adjustments), or counters that all clients share
        (`countBy: []`). The response lists those limits in `skipped`. Hits that are still [reserved](reservations.md) for running
        work also stay charged.

        The response is sent 100 ms after the reset, when all nodes have stopped denying the client.
      parameters:
      - $ref: '#/components/parameters/ClientId'
      - $ref: '#/components/parameters/RateDomain'
      responses:
        '200':
          description: The counters were reset. An unknown client is not an error.
          content:
            application/json:
              schema: {$ref: '#/components/schemas/RateReset'}
        '400': {$ref: '#/components/responses/RateInvalid'}
        '404':
          description: The node has [`RATE_RESET=false`](../settings.md#rate_reset), the default on Kubernetes (`spec.rateReset`).
          content:
            application/json:
              schema: {$ref: '#/components/schemas/Error'}
        '413': {$ref: '#/components/responses/RateTooLarge'}
        '500': {$ref: '#/components/responses/RateBug'}
        '503':
          description: The reset may or may not have happened. Send it again.
          headers: *unavailable-headers
          content: *any-error

components:
  parameters:
    ClientId:
      name: client_id
      in: query
      required: true
      description: The client, URL-encoded.
      schema: {type: string, minLength: 1, maxLength: 256}
    RateDomain:
      name: domain
      in: query
      description: >-
        Any domain other than `default` needs a policy that counts by `client_id` alone.
      schema: {type: string, minLength: 1, maxLength: 128, default: default}
  responses:
    RateInvalid:
      description: The query is invalid, or no policy of the domain counts by `client_id` alone.
      content:
        application/json:
          schema: {$ref: '#/components/schemas/RateError'}
    RateTooLarge:
      description: The request touches [too many counters](../size-limits.md#requests).
      content: *any-error
    RateBug:
      description: The node has a bug.
      content:
        application/json:
          schema: {$ref: '#/components/schemas/RateError'}
