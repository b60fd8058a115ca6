tag:
  name: holds
  x-title: Reservations
  x-summary: Reservations, for costs that are known later
  description: |
    A reservation charges estimated hits and costs. You later *settle* it, which replaces the estimate with the actual numbers.
    Under a [limit on concurrent requests](../policies.md#concurrency), a reservation also holds *slots*, by default one, until it
    ends. [Reserve costs](../../guides/reservations.md) has an example with an LLM.

    The [routes for owners](locks.md#post-v1ownersownerrenew) renew or release all reservations of an owner at once.

paths:
  /v1/holds:
    post:
      operationId: reserve
      summary: Reserves hits, costs or slots.
      security: &hold [{token: [hold]}, {}]
      description: |
        The request is decided like a [check](checks.md#post-v1check). If it is admitted, the response has a `hold`.

        ```console
        $ curl 127.0.0.1:20001/v1/holds -d '{"descriptors":[[{"key":"client_id","value":"eve"}]],"hits":5,"ttl":"30s"}'
        {"admitted":true,"hold":{"id":"09ab5c4ea5c8dd4b6a0a7e5b7f1d2c3e","expiresInSeconds":29.7},"limits":[{"policy":"quorate/default","name":"default","limit":10,"remaining":5,"resetSeconds":60}],"revision":1}
        ```

        The hits of an expired reservation count as used. Set an [idempotency key](../http.md#idempotency-keys) so that you can
        retry safely after a lost response.

        ### Waiting for quota

        With `wait`, a reservation queues for quota instead of being denied. Requests without `wait` do not queue.

        * A limit on concurrent requests admits waiting requests in the order of arrival.
        * For other limits, each node has its own queue. The node admits the oldest request as soon as there is enough quota for
          it.
        * A request is denied if its `wait` ends while it is still behind other requests.
        * A request is denied immediately if its quota would not be available within `wait`, even with an empty queue.
        * When a node shuts down, its waiting requests get 503 `not_ready`.

        Sometimes a request would fit, but other open reservations hold the quota. They may soon return part of it, so a denial's
        `Retry-After` is at most 5 seconds, and a request with `wait` waits for those reservations to be settled.
      parameters:
      - $ref: '#/components/parameters/IdempotencyKey'
      - $ref: '#/components/parameters/Nonce'
      requestBody:
        required: true
        content:
          application/json:
            schema: {$ref: '#/components/schemas/Hold'}
            example: {descriptors: [[{key: client_id, value: a}]], hits: 1000, ttl: 30s}
      responses:
        '200':
          description: Reserved.
          headers:
            RateLimit-Policy: {$ref: '#/components/headers/RateLimitPolicy'}
            RateLimit: {$ref: '#/components/headers/RateLimit'}
            Quorate-Role: {$ref: '#/components/headers/Role'}
            Quorate-Nonce: {$ref: '#/components/headers/Nonce'}
            X-RateLimit-Decision: {$ref: '#/components/headers/Decision'}
          content: &answer
            application/json:
              schema: {$ref: '#/components/schemas/CheckAnswer'}
        '400': {$ref: '#/components/responses/Invalid'}
        '408':
          description: >-
            The body was too slow, or the client [half-closed its connection](../http.md#requests) while the request waited.
            Retry with the same `id`.
          content: &error
            application/json:
              schema: {$ref: '#/components/schemas/Error'}
        '409':
          description: >-
            The `id` was used for a different request (`id_reused`), or its reservation has ended or was made before a restore
            (`reservation_ended`), or the nonce is not valid (`stale_nonce`).
          content: *error
        '429':
          description: Denied. Nothing was charged.
          headers:
            RateLimit-Policy: {$ref: '#/components/headers/RateLimitPolicy'}
            RateLimit: {$ref: '#/components/headers/RateLimit'}
            Retry-After: {$ref: '#/components/headers/RetryAfter'}
            Quorate-Role: {$ref: '#/components/headers/Role'}
            Quorate-Nonce: {$ref: '#/components/headers/Nonce'}
            X-RateLimit-Decision: {$ref: '#/components/headers/Decision'}
          content: *answer
        '503':
          description: >-
            No decision in time, even if the policies fail open; retry with the same `id`. Or the
            [memory for reservations](../size-limits.md#stored-state) is full (`memory_full`).
          content: *error
        '507':
          description: The owner has 1000 active reservations, or fewer if many limits apply to them.
          content: *error
    get:
      operationId: listHolds
      summary: Lists active reservations from this node's local state.
      servers:
      - {url: 'http://127.0.0.1:20001', description: Data port}
      - {url: 'http://127.0.0.1:20101', description: Admin port}
      security: [{token: [read]}, {}]
      description: |
        ```console
        $ curl 127.0.0.1:20001/v1/holds
        {"holds":[{"owner":null,"expiresInSeconds":28.1,"charges":[{"policy":"quorate/default","limit":"default","hits":5}]}]}
        ```

        Ids are omitted, because anyone who knows an id can settle the reservation. The data port has this route only if the
        node requires tokens or serves the web UI.
      responses:
        '200':
          description: The reservations.
          content:
            application/json:
              schema: {$ref: '#/components/schemas/Holds'}

  /v1/holds/{id}/settle:
    parameters:
    - $ref: '#/components/parameters/HoldId'
    post:
      operationId: settleHold
      summary: Replaces the reserved hits, costs or both with the numbers actually used.
      security: *hold
      description: |
        ```console
        $ curl 127.0.0.1:20001/v1/holds/09ab5c4ea5c8dd4b6a0a7e5b7f1d2c3e/settle -d '{"hits":2}'
        {"charged":2,"refunded":3,"overdrawn":0}
        ```

        * Unused hits are refunded if they still count: the window has not ended, or the token bucket has not refilled them yet.
          [Policy changes](../policies.md#how-changes-affect-counters) can prevent a refund in rare cases.
        * Additional hits are charged now, even beyond the limit. `overdrawn` says how many of these hits exceeded the limit, as
          the limit was when the reservation was made. A [token bucket](../policies.md#tokenbucket) is charged at most `burst`
          hits beyond empty.
        * If the policy has [billing accounts](../accounts.md#periods), a reservation made in March is settled in March's period,
          even in April. `overdrawn` then counts what is beyond that period's `limit + granted`.
        * If you have deleted or renamed a limit since the reservation, or changed its algorithm, the settlement does not charge
          that limit. The changed limit counts from zero.

        Settling is idempotent: a retry gets the same response. An expired reservation can still be settled for one minute.
      requestBody:
        required: true
        content:
          application/json:
            schema: {$ref: '#/components/schemas/Settle'}
            example: {hits: 730}
      responses:
        '200':
          description: Settled.
          content:
            application/json:
              schema: {$ref: '#/components/schemas/Settled'}
        '400': {$ref: '#/components/responses/Invalid'}
        '404': &unknown
          description: The reservation does not exist, ended more than a minute ago, or is in a domain that the client may not use.
          content: *error
        '409':
          description: The reservation was settled with different numbers (`already_settled`), or was released (`reservation_ended`).
          content: *error
        '503': {$ref: '#/components/responses/OutcomeUnknown'}

  /v1/holds/{id}/renew:
    parameters:
    - $ref: '#/components/parameters/HoldId'
    post:
      operationId: renewHold
      summary: Renews a reservation.
      security: *hold
      description: A renewal never shortens a reservation.
      requestBody:
        required: true
        content:
          application/json:
            schema: {$ref: '#/components/schemas/RenewHold'}
            example: {ttl: 30s}
      responses:
        '200':
          description: Renewed.
          content: &time
            application/json:
              schema: {$ref: '#/components/schemas/LockTime'}
        '400': {$ref: '#/components/responses/Invalid'}
        '404': *unknown
        '409':
          description: The reservation has ended.
          content: *error
        '503': {$ref: '#/components/responses/OutcomeUnknown'}

  /v1/holds/{id}:
    parameters:
    - $ref: '#/components/parameters/HoldId'
    get:
      operationId: findHold
      summary: Returns how long a reservation lasts.
      security: *hold
      responses:
        '200':
          description: The reservation is active.
          content: *time
        '400': {$ref: '#/components/responses/Invalid'}
        '404':
          description: The reservation is not active, or is in a domain that the client may not use.
          content: *error
        '503': {$ref: '#/components/responses/ReadTimedOut'}
    delete:
      operationId: releaseHold
      summary: Releases a reservation without settling it.
      security: *hold
      description: |
        The reserved hits stay charged, even if the policy refunds expired reservations (`onExpiry: Refund`). To get everything
        back, settle the reservation with 0 hits and 0 for each cost instead.
      responses:
        '200':
          description: The reservation was released, had already ended, or does not exist.
          content:
            application/json:
              schema: {$ref: '#/components/schemas/Released'}
        '400': {$ref: '#/components/responses/Invalid'}
        '404':
          description: The reservation is in a domain that the client may not use.
          content: *error
        '503': {$ref: '#/components/responses/OutcomeUnknown'}

components:
  parameters:
    HoldId:
      name: id
      in: path
      required: true
      description: '`hold.id` from the response to `POST /v1/holds`.'
      schema: {type: string, pattern: '^[0-9a-f]{32}$'}
