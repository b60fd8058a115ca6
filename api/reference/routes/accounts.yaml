tag:
  name: accounts
  x-title: Accounts and events
  x-summary: What each client has used, corrections, and events
  description: |
    A policy with [`accounts`](../accounts.md#accounts) records each client's usage for billing, in *periods* such as months.

    The admin port of any node serves all these routes. The data port can read accounts and events if the node
    [requires tokens](../../guides/security.md#tokens) or serves the web UI. It can adjust and delete accounts only if the node
    requires tokens.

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
        The list reflects everything that was acknowledged before the request, so it needs a leader. When you read several pages,
        each account appears exactly once, unless it is created or deleted meanwhile.

        To list ended periods instead of open ones, give `endedAfter`, `endedBy` or both. You get the periods with
        `endedAfter < end <= endedBy`. In UTC, March's period ends at midnight on 1 April, so March's invoice needs
        `endedAfter=2027-03-01T00:00:00Z&endedBy=2027-04-01T00:00:00Z`.

        A list of ended periods is [complete](../accounts.md#statements) if no period is missing, none can still change, and
        their plans are known. For an invoice, send `complete=true`, so that you get 409 while periods can still change. Also check
        `lost` in the response: if it has an entry, periods may be missing or have the wrong plan. Response headers repeat the
        fields `complete`, `pending` and `lost`, also for CSV.

        With `format=csv`, the list is streamed. Each key of the client has a column, such as `client.team`, followed by
        `name,unit,start,end,limit,granted,used,reserved,overage,final`. Client names are [escaped](../http.md#csv), so use JSON
        if you need them unchanged.

        If a CSV export fails partway, the node aborts the response, so your HTTP client reports an error. The node also aborts if
        its header `Quorate-Complete: true` stops being true during the export, for example because a client is deleted.

        To filter by client, add a parameter such as `key.team=search`. The filter also finds
        [retired](../accounts.md#retired-accounts) periods with more keys, for example from a time when the policy counted by
        `team` and `user`.

        If you filter by every `countBy` key, the list starts with that one client's periods. Later pages have the client's
        retired periods with more keys. The node finds these by scanning all accounts, about 4,000 per page, so a page may be
        empty and still have `next`.

        If you have added `accounts` to an existing policy, a filter by every `countBy` key also shows the client's earlier usage
        in the open periods.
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
      - name: complete
        in: query
        description: With `true`, a list that is `pending` gets 409. Only with `endedAfter` or `endedBy`.
        schema: {type: boolean, default: false}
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
        description: >-
          Only this many periods, those nearest to their limits first and retired ones last. A balance is ranked by how much was
          used since its latest grant. A balance that another limit names in `overflowTo` is listed after the other limits, unless
          it has overage. If the query names one client, retired periods with further keys are left out. Not with `after` or
          `limit`.
        schema: {type: integer, minimum: 1, maximum: 1000}
      - &after
        name: after
        in: query
        description: '`next` from the previous page. Continue until `next` is `null`.'
        schema: {type: string}
      - &limit
        name: limit
        in: query
        description: The page size. A page may be shorter if the names are long.
        schema: {type: integer, minimum: 1, maximum: 1000, default: 1000}
      - &format
        name: format
        in: query
        description: CSV has no pages, so it takes neither `after` nor `limit`.
        schema: {type: string, enum: [json, csv], default: json}
      - name: columns
        in: query
        description: Adds the columns `planLimit,soft,retired,override,keys,drawn,overdrawn` to CSV. `keys` is a JSON object.
        schema: {type: string, enum: [all]}
      - &bom
        name: bom
        in: query
        description: Whether CSV begins with a byte order mark, without which Excel does not read it as UTF-8.
        schema: {type: boolean, default: false}
      responses:
        '200':
          description: The periods.
          headers:
            Quorate-Complete: &complete
              description: Only for ended periods. Whether the list is complete.
              schema: {type: string, enum: ['true', 'false']}
            Quorate-Pending: &pending
              description: Why it is not complete yet, separated by commas.
              schema: {type: string, examples: ['not_ended,not_final']}
            Quorate-Lost: &lost
              description: Why it may never be complete, separated by commas.
              schema: {type: string, examples: [dropped]}
            Quorate-Omitted:
              description: Only for CSV without `columns=all`, if a limit has or had `overflowTo`. The columns that an invoice would lack.
              schema: {type: string, examples: ['drawn,overdrawn']}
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
        '409':
          description: With `complete=true`, the span has not ended or a period in it is not final (`pending`). Try again later.
          headers: {Quorate-Complete: *complete, Quorate-Pending: *pending, Quorate-Lost: *lost}
          content: *error
        '503':
          description: The read timed out, or `complete=true` needs newer members (`older_members`).
          content: *error
    delete:
      operationId: deleteAccount
      summary: Deletes one client's periods and balances.
      servers: &admin
      - {url: 'http://127.0.0.1:20101', description: Admin port}
      security: &adjust [{token: [adjust]}, {}]
      description: |
        Name the client with one parameter for each `countBy` key, such as `key.team=search`. Write the values as the list of
        accounts shows them. If the policy counts by subnet, give the subnet, not an address in it.

        The client's events are not deleted. The cluster also remembers the ids of the client's adjustments, such as grants of
        credit, so retrying an old grant does not add the credit again.

        The call also deletes the client's [retired accounts](../accounts.md#retired-accounts), which are left over from earlier
        versions of the policy. If the policy once counted by `team` and `user`, `key.team=search` deletes the retired accounts of
        all users of that team. The node that gets the request logs each deleted period with its figures.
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

  /v1/accounts/{namespace}/{policy}/adjustments:
    parameters:
    - $ref: '#/components/parameters/Namespace'
    - $ref: '#/components/parameters/AccountPolicy'
    get:
      operationId: listAdjustments
      summary: Lists the adjustments of all clients of a policy.
      servers: *both
      security: *read
      description: |
        An [adjustment](../accounts.md#adjustments) is a grant of quota, a refund or a correction of usage. Each stays in this
        list for at least 35 days. If you delete a client, its adjustments lose their field `client`, so a filter such as
        `key.team=search` no longer finds them.

        `endedAfter` and `endedBy` refer to the end of the period that was adjusted, even if that period is still open. For
        example, a monthly grant made on 10 March is selected by the period's end, 1 April.

        Some adjustments have no `end`, such as those of a prepaid balance. They are selected by their own `time`:
        `endedAfter <= time < endedBy`.

        CSV is streamed, with a column `client.KEY` for each key, and then
        `id,name,time,by,grant,used,note,start,end,before.limit,before.planLimit,before.granted,before.used,before.reserved,refund,before.drawn`.
        Texts are [escaped](../http.md#csv).
      parameters:
      - $ref: '#/components/parameters/AccountClient'
      - name: endedAfter
        in: query
        description: Only the adjustments of periods that end after this time, and those of balances from this time on.
        schema: {type: string, format: date-time}
      - name: endedBy
        in: query
        description: Only the adjustments of periods that end at or before this time, and those of balances before it.
        schema: {type: string, format: date-time}
      - name: name
        in: query
        description: Only the adjustments of this limit.
        schema: {type: string}
      - *after
      - *limit
      - *format
      - *bom
      responses:
        '200':
          description: The adjustments.
          content:
            application/json:
              schema: {$ref: '#/components/schemas/AdjustmentList'}
            text/csv:
              schema: {type: string}
        '400': {$ref: '#/components/responses/Invalid'}
        '404': *no-accounts
        '503': {$ref: '#/components/responses/ReadTimedOut'}

  /v1/accounts/{namespace}/{policy}:adjust:
    parameters:
    - $ref: '#/components/parameters/Namespace'
    - $ref: '#/components/parameters/AccountPolicy'
    post:
      operationId: adjustAccount
      summary: Grants quota to a client, or corrects or refunds its usage.
      servers: *admin
      security: *adjust
      description: |
        If the client has no account yet, the [adjustment](../accounts.md#adjustments) creates one. It refuses to do so if a value
        in `client` has an invisible character, or begins or ends with a space. Such a value is almost always a copying mistake.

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
          description: Every node applies the change. The body is the period that contains `time`, or else the open one.
          content:
            application/json:
              schema: {$ref: '#/components/schemas/Adjusted'}
        '400': {$ref: '#/components/responses/Invalid'}
        '404': *no-accounts
        '409':
          description: >-
            The `id` was used for a different adjustment (`id_reused`), the period of `time` is final (`period_final`), the refund is
            more than was spent (`refund_too_large`), or `grant` or `used` is too high (`out_of_bounds`).
            Nothing was changed.
          content: *error
        '503':
          description: The outcome is unknown, or `refund`, `time`, `note` or a long `id` needs newer members (`older_members`). Retry with the same `id`.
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
        An [event](../accounts.md#events) says that an account has reached a threshold. You get only the events of domains that
        your token may use.

        You can filter events with `policy` and `key.KEY`. Write the values as events show them. If the policy counts by subnet,
        give the subnet, not an address in it. The cursor in `next` also moves past the events that your filter omits, so keep a
        separate cursor for each filter.
      parameters:
      - name: policy
        in: query
        description: Only the events of the policy with this name.
        schema: {type: string}
      - $ref: '#/components/parameters/AccountClient'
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
