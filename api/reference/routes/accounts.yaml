tag:
  name: accounts
  x-title: Accounts and events
  x-summary: What each client has used, corrections, and events
  description: |
    These routes serve policies with [`accounts`](../accounts.md#accounts), on the admin port of any node. The data port can read
    accounts and events if the node [requires tokens](../../guides/security.md#tokens) or serves the web UI. It can adjust and
    delete accounts only if the node requires tokens.

    An unknown or repeated query parameter gets 400, so that an invoice never ignores a misspelled filter.

paths:
  /v1/accounts/{namespace}/{policy}:
    parameters:
    - $ref: '#/components/parameters/Namespace'
    - $ref: '#/components/parameters/AccountPolicy'
    get:
      operationId: listAccounts
      summary: Lists the periods of a policy's accounts, by default the open ones.
      servers: &both
      - {url: 'http://127.0.0.1:20001', description: Data port}
      - {url: 'http://127.0.0.1:20101', description: Admin port}
      security: &read [{token: [read]}, {}]
      description: |
        The list reflects everything that was acknowledged before the request, so it needs a leader. Its pages contain each
        account that existed throughout exactly once.

        With `endedAfter`, `endedBy` or both, it lists the ended periods with `endedAfter < end <= endedBy` instead.

        CSV is streamed, with a column `client.KEY` for each key, and then
        `name,unit,start,end,limit,granted,used,reserved,overage,final`. Names are [escaped](../http.md#csv), so use JSON if you
        need them unchanged. If an export fails midway, the node breaks off the response, and HTTP clients report an error.
      parameters:
      - $ref: '#/components/parameters/AccountClient'
      - name: endedAfter
        in: query
        description: Only periods that ended after this time, as in `2027-03-01T00:00:00Z`.
        schema: {type: string, format: date-time}
      - name: endedBy
        in: query
        description: Only periods that ended at or before this time.
        schema: {type: string, format: date-time}
      - name: name
        in: query
        description: Only the periods of this limit.
        schema: {type: string}
      - name: search
        in: query
        description: Only clients with a value that contains this text, ignoring case.
        schema: {type: string}
      - name: top
        in: query
        description: Only this many periods, those nearest to their limits first. Not with `after` or `limit`.
        schema: {type: integer, minimum: 1, maximum: 1000}
      - name: after
        in: query
        description: '`next` from the previous page. Continue until `next` is `null`.'
        schema: {type: string}
      - name: limit
        in: query
        description: The page size. A page may be shorter if the names are long.
        schema: {type: integer, minimum: 1, maximum: 1000, default: 1000}
      - name: format
        in: query
        description: CSV has no pages, so it takes neither `after` nor `limit`.
        schema: {type: string, enum: [json, csv], default: json}
      responses:
        '200':
          description: The periods.
          content:
            application/json:
              schema: {$ref: '#/components/schemas/PeriodList'}
            text/csv:
              schema: {type: string}
        '400': {$ref: '#/components/responses/Invalid'}
        '404': &no-accounts
          description: The policy is unknown, has no accounts, or belongs to a domain that the token does not list.
          content: &error
            application/json:
              schema: {$ref: '#/components/schemas/Error'}
        '503': {$ref: '#/components/responses/ReadTimedOut'}
    delete:
      operationId: deleteAccount
      summary: Deletes one client's periods and balances.
      servers: &admin
      - {url: 'http://127.0.0.1:20101', description: Admin port}
      security: &adjust [{token: [adjust]}, {}]
      description: |
        The query names all `countBy` keys, with the values as the list shows them: a network, not one of its addresses. The
        client's events stay, and the ids of its adjustments stay used.
      parameters:
      - $ref: '#/components/parameters/AccountClient'
      responses:
        '200':
          description: The client has no account now.
          content:
            application/json:
              schema: {$ref: '#/components/schemas/AccountDeleted'}
        '400': {$ref: '#/components/responses/Invalid'}
        '404': *no-accounts
        '503': {$ref: '#/components/responses/OutcomeUnknown'}

  /v1/accounts/{namespace}/{policy}:adjust:
    parameters:
    - $ref: '#/components/parameters/Namespace'
    - $ref: '#/components/parameters/AccountPolicy'
    post:
      operationId: adjustAccount
      summary: Grants quota to a client, or corrects its usage.
      servers: *admin
      security: *adjust
      description: |
        An [adjustment](../accounts.md#adjustments) creates the account if necessary.

        ```sh
        curl 127.0.0.1:20101/v1/accounts/default/teams:adjust -d '{"id":"pay-81","client":{"team":"search"},"name":"credit","grant":5000}'
        ```
      requestBody:
        required: true
        content:
          application/json:
            schema: {$ref: '#/components/schemas/Adjust'}
            example: {id: pay-81, client: {team: search}, name: credit, grant: 5000}
      responses:
        '200':
          description: Every node decides by the change. The body is the open period.
          content:
            application/json:
              schema: {$ref: '#/components/schemas/Adjusted'}
        '400': {$ref: '#/components/responses/Invalid'}
        '404': *no-accounts
        '409':
          description: The `id` was used for a different adjustment. Nothing was changed.
          content: *error
        '503':
          description: The outcome is unknown. Retry with the same `id`.
          content: *error
        '507':
          description: The policy's [share of counters](../../guides/capacity.md#accounts-and-events) is full. Nothing was changed.
          content: *error

  /v1/events/{namespace}:
    parameters:
    - $ref: '#/components/parameters/Namespace'
    get:
      operationId: listEvents
      summary: Returns the events after a cursor, the oldest first.
      servers: *both
      security: *read
      description: |
        An [event](../accounts.md#events) says that an account has reached a threshold. Events of domains that the token does not
        list are left out.
      parameters:
      - name: after
        in: query
        description: '`next` from the previous response. If it is absent or empty, the list starts at the oldest event.'
        schema: {type: string}
      - name: wait
        in: query
        description: How long to wait if there is no event yet, at most `1m`. By default the request does not wait.
        schema: {$ref: '#/components/schemas/Duration'}
      - name: limit
        in: query
        description: The page size.
        schema: {type: integer, minimum: 1, maximum: 1000, default: 1000}
      responses:
        '200':
          description: '`events` may be empty, but `next` is always present.'
          content:
            application/json:
              schema: {$ref: '#/components/schemas/EventList'}
        '400': {$ref: '#/components/responses/Invalid'}
        '408':
          description: The client [half-closed its connection](../http.md#requests) while the request waited.
          content: *error
        '410':
          description: >-
            You may have missed events: the cursor is too old, from before a restore, or from another namespace. Read the accounts
            to catch up, and continue with `next` from this response.
          content:
            application/json:
              schema: {$ref: '#/components/schemas/MissedEvents'}
        '503': {$ref: '#/components/responses/ReadTimedOut'}

components:
  parameters:
    AccountPolicy:
      name: policy
      in: path
      required: true
      description: The name of a policy with `accounts`.
      schema: {type: string}
    AccountClient:
      name: client
      in: query
      description: Selects clients by the keys of `countBy`. Do not send `client` itself, but one parameter `key.KEY` for each key, as in `key.team=search`.
      style: form
      explode: true
      schema:
        type: object
        propertyNames: {pattern: '^key\.'}
        additionalProperties: {type: string}
