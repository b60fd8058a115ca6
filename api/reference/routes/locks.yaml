tag:
  name: locks
  x-title: Locks
  x-summary: Locks with fencing tokens
  description: |
    A lock has one holder until it is released or its TTL expires. Each new holder gets a higher number, the *fencing token*. Your
    storage should check it, to reject late writes of an earlier holder. [Use locks](../../guides/locks.md) explains what a lock
    guarantees.

    In responses to the holder, **`expiresInSeconds` is measured from when the client sent the request**. Start your timer then,
    and use a clock that keeps running while the machine is suspended.

paths:
  /v1/locks/{name}:
    parameters:
    - $ref: '#/components/parameters/LockName'
    post:
      operationId: acquireLock
      summary: Acquires a lock, or waits for it.
      security: &hold [{token: [hold]}, {}]
      description: |
        ```console
        $ curl 127.0.0.1:20001/v1/locks/nightly-report -d '{"owner":"worker-1","ttl":"30s"}'
        {"acquired":true,"token":1,"expiresInSeconds":29.7}

        $ curl 127.0.0.1:20002/v1/locks/nightly-report -d '{"owner":"worker-2","ttl":"30s"}'
        {"acquired":false,"owner":"worker-1","expiresInSeconds":27.482,"waiting":0,"delayedSeconds":0.0}
        ```

        Clients that send `wait` get the lock in the order of arrival. A client that retries with the same `owner` and `id` within
        5 s keeps its position, even on another node.

        If you had to wait for the lock, renew it before you start work. Whatever your `ttl`, the lock may have only 3 s or less
        left, as `expiresInSeconds` shows.

        With `permits` above 1, several clients can hold the lock at a time. Send the same `permits` in every retry.

        * If a holder retries with a higher `permits`, its earlier number still applies.
        * If a holder retries with `permits` below the current number of holders, it gets 409 but keeps the lock.
        * If a waiting client retries with the same `owner` and `id` but different `permits`, it gets 409.
      requestBody:
        required: true
        content:
          application/json:
            schema: {$ref: '#/components/schemas/AcquireLock'}
            example: {owner: worker-1, ttl: 30s, wait: 10s}
      responses:
        '200':
          description: The client holds the lock.
          content:
            application/json:
              schema: {$ref: '#/components/schemas/AcquiredLock'}
        '400': {$ref: '#/components/responses/Invalid'}
        '408':
          description: >-
            The body was too slow, or the client [half-closed its connection](../http.md#requests) while the request waited.
            Retry with the same `owner` and `id`.
          content: &error
            application/json:
              schema: {$ref: '#/components/schemas/Error'}
        '409':
          description: The lock is held, or its `lockDelay` has not passed yet.
          content:
            application/json:
              schema: {$ref: '#/components/schemas/HeldLock'}
        '503':
          description: The outcome is unknown; retry with the same `owner` and `id`. Or 4096 clients are already waiting (`too_many_waiters`).
          content: *error
        '507':
          description: >-
            This owner holds or waits for 1000 locks (`too_many`), or the domain has reached its
            [memory limit for locks](../size-limits.md#stored-state) (`memory_full`).
          content: *error
    put:
      operationId: renewLock
      summary: Renews a lock, so that it lasts for at least `ttl` from now.
      security: *hold
      description: |
        ```console
        $ curl -X PUT 127.0.0.1:20001/v1/locks/nightly-report -d '{"owner":"worker-1","token":1,"ttl":"30s"}'
        {"expiresInSeconds":29.7}
        ```
      requestBody:
        required: true
        content:
          application/json:
            schema: {$ref: '#/components/schemas/RenewLock'}
            example: {owner: worker-1, token: 42, ttl: 30s}
      responses:
        '200':
          description: Renewed.
          content:
            application/json:
              schema: {$ref: '#/components/schemas/LockTime'}
        '400': {$ref: '#/components/responses/Invalid'}
        '409':
          description: The lock is lost. An expired lock cannot be renewed, even if no other client has acquired it.
          content: *error
        '503': {$ref: '#/components/responses/OutcomeUnknown'}
    delete:
      operationId: releaseLock
      summary: Releases a lock.
      security: *hold
      description: |
        The next client in the queue gets it immediately.

        ```console
        $ curl -X DELETE '127.0.0.1:20001/v1/locks/nightly-report?owner=worker-1&token=1'
        {"released":true}
        ```
      parameters:
      - name: owner
        in: query
        required: true
        description: The holder.
        schema: {type: string}
      - name: token
        in: query
        required: true
        description: The holder's fencing token.
        schema: {type: integer}
      - $ref: '#/components/parameters/LockDomain'
      responses:
        '200':
          description: Released.
          content:
            application/json:
              schema: {$ref: '#/components/schemas/Released'}
        '400': {$ref: '#/components/responses/Invalid'}
        '409':
          description: The lock does not belong to this owner with this token, or no longer does.
          content: *error
        '503': {$ref: '#/components/responses/OutcomeUnknown'}
    get:
      operationId: findLock
      summary: Returns the holder of a lock, or waits until it changes.
      security: *hold
      description: |
        ```console
        $ curl 127.0.0.1:20001/v1/locks/nightly-report
        {"name":"nightly-report","held":true,"owner":"worker-1","token":1,"expiresInSeconds":29.985,"holders":1,"waiting":0,"domain":"default"}
        ```

        The read is linearizable. A free lock is `{"name":"nightly-report","held":false,"domain":"default"}`.

        To watch a lock, long-poll with `?token=7&wait=30s`. The response is sent as soon as token 7 no longer holds the lock, or
        after `wait`.
      parameters:
      - name: token
        in: query
        description: The fencing token of the holder to watch.
        schema: {type: integer}
      - name: wait
        in: query
        description: How long to wait for a change, at most `1m`.
        schema: {$ref: '#/components/schemas/Duration'}
      - $ref: '#/components/parameters/LockDomain'
      responses:
        '200':
          description: The lock, held or free.
          content:
            application/json:
              schema: {$ref: '#/components/schemas/Lock'}
        '400': {$ref: '#/components/responses/Invalid'}
        '503': {$ref: '#/components/responses/ReadTimedOut'}

  /v1/locks:
    get:
      operationId: listLocks
      summary: Lists held locks, sorted by name.
      security: *hold
      parameters:
      - name: prefix
        in: query
        description: Only locks whose name begins with this text.
        schema: {type: string}
      - name: after
        in: query
        description: The last name of the previous page.
        schema: {type: string}
      - name: limit
        in: query
        description: The page size.
        schema: {type: integer, minimum: 1, maximum: 1000, default: 100}
      - $ref: '#/components/parameters/LockDomain'
      - name: allDomains
        in: query
        description: >-
          Lists the locks of all domains that the caller may access, sorted by domain and name. This is a local read: it needs no
          leader, but may be slightly stale. Not with `domain` or `after`.
        schema: {type: boolean, default: false}
      responses:
        '200':
          description: The locks.
          content:
            application/json:
              schema: {$ref: '#/components/schemas/Locks'}
        '400': {$ref: '#/components/responses/Invalid'}
        '503': {$ref: '#/components/responses/ReadTimedOut'}

  /v1/owners/{owner}/renew:
    parameters:
    - $ref: '#/components/parameters/LockOwner'
    post:
      operationId: renewLockOwner
      summary: Renews all locks and reservations of an owner in one domain.
      security: *hold
      description: |
        ```console
        $ curl 127.0.0.1:20001/v1/owners/worker-1/renew -d '{"ttl":"30s"}'
        {"renewed":2,"lost":1,"lostNames":["import"],"expiresInSeconds":29.7}
        ```

        The node delays a renewal by up to 500 ms, to write the renewals of many owners to disk together. There is no delay if any
        of the owner's locks or [reservations](reservations.md) has less than 5 s or less than `ttl / 2` left. To renew many
        owners from one process, send the requests concurrently.

        After you [restore a backup](../../guides/after-restore.md#holders-of-locks-and-slots), this call does not extend a
        restored lock until you have renewed that lock once with its `token`. Meanwhile the response still counts the lock in
        `renewed`, but `expiresInSeconds` is at most the time that the lock has left. The same holds for a restored reservation on
        a concurrency limit, which you renew once with its id.
      requestBody:
        required: true
        content:
          application/json:
            schema: {$ref: '#/components/schemas/RenewLockOwner'}
            example: {ttl: 30s}
      responses:
        '200':
          description: What the owner holds, and what it has lost.
          content:
            application/json:
              schema: {$ref: '#/components/schemas/RenewedLockOwner'}
        '400': {$ref: '#/components/responses/Invalid'}
        '503': {$ref: '#/components/responses/OutcomeUnknown'}

  /v1/owners/{owner}:
    parameters:
    - $ref: '#/components/parameters/LockOwner'
    - $ref: '#/components/parameters/LockDomain'
    get:
      operationId: findLockOwner
      summary: Returns what an owner holds and has lost in one domain.
      security: *hold
      responses:
        '200':
          description: The owner.
          content:
            application/json:
              schema: {$ref: '#/components/schemas/LockOwner'}
        '400': {$ref: '#/components/responses/Invalid'}
        '503': {$ref: '#/components/responses/ReadTimedOut'}
    delete:
      operationId: releaseLockOwner
      summary: Releases all locks and reservations of an owner in one domain.
      security: *hold
      description: It also removes the owner from that domain's lock queues.
      responses:
        '200':
          description: Released.
          content:
            application/json:
              schema: {$ref: '#/components/schemas/ReleasedLockOwner'}
        '400': {$ref: '#/components/responses/Invalid'}
        '503': {$ref: '#/components/responses/OutcomeUnknown'}

components:
  parameters:
    LockName:
      name: name
      in: path
      required: true
      description: The name of the lock.
      schema: {type: string, minLength: 1, maxLength: 256}
    LockOwner:
      name: owner
      in: path
      required: true
      description: The `owner` of the locks and reservations.
      schema: {type: string, minLength: 1, maxLength: 256}
    LockDomain:
      name: domain
      in: query
      description: Each domain has its own locks.
      schema: {type: string, default: default, minLength: 1, maxLength: 128}
