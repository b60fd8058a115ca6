apiVersion: apiextensions.k8s.io/v1
kind: CustomResourceDefinition
metadata:
  name: quotapolicies.quorate.dev
spec:
  group: quorate.dev
  names:
    categories:
    - quorate
    kind: QuotaPolicy
    plural: quotapolicies
    shortNames:
    - qp
    singular: quotapolicy
  scope: Namespaced
  versions:
  - additionalPrinterColumns:
    - jsonPath: .status.limits
      name: Limits
      type: string
    - jsonPath: .spec.clusterRef.name
      name: Cluster
      type: string
    - jsonPath: .status.conditions[?(@.type=='Accepted')].reason
      name: Accepted
      type: string
    - jsonPath: .status.enforcedOn
      name: Enforced
      type: string
    - jsonPath: .status.deniedRequests
      name: Denied
      type: integer
    - jsonPath: .status.warnings[0].reason
      name: Warnings
      type: string
    - jsonPath: .metadata.creationTimestamp
      name: Age
      type: date
    - jsonPath: .status.conditions[?(@.type=='Enforced')].message
      name: Message
      priority: 1
      type: string
    name: v1alpha1
    schema:
      openAPIV3Schema:
        description: 'A quota: which requests it counts, by which keys, and how many it admits.'
        properties:
          spec:
            description: How many requests a client may make, and what happens beyond that.
            properties:
              accounts:
                description: 'Keeps an account for each client: its name, and its usage of each `CalendarWindow` and `Balance` limit by period. The policy needs at least one such limit, and a key in `countBy`. Required for a `Balance`; `accounts: {}` is enough.'
                nullable: true
                properties:
                  grace:
                    description: How long an ended period still accepts late reports and adjustments before it becomes final. Give at most 168h (7 days), and no more than the shortest period of the policy. With a grace time, an account keeps one more period. Defaults to 0s.
                    maxLength: 40
                    nullable: true
                    pattern: ^([0-9]+(w|d|h|m|s|ms))+$
                    type: string
                    x-kubernetes-validations:
                    - message: is too long; give at most 168h (7 days)
                      rule: 'self.matches(''^[0-9]+w$'') ? int(self.replace(''w'', '''')) >= 0 && int(self.replace(''w'', '''')) <= 1 : self.matches(''^[0-9]+d$'') ? int(self.replace(''d'', '''')) >= 0 && int(self.replace(''d'', '''')) <= 7 : self.matches(''[dw]'') ? true : duration(self) >= duration(''0s'') && duration(self) <= duration(''168h'')'
                  keepPeriods:
                    description: How many ended periods an account keeps, from 1 to 13. Defaults to 2.
                    format: int64
                    maximum: 13.0
                    minimum: 1.0
                    nullable: true
                    type: integer
                  thresholds:
                    description: The percentages of a limit, from 1 to 1000, at which a client's usage causes an event.
                    items:
                      format: int64
                      maximum: 1000.0
                      minimum: 1.0
                      type: integer
                    maxItems: 8
                    type: array
                    x-kubernetes-list-type: set
                type: object
              addresses:
                description: The keys of `countBy` whose values are IP addresses, which are then counted by network.
                items:
                  description: A key of `countBy` whose values are IP addresses. All addresses of a network share a counter.
                  properties:
                    ipv4Prefix:
                      description: The prefix length of the IPv4 networks. Defaults to 32, a single address.
                      format: int64
                      maximum: 32.0
                      minimum: 0.0
                      nullable: true
                      type: integer
                    ipv6Prefix:
                      description: The prefix length of the IPv6 networks. Defaults to 64, which one subscriber usually has.
                      format: int64
                      maximum: 128.0
                      minimum: 0.0
                      nullable: true
                      type: integer
                    key:
                      description: One of the keys in `countBy`. Values that are not addresses are counted as text.
                      maxLength: 256
                      minLength: 1
                      type: string
                  required:
                  - key
                  type: object
                maxItems: 8
                type: array
                x-kubernetes-list-map-keys:
                - key
                x-kubernetes-list-type: map
              clusterRef:
                description: The cluster that enforces the policy. A cluster in another namespace must admit the policy's namespace. Required on Kubernetes, and ignored in files.
                nullable: true
                properties:
                  name:
                    description: The cluster's name.
                    maxLength: 40
                    minLength: 1
                    type: string
                  namespace:
                    description: The cluster's namespace, which must admit the policy's own (`allowedNamespaces`). Defaults to the policy's namespace.
                    maxLength: 63
                    minLength: 1
                    nullable: true
                    type: string
                required:
                - name
                type: object
              consistency:
                default: Exact
                description: '`Leased` lets each node admit requests by itself, from quota that it leases for up to a second. That is much faster than `Exact`, and still never exceeds the limit. A lost lease counts as used, so `Leased` cannot be combined with `unit`, `soft` or `accounts`.'
                enum:
                - Exact
                - Leased
                type: string
              countBy:
                default:
                - client_id
                description: 'The keys that identify a client: each combination of their values has its own counter. A descriptor that lacks one of the keys does not match. An empty list makes one counter for all requests. Keys must be distinct, and have at most 256 bytes.'
                items:
                  maxLength: 256
                  minLength: 1
                  type: string
                maxItems: 8
                type: array
                x-kubernetes-list-type: atomic
                x-kubernetes-validations:
                - message: a key has more than 256 bytes
                  rule: self.all(key, bytes(key).size() <= 256)
                - message: a key is a duplicate; name each key once
                  rule: self.all(key, self.exists_one(other, other == key))
              domain:
                default: default
                description: The domain whose requests the policy counts. At most 128 bytes.
                maxLength: 128
                minLength: 1
                type: string
                x-kubernetes-validations:
                - message: has more than 128 bytes; give at most 128
                  rule: bytes(self).size() <= 128
              enforcement:
                default: Enforce
                description: What happens to a request that exceeds the limits.
                enum:
                - Enforce
                - Shadow
                - Disabled
                type: string
              keepUseFor:
                description: 'How long the cluster keeps the clients'' usage after the policy is deleted: at most 8784h (366 days). If you create the policy again in that time, it continues with that usage. With 0s, deleting the policy resets all its clients. Defaults to 35d with `accounts`, and otherwise to 0s.'
                maxLength: 40
                nullable: true
                pattern: ^([0-9]+(w|d|h|m|s|ms))+$
                type: string
                x-kubernetes-validations:
                - message: is out of bounds; give at most 8784h (366 days)
                  rule: 'self.matches(''^[0-9]+w$'') ? int(self.replace(''w'', '''')) >= 0 && int(self.replace(''w'', '''')) <= 52 : self.matches(''^[0-9]+d$'') ? int(self.replace(''d'', '''')) >= 0 && int(self.replace(''d'', '''')) <= 366 : self.matches(''[dw]'') ? true : duration(self) >= duration(''0s'') && duration(self) <= duration(''8784h'')'
              limits:
                description: The limits. A request is admitted only if all of them admit it.
                items:
                  description: One named limit.
                  properties:
                    algorithm:
                      default: SlidingWindow
                      description: 'How it counts: `FixedWindow` (starts with its first hit), `SlidingWindow` (counts the hits of the last window at any time), `TokenBucket` (refills steadily), `CalendarWindow` (a day, a month or another period of the calendar), `Concurrency` (slots that reservations take), `Balance` (never resets; needs `accounts`).'
                      enum:
                      - FixedWindow
                      - SlidingWindow
                      - TokenBucket
                      - Concurrency
                      - CalendarWindow
                      - Balance
                      type: string
                    blockFor:
                      description: |-
                        A client that this limit denies stays blocked for this long: at least `window`, and at most 8784h (366 days). Only for `FixedWindow`, `SlidingWindow` and `TokenBucket`.

                        It cannot be combined with `unit`, `accounts`, `overdraft: Allow`, `consistency: Leased` (a lease would admit a blocked client) or `countBy: []` (one client would block everybody).
                      maxLength: 40
                      nullable: true
                      pattern: ^([0-9]+(w|d|h|m|s|ms))+$
                      type: string
                      x-kubernetes-validations:
                      - message: is too long; give at most 8784h (366 days)
                        rule: 'self.matches(''^[0-9]+w$'') ? int(self.replace(''w'', '''')) >= 0 && int(self.replace(''w'', '''')) <= 52 : self.matches(''^[0-9]+d$'') ? int(self.replace(''d'', '''')) >= 0 && int(self.replace(''d'', '''')) <= 366 : self.matches(''[dw]'') ? true : duration(self) >= duration(''0s'') && duration(self) <= duration(''8784h'')'
                    burst:
                      description: The capacity of a `TokenBucket` in hits. Defaults to `limit`.
                      format: int64
                      maximum: 1000000000000000.0
                      minimum: 0.0
                      nullable: true
                      type: integer
                    holdTimeout:
                      description: 'Required for `Concurrency`: how long a reservation can hold slots without a renewal, from 1s to 24h. If a client vanishes, its slots are free again after that.'
                      maxLength: 40
                      nullable: true
                      pattern: ^([0-9]+(w|d|h|m|s|ms))+$
                      type: string
                      x-kubernetes-validations:
                      - message: is out of bounds; give 1s to 24h
                        rule: 'self.matches(''^[0-9]+w$'') ? int(self.replace(''w'', '''')) >= 1 && int(self.replace(''w'', '''')) <= 0 : self.matches(''^[0-9]+d$'') ? int(self.replace(''d'', '''')) >= 1 && int(self.replace(''d'', '''')) <= 1 : self.matches(''[dw]'') ? false : duration(self) >= duration(''1s'') && duration(self) <= duration(''24h'')'
                    limit:
                      description: Hits per window, or slots for `Concurrency`; 0 denies everything. For a `Balance`, the amount with which a new account starts.
                      format: int64
                      maximum: 1000000000000000.0
                      minimum: 0.0
                      type: integer
                    name:
                      default: default
                      description: Unique within the policy; lower case letters, digits and dashes.
                      maxLength: 63
                      minLength: 1
                      pattern: ^[a-z0-9]([-a-z0-9]*[a-z0-9])?$
                      type: string
                    overflowTo:
                      description: 'The name of a `Balance` with the same unit that pays for what exceeds this `CalendarWindow`. A cost is then taken once: from what is left of the period, and the rest from the balance. Two limits cannot share a balance. A limit with `overflowTo` cannot be `soft`; make its balance soft instead.'
                      maxLength: 63
                      minLength: 1
                      nullable: true
                      type: string
                    period:
                      description: The period of a `CalendarWindow`, at whose end counting starts from zero.
                      enum:
                      - Minute
                      - Hour
                      - Day
                      - Week
                      - Month
                      - Year
                      type: string
                    soft:
                      description: '`true` makes a `CalendarWindow` or `Balance` count beyond its limit, and deny nothing.'
                      type: boolean
                    startsOn:
                      description: 'The day on which a period starts: for `Month` 1 to 31, where a shorter month uses its last day; for `Week` 1 (Monday) to 7. Defaults to 1.'
                      format: int64
                      maximum: 31.0
                      minimum: 1.0
                      nullable: true
                      type: integer
                    timeZone:
                      description: The case-sensitive IANA time zone of a `CalendarWindow`, such as `Europe/Berlin`. Defaults to `UTC`.
                      maxLength: 64
                      nullable: true
                      pattern: ^[A-Za-z][-+/_A-Za-z0-9]*$
                      type: string
                      x-kubernetes-validations:
                      - message: is not a known time zone; give an IANA name in its exact case, such as Europe/Berlin or UTC
                        rule: self != 'Local' && self < 'a' && timestamp('2000-01-01T00:00:00Z').getHours(self) >= 0
                    unit:
                      description: The limit counts a request's cost in this unit, such as `tokens`, instead of its hits. Letters, digits, `.`, `_` and `-`. Not for `Concurrency`.
                      maxLength: 63
                      minLength: 1
                      nullable: true
                      pattern: ^[-._A-Za-z0-9]+$
                      type: string
                    window:
                      description: The window's length, from 1ms to 8784h (366 days). Required except for `CalendarWindow`, `Concurrency` and `Balance`.
                      maxLength: 40
                      nullable: true
                      pattern: ^([0-9]+(w|d|h|m|s|ms))+$
                      type: string
                      x-kubernetes-validations:
                      - message: is out of bounds; give 1ms to 8784h (366 days)
                        rule: 'self.matches(''^[0-9]+w$'') ? int(self.replace(''w'', '''')) >= 1 && int(self.replace(''w'', '''')) <= 52 : self.matches(''^[0-9]+d$'') ? int(self.replace(''d'', '''')) >= 1 && int(self.replace(''d'', '''')) <= 366 : self.matches(''[dw]'') ? true : duration(self) >= duration(''1ms'') && duration(self) <= duration(''8784h'')'
                  required:
                  - limit
                  type: object
                  x-kubernetes-validations:
                  - fieldPath: .window
                    message: window is missing; give the time within which the limit counts
                    rule: has(self.window) || self.algorithm == 'Concurrency' || self.algorithm == 'CalendarWindow' || self.algorithm == 'Balance' || has(self.period) || has(self.holdTimeout)
                  - fieldPath: .window
                    message: window is not valid for Concurrency; give holdTimeout
                    rule: '!has(self.window) || self.algorithm != ''Concurrency'''
                  - fieldPath: .holdTimeout
                    message: holdTimeout is missing; give the longest time of a reservation that is not renewed
                    rule: has(self.holdTimeout) || self.algorithm != 'Concurrency'
                  - fieldPath: .holdTimeout
                    message: 'holdTimeout is only valid for Concurrency; write algorithm: Concurrency, or leave it out'
                    rule: '!has(self.holdTimeout) || self.algorithm == ''Concurrency'''
                  - fieldPath: .burst
                    message: 'burst is only valid for TokenBucket; write algorithm: TokenBucket, or leave it out'
                    rule: '!has(self.burst) || self.algorithm == ''TokenBucket'''
                  - fieldPath: .burst
                    message: a burst of 0 would admit nothing; give at least 1, or set limit to 0 to deny everything
                    rule: '!has(self.burst) || self.burst > 0 || self.limit == 0'
                  - fieldPath: .window
                    message: window is not valid for CalendarWindow; give period
                    rule: '!has(self.window) || self.algorithm != ''CalendarWindow'''
                  - fieldPath: .period
                    message: period is missing; give Minute, Hour, Day, Week, Month or Year
                    rule: has(self.period) || self.algorithm != 'CalendarWindow'
                  - message: 'period, timeZone and startsOn are only valid for CalendarWindow; write algorithm: CalendarWindow, or leave them out'
                    rule: self.algorithm == 'CalendarWindow' || !(has(self.period) || has(self.timeZone) || has(self.startsOn))
                  - fieldPath: .startsOn
                    message: startsOn is only valid for the periods Week and Month; leave it out
                    rule: '!has(self.startsOn) || !has(self.period) || self.period == ''Month'' || self.period == ''Week'''
                  - fieldPath: .startsOn
                    message: startsOn is out of bounds for a Week; give 1 (Monday) to 7 (Sunday)
                    rule: '!has(self.startsOn) || !has(self.period) || self.period != ''Week'' || self.startsOn <= 7'
                  - fieldPath: .window
                    message: window is not valid for Balance, which never resets; leave it out
                    rule: '!has(self.window) || self.algorithm != ''Balance'''
                  - fieldPath: .unit
                    message: unit is not valid for Concurrency, which counts slots; leave it out
                    rule: '!has(self.unit) || self.algorithm != ''Concurrency'''
                  - fieldPath: .soft
                    message: soft is only valid for CalendarWindow and Balance; leave it out of other limits
                    rule: '!has(self.soft) || !self.soft || self.algorithm == ''CalendarWindow'' || self.algorithm == ''Balance'''
                  - fieldPath: .overflowTo
                    message: overflowTo is only valid for CalendarWindow; leave it out of other limits
                    rule: '!has(self.overflowTo) || self.algorithm == ''CalendarWindow'''
                  - fieldPath: .soft
                    message: a limit with overflowTo cannot be soft; make its Balance soft, so that what exceeds the credit is overage
                    rule: '!has(self.overflowTo) || !has(self.soft) || !self.soft'
                  - fieldPath: .blockFor
                    message: blockFor is only valid for FixedWindow, SlidingWindow and TokenBucket; change the algorithm, or remove blockFor
                    rule: '!has(self.blockFor) || self.algorithm in [''FixedWindow'', ''SlidingWindow'', ''TokenBucket'']'
                  - fieldPath: .blockFor
                    message: blockFor cannot be combined with unit; move blockFor to a limit that counts hits
                    rule: '!has(self.blockFor) || !has(self.unit)'
                  - fieldPath: .blockFor
                    message: blockFor is shorter than window; raise blockFor, or shorten window
                    rule: '!has(self.blockFor) || !has(self.window) || (self.blockFor.matches(''[dw]'') || self.window.matches(''[dw]'') ? self.blockFor.matches(''[dw].|[hms].*[dw]'') || self.window.matches(''[dw].|[hms].*[dw]'') || (self.blockFor.endsWith(''w'') ? int(self.blockFor.replace(''w'', '''')) * 604800 : self.blockFor.endsWith(''d'') ? int(self.blockFor.replace(''d'', '''')) * 86400 : duration(self.blockFor).getSeconds()) >= (self.window.endsWith(''w'') ? int(self.window.replace(''w'', '''')) * 604800 : self.window.endsWith(''d'') ? int(self.window.replace(''d'', '''')) * 86400 : duration(self.window).getSeconds()) : duration(self.blockFor) >= duration(self.window))'
                maxItems: 16
                minItems: 1
                type: array
                x-kubernetes-list-map-keys:
                - name
                x-kubernetes-list-type: map
              match:
                description: Conditions that one descriptor must all meet. Duplicates are refused. Without conditions, the policy applies to every descriptor of the domain that has the `countBy` keys.
                items:
                  description: 'A condition on the entry of a descriptor: a key, and exactly one of `exact`, `in`, `prefix`, `suffix`, `cidr`, `template` and `any`.'
                  properties:
                    any:
                      description: '`true` matches every value. `false` is not allowed.'
                      nullable: true
                      type: boolean
                      x-kubernetes-validations:
                      - message: can only be true; leave the entry out to match without this key
                        rule: self
                    cidr:
                      description: The value is an IP address in one of these networks, such as `10.0.0.0/8` or `fd00::/8`. An address without a length stands for itself.
                      items:
                        maxLength: 49
                        pattern: ^[0-9a-fA-F:.]+(/[0-9]{1,3})?$
                        type: string
                      maxItems: 256
                      minItems: 1
                      nullable: true
                      type: array
                    exact:
                      description: The exact value.
                      maxLength: 256
                      nullable: true
                      type: string
                    in:
                      description: The value is one of these.
                      items:
                        maxLength: 256
                        type: string
                      maxItems: 256
                      minItems: 1
                      nullable: true
                      type: array
                    key:
                      description: The entry's key.
                      maxLength: 256
                      minLength: 1
                      type: string
                    not:
                      description: '`true` inverts the condition. It then also holds if the descriptor lacks the key.'
                      type: boolean
                    prefix:
                      description: A prefix of the value.
                      maxLength: 256
                      minLength: 1
                      nullable: true
                      type: string
                    suffix:
                      description: A suffix of the value.
                      maxLength: 256
                      minLength: 1
                      nullable: true
                      type: string
                    template:
                      description: |-
                        The value is a path like this one, such as `/users/{id}/export`. `{name}` and `*` stand for one segment, and a final `**` for zero or more. The query and ASCII case are ignored. A template starts with `/` and has at most 256 bytes. It must not contain `?`, `#`, `%` or a segment such as `:id`.

                        Its key cannot be in `countBy`, because each spelling of a path would get its own counter. A template is not allowed with `not` or in an override, because some spellings of other paths would escape the limit. It cannot be combined with `accounts` either.
                      maxLength: 256
                      nullable: true
                      type: string
                  required:
                  - key
                  type: object
                  x-kubernetes-validations:
                  - message: 'has no value; give one of exact, in, prefix, suffix, cidr, template or any: true'
                    rule: '(has(self.exact) ? 1 : 0) + (has(self.__in__) ? 1 : 0) + (has(self.prefix) ? 1 : 0) + (has(self.suffix) ? 1 : 0) + (has(self.cidr) ? 1 : 0) + (has(self.template) ? 1 : 0) + (has(self.any) ? 1 : 0) > 0'
                  - message: 'has more than one value; give only one of exact, in, prefix, suffix, cidr, template and any: true'
                    rule: '(has(self.exact) ? 1 : 0) + (has(self.__in__) ? 1 : 0) + (has(self.prefix) ? 1 : 0) + (has(self.suffix) ? 1 : 0) + (has(self.cidr) ? 1 : 0) + (has(self.template) ? 1 : 0) + (has(self.any) ? 1 : 0) < 2'
                  - fieldPath: .key
                    message: key has more than 256 bytes
                    rule: bytes(self.key).size() <= 256
                  - fieldPath: .exact
                    message: exact has more than 256 bytes
                    rule: '!has(self.exact) || bytes(self.exact).size() <= 256'
                  - fieldPath: .prefix
                    message: prefix has more than 256 bytes
                    rule: '!has(self.prefix) || bytes(self.prefix).size() <= 256'
                  - fieldPath: .suffix
                    message: suffix has more than 256 bytes
                    rule: '!has(self.suffix) || bytes(self.suffix).size() <= 256'
                maxItems: 16
                type: array
                x-kubernetes-validations:
                - message: an entry is a duplicate; remove one of them
                  rule: self.all(m, self.exists_one(n, n == m))
                - message: an entry of cidr is not a valid network; write it like 10.0.0.0/8 or fd00::/8
                  rule: self.all(m, !has(m.cidr) || m.cidr.all(c, isCIDR(c) || isIP(c)))
              onExpiry:
                description: 'What happens to the hits of a reservation that is never settled: they stay charged, or are given back.'
                enum:
                - Keep
                - Refund
                type: string
              onUnavailable:
                default: Deny
                description: The answer when there is no decision in time.
                enum:
                - Deny
                - Allow
                type: string
              overdraft:
                description: What happens to a request that needs more quota than is left. `Allow` admits it if any quota is left, and charges it in full. Use that for costs that are known only afterwards.
                enum:
                - Deny
                - Allow
                type: string
              overrides:
                description: Different limits for more specific matches. Of those with the highest priority, the most specific override applies; an exact value precedes the longest prefix. For more than a few clients, use `QuotaOverride` objects.
                items:
                  description: Different limits for more specific matches.
                  properties:
                    exempt:
                      description: '`true` exempts these requests from the policy: it neither counts nor denies them.'
                      type: boolean
                    limits:
                      description: 'The limits that differ from the policy. Give either `limits` or `exempt: true`.'
                      items:
                        description: Values that replace those of the limit with the same name. At least one is required.
                        properties:
                          blockFor:
                            description: Not allowed in an override. Set it in the policy's limit.
                            maxLength: 40
                            nullable: true
                            pattern: ^([0-9]+(w|d|h|m|s|ms))+$
                            type: string
                            x-kubernetes-validations:
                            - message: blockFor cannot be changed by an override; set it in the policy's limit, or write a separate policy
                              rule: 'false'
                          burst:
                            description: The capacity of a `TokenBucket` in hits. If only `limit` is given, the capacity equals it. To deny everything, set `limit` to 0, not `burst`.
                            format: int64
                            maximum: 1000000000000000.0
                            minimum: 0.0
                            nullable: true
                            type: integer
                          limit:
                            description: Hits per window; 0 denies everything.
                            format: int64
                            maximum: 1000000000000000.0
                            minimum: 0.0
                            nullable: true
                            type: integer
                          name:
                            default: default
                            description: The name of one of the policy's limits.
                            maxLength: 63
                            minLength: 1
                            type: string
                          soft:
                            description: Whether a `CalendarWindow` or `Balance` only counts, and denies nothing.
                            nullable: true
                            type: boolean
                          startsOn:
                            description: The day on which the `Month` (1 to 31) or `Week` (1 to 7) of a `CalendarWindow` starts.
                            format: int64
                            maximum: 31.0
                            minimum: 1.0
                            nullable: true
                            type: integer
                          timeZone:
                            description: The case-sensitive IANA time zone of a `CalendarWindow`.
                            maxLength: 64
                            nullable: true
                            pattern: ^[A-Za-z][-+/_A-Za-z0-9]*$
                            type: string
                            x-kubernetes-validations:
                            - message: is not a known time zone; give an IANA name in its exact case, such as Europe/Berlin or UTC
                              rule: self != 'Local' && self < 'a' && timestamp('2000-01-01T00:00:00Z').getHours(self) >= 0
                          window:
                            description: The window's length, from 1ms to 8784h (366 days). Not for `CalendarWindow`, `Concurrency` or `Balance`.
                            maxLength: 40
                            nullable: true
                            pattern: ^([0-9]+(w|d|h|m|s|ms))+$
                            type: string
                            x-kubernetes-validations:
                            - message: is out of bounds; give 1ms to 8784h (366 days)
                              rule: 'self.matches(''^[0-9]+w$'') ? int(self.replace(''w'', '''')) >= 1 && int(self.replace(''w'', '''')) <= 52 : self.matches(''^[0-9]+d$'') ? int(self.replace(''d'', '''')) >= 1 && int(self.replace(''d'', '''')) <= 366 : self.matches(''[dw]'') ? true : duration(self) >= duration(''1ms'') && duration(self) <= duration(''8784h'')'
                        type: object
                        x-kubernetes-validations:
                        - message: changes nothing; give limit, window, burst, timeZone, startsOn or soft
                          rule: has(self.limit) || has(self.window) || has(self.burst) || has(self.timeZone) || has(self.startsOn) || has(self.soft) || has(self.blockFor)
                      maxItems: 16
                      minItems: 1
                      type: array
                      x-kubernetes-list-map-keys:
                      - name
                      x-kubernetes-list-type: map
                    match:
                      description: Conditions that must all hold within the descriptor that matched the policy.
                      items:
                        description: 'A condition on the entry of a descriptor: a key, and exactly one of `exact`, `in`, `prefix`, `suffix`, `cidr`, `template` and `any`.'
                        properties:
                          any:
                            description: '`true` matches every value. `false` is not allowed.'
                            nullable: true
                            type: boolean
                            x-kubernetes-validations:
                            - message: can only be true; leave the entry out to match without this key
                              rule: self
                          cidr:
                            description: The value is an IP address in one of these networks, such as `10.0.0.0/8` or `fd00::/8`. An address without a length stands for itself.
                            items:
                              maxLength: 49
                              pattern: ^[0-9a-fA-F:.]+(/[0-9]{1,3})?$
                              type: string
                            maxItems: 256
                            minItems: 1
                            nullable: true
                            type: array
                          exact:
                            description: The exact value.
                            maxLength: 256
                            nullable: true
                            type: string
                          in:
                            description: The value is one of these.
                            items:
                              maxLength: 256
                              type: string
                            maxItems: 256
                            minItems: 1
                            nullable: true
                            type: array
                          key:
                            description: The entry's key.
                            maxLength: 256
                            minLength: 1
                            type: string
                          not:
                            description: '`true` inverts the condition. It then also holds if the descriptor lacks the key.'
                            type: boolean
                          prefix:
                            description: A prefix of the value.
                            maxLength: 256
                            minLength: 1
                            nullable: true
                            type: string
                          suffix:
                            description: A suffix of the value.
                            maxLength: 256
                            minLength: 1
                            nullable: true
                            type: string
                          template:
                            description: |-
                              The value is a path like this one, such as `/users/{id}/export`. `{name}` and `*` stand for one segment, and a final `**` for zero or more. The query and ASCII case are ignored. A template starts with `/` and has at most 256 bytes. It must not contain `?`, `#`, `%` or a segment such as `:id`.

                              Its key cannot be in `countBy`, because each spelling of a path would get its own counter. A template is not allowed with `not` or in an override, because some spellings of other paths would escape the limit. It cannot be combined with `accounts` either.
                            maxLength: 256
                            nullable: true
                            type: string
                        required:
                        - key
                        type: object
                        x-kubernetes-validations:
                        - message: 'has no value; give one of exact, in, prefix, suffix, cidr, template or any: true'
                          rule: '(has(self.exact) ? 1 : 0) + (has(self.__in__) ? 1 : 0) + (has(self.prefix) ? 1 : 0) + (has(self.suffix) ? 1 : 0) + (has(self.cidr) ? 1 : 0) + (has(self.template) ? 1 : 0) + (has(self.any) ? 1 : 0) > 0'
                        - message: 'has more than one value; give only one of exact, in, prefix, suffix, cidr, template and any: true'
                          rule: '(has(self.exact) ? 1 : 0) + (has(self.__in__) ? 1 : 0) + (has(self.prefix) ? 1 : 0) + (has(self.suffix) ? 1 : 0) + (has(self.cidr) ? 1 : 0) + (has(self.template) ? 1 : 0) + (has(self.any) ? 1 : 0) < 2'
                        - fieldPath: .key
                          message: key has more than 256 bytes
                          rule: bytes(self.key).size() <= 256
                        - fieldPath: .exact
                          message: exact has more than 256 bytes
                          rule: '!has(self.exact) || bytes(self.exact).size() <= 256'
                        - fieldPath: .prefix
                          message: prefix has more than 256 bytes
                          rule: '!has(self.prefix) || bytes(self.prefix).size() <= 256'
                        - fieldPath: .suffix
                          message: suffix has more than 256 bytes
                          rule: '!has(self.suffix) || bytes(self.suffix).size() <= 256'
                      maxItems: 16
                      minItems: 1
                      type: array
                      x-kubernetes-validations:
                      - message: an entry is a duplicate; remove one of them
                        rule: self.all(m, self.exists_one(n, n == m))
                      - message: template is not valid in an override, because some spellings of other paths would escape the limit; write a separate policy with this template
                        rule: self.all(m, !has(m.template))
                    priority:
                      description: If several overrides match a request, the highest priority wins, even over a more specific override. Defaults to 0, and may be negative.
                      format: int32
                      maximum: 2147483647.0
                      minimum: -2147483648.0
                      type: integer
                  required:
                  - match
                  type: object
                  x-kubernetes-validations:
                  - fieldPath: .limits
                    message: 'is missing; name the limits that differ, or write exempt: true'
                    rule: has(self.limits) || (has(self.exempt) && self.exempt)
                  - fieldPath: .exempt
                    message: cannot be combined with limits; give only one of them
                    rule: '!has(self.limits) || !(has(self.exempt) && self.exempt)'
                maxItems: 256
                type: array
            required:
            - limits
            type: object
            x-kubernetes-validations:
            - fieldPath: .clusterRef
              message: 'is missing; write clusterRef: {name: …}'
              rule: has(self.clusterRef)
            - fieldPath: .addresses
              message: a key is not in countBy; add it there, or remove it from addresses
              rule: '!has(self.addresses) || self.addresses.all(a, a.key in self.countBy)'
            - fieldPath: .overrides
              message: an override's limit is not a limit of this policy; name one of spec.limits
              rule: '!has(self.overrides) || !self.limits.exists(b, true) || self.overrides.all(o, !has(o.limits) || sets.contains(self.limits.map(b, b.name), o.limits.map(l, l.name)))'
            - fieldPath: .overrides
              message: an override's burst is only valid for TokenBucket; leave it out of other limits
              rule: '!has(self.overrides) || !self.limits.exists(b, b.algorithm != ''TokenBucket'') || self.overrides.all(o, !has(o.limits) || !o.limits.exists(l, has(l.burst)) || !sets.intersects(o.limits.map(l, has(l.burst), l.name), self.limits.map(b, b.algorithm != ''TokenBucket'', b.name)))'
            - fieldPath: .overrides
              message: a burst of 0 would admit nothing; give at least 1, or set limit to 0 to deny everything
              rule: '!has(self.overrides) || !self.limits.exists(b, b.algorithm == ''TokenBucket'') || self.overrides.all(o, !has(o.limits) || o.limits.all(l, !has(l.burst) || l.burst > 0 || (has(l.limit) ? l.limit == 0 : !self.limits.exists(b, b.name == l.name && b.limit > 0))))'
            - fieldPath: .overrides
              message: an override's window is not valid for Concurrency; only its limit can be changed
              rule: '!has(self.overrides) || !self.limits.exists(b, b.algorithm == ''Concurrency'') || self.overrides.all(o, !has(o.limits) || !o.limits.exists(l, has(l.window)) || !sets.intersects(o.limits.map(l, has(l.window), l.name), self.limits.map(b, b.algorithm == ''Concurrency'', b.name)))'
            - fieldPath: .overrides
              message: an override's window is not valid for CalendarWindow; only its limit, timeZone, startsOn and soft can be changed
              rule: '!has(self.overrides) || !self.limits.exists(b, has(b.period)) || self.overrides.all(o, !has(o.limits) || !o.limits.exists(l, has(l.window)) || !sets.intersects(o.limits.map(l, has(l.window), l.name), self.limits.map(b, has(b.period), b.name)))'
            - fieldPath: .overrides
              message: an override's timeZone and startsOn are only valid for CalendarWindow; leave them out of other limits
              rule: '!has(self.overrides) || !self.limits.exists(b, !has(b.period)) || self.overrides.all(o, !has(o.limits) || !o.limits.exists(l, has(l.timeZone) || has(l.startsOn)) || !sets.intersects(o.limits.map(l, has(l.timeZone) || has(l.startsOn), l.name), self.limits.map(b, !has(b.period), b.name)))'
            - fieldPath: .overrides
              message: an override's startsOn does not fit the period; give 1 to 7 for Week, 1 to 31 for Month, and none for others
              rule: '!has(self.overrides) || !self.limits.exists(b, has(b.period) && b.period != ''Month'' && b.period != ''Week'') || self.overrides.all(o, !has(o.limits) || !o.limits.exists(l, has(l.startsOn)) || !sets.intersects(o.limits.map(l, has(l.startsOn), l.name), self.limits.map(b, has(b.period) && b.period != ''Month'' && b.period != ''Week'', b.name)))'
            - fieldPath: .overrides
              message: an override's startsOn does not fit the period; give 1 to 7 for Week, 1 to 31 for Month, and none for others
              rule: '!has(self.overrides) || !self.limits.exists(b, has(b.period) && b.period == ''Week'') || self.overrides.all(o, !has(o.limits) || !o.limits.exists(l, has(l.startsOn) && l.startsOn > 7) || !sets.intersects(o.limits.map(l, has(l.startsOn) && l.startsOn > 7, l.name), self.limits.map(b, has(b.period) && b.period == ''Week'', b.name)))'
            - fieldPath: .overrides
              message: an override's window is not valid for Balance; only its limit and soft can be changed
              rule: '!has(self.overrides) || !self.limits.exists(b, b.algorithm == ''Balance'') || self.overrides.all(o, !has(o.limits) || !o.limits.exists(l, has(l.window)) || !sets.intersects(o.limits.map(l, has(l.window), l.name), self.limits.map(b, b.algorithm == ''Balance'', b.name)))'
            - fieldPath: .overrides
              message: an override's soft is only valid for CalendarWindow and Balance; leave it out of other limits
              rule: '!has(self.overrides) || !self.limits.exists(b, !has(b.period) && b.algorithm != ''Balance'') || self.overrides.all(o, !has(o.limits) || !o.limits.exists(l, has(l.soft) && l.soft) || !sets.intersects(o.limits.map(l, has(l.soft) && l.soft, l.name), self.limits.map(b, !has(b.period) && b.algorithm != ''Balance'', b.name)))'
            - fieldPath: .overrides
              message: a limit with overflowTo cannot be soft; make its Balance soft, so that what exceeds the credit is overage
              rule: '!has(self.overrides) || !self.limits.exists(b, has(b.overflowTo)) || self.overrides.all(o, !has(o.limits) || !o.limits.exists(l, has(l.soft) && l.soft) || !sets.intersects(o.limits.map(l, has(l.soft) && l.soft, l.name), self.limits.map(b, has(b.overflowTo), b.name)))'
            - fieldPath: .limits
              message: overflowTo names no Balance of this policy with the same unit; correct it, or add one
              rule: self.limits.all(l, !has(l.overflowTo) || self.limits.exists(b, b.name == l.overflowTo && b.algorithm == 'Balance' && has(b.unit) == has(l.unit) && (!has(b.unit) || b.unit == l.unit)))
            - fieldPath: .limits
              message: two limits have the same overflowTo; give each a Balance of its own
              rule: self.limits.all(l, !has(l.overflowTo) || self.limits.exists_one(b, has(b.overflowTo) && b.overflowTo == l.overflowTo))
            - fieldPath: .accounts.grace
              message: is longer than the period Minute of a limit; give at most 1m
              rule: '!has(self.accounts) || !has(self.accounts.grace) || !self.limits.exists(b, has(b.period) && b.period == ''Minute'') || (self.accounts.grace.matches(''^[0-9]+w$'') ? int(self.accounts.grace.replace(''w'', '''')) >= 0 && int(self.accounts.grace.replace(''w'', '''')) <= 0 : self.accounts.grace.matches(''^[0-9]+d$'') ? int(self.accounts.grace.replace(''d'', '''')) >= 0 && int(self.accounts.grace.replace(''d'', '''')) <= 0 : self.accounts.grace.matches(''[dw]'') ? false : duration(self.accounts.grace) >= duration(''0s'') && duration(self.accounts.grace) <= duration(''1m''))'
            - fieldPath: .accounts.grace
              message: is longer than the period Hour of a limit; give at most 1h
              rule: '!has(self.accounts) || !has(self.accounts.grace) || !self.limits.exists(b, has(b.period) && b.period == ''Hour'') || (self.accounts.grace.matches(''^[0-9]+w$'') ? int(self.accounts.grace.replace(''w'', '''')) >= 0 && int(self.accounts.grace.replace(''w'', '''')) <= 0 : self.accounts.grace.matches(''^[0-9]+d$'') ? int(self.accounts.grace.replace(''d'', '''')) >= 0 && int(self.accounts.grace.replace(''d'', '''')) <= 0 : self.accounts.grace.matches(''[dw]'') ? false : duration(self.accounts.grace) >= duration(''0s'') && duration(self.accounts.grace) <= duration(''1h''))'
            - fieldPath: .accounts.grace
              message: is longer than the period Day of a limit; give at most 24h
              rule: '!has(self.accounts) || !has(self.accounts.grace) || !self.limits.exists(b, has(b.period) && b.period == ''Day'') || (self.accounts.grace.matches(''^[0-9]+w$'') ? int(self.accounts.grace.replace(''w'', '''')) >= 0 && int(self.accounts.grace.replace(''w'', '''')) <= 0 : self.accounts.grace.matches(''^[0-9]+d$'') ? int(self.accounts.grace.replace(''d'', '''')) >= 0 && int(self.accounts.grace.replace(''d'', '''')) <= 1 : self.accounts.grace.matches(''[dw]'') ? false : duration(self.accounts.grace) >= duration(''0s'') && duration(self.accounts.grace) <= duration(''24h''))'
            - fieldPath: .accounts
              message: 'is required for a Balance; write accounts: {}'
              rule: has(self.accounts) || !self.limits.exists(b, b.algorithm == 'Balance')
            - fieldPath: .accounts
              message: needs a CalendarWindow or Balance limit; add one to limits, or remove accounts
              rule: '!has(self.accounts) || self.limits.exists(b, b.algorithm == ''CalendarWindow'' || b.algorithm == ''Balance'')'
            - fieldPath: .consistency
              message: Leased cannot be combined with unit, soft or accounts, because a lost lease counts as used; use Exact
              rule: '!has(self.consistency) || self.consistency != ''Leased'' || !(has(self.accounts) || self.limits.exists(b, has(b.unit) || (has(b.soft) && b.soft)) || (has(self.overrides) && self.overrides.exists(o, has(o.limits) && o.limits.exists(l, has(l.soft) && l.soft))))'
            - fieldPath: .countBy
              message: 'countBy: [] cannot be combined with accounts, because an account belongs to a client; name a key in countBy, or remove accounts'
              rule: '!has(self.accounts) || size(self.countBy) > 0'
            - fieldPath: .limits
              message: two limits have the name default, which a limit without a name gets; give each limit its own name
              rule: size(self.limits.filter(l, l.name == 'default')) < 2
            - fieldPath: .limits
              message: 'blockFor cannot be combined with consistency: Leased, because a lease would admit a blocked client; use Exact'
              rule: '!(has(self.consistency) && self.consistency == ''Leased'') || self.limits.all(l, !has(l.blockFor))'
            - fieldPath: .limits
              message: 'blockFor cannot be combined with overdraft: Allow, which admits more than the limit; use Deny'
              rule: '!(has(self.overdraft) && self.overdraft == ''Allow'') || self.limits.all(l, !has(l.blockFor))'
            - fieldPath: .limits
              message: 'blockFor cannot be combined with countBy: [], because one client would block everybody; name a key in countBy, or remove blockFor'
              rule: '!(size(self.countBy) == 0) || self.limits.all(l, !has(l.blockFor))'
            - fieldPath: .limits
              message: blockFor cannot be combined with accounts; move that limit to a policy without accounts
              rule: '!(has(self.accounts)) || self.limits.all(l, !has(l.blockFor))'
            - fieldPath: .match
              message: template cannot be combined with not, because some spellings of other paths would escape the limit; negate exact or prefix instead
              rule: '!has(self.match) || self.match.all(m, !has(m.template) || !has(m.not) || !m.not)'
            - fieldPath: .match
              message: the key of a template cannot be in countBy, because each spelling of a path would get its own counter; remove it from countBy
              rule: '!has(self.match) || self.match.all(m, !has(m.template) || !(m.key in self.countBy))'
            - fieldPath: .match
              message: template cannot be combined with accounts; use exact or prefix, or a policy without accounts
              rule: '!has(self.match) || self.match.all(m, !has(m.template) || !has(self.accounts))'
            - fieldPath: .match
              message: a template must start with /, as in /users/{id}/export
              rule: '!has(self.match) || self.match.all(m, !has(m.template) || m.template.startsWith(''/''))'
            - fieldPath: .match
              message: a template has more than 256 bytes; replace segments by * or a final **
              rule: '!has(self.match) || self.match.all(m, !has(m.template) || bytes(m.template).size() <= 256)'
            - fieldPath: .match
              message: 'a template must not contain ? or #; remove the query and the fragment, which templates ignore'
              rule: '!has(self.match) || self.match.all(m, !has(m.template) || !m.template.matches(''[?#]''))'
            - fieldPath: .match
              message: a template must not contain %; write the character itself, because paths are decoded
              rule: '!has(self.match) || self.match.all(m, !has(m.template) || !m.template.contains(''%''))'
            - fieldPath: .match
              message: a template has a segment that starts with a colon; write {id} instead of :id
              rule: '!has(self.match) || self.match.all(m, !has(m.template) || !m.template.contains(''/:''))'
            - fieldPath: .match
              message: a template uses * or braces wrongly; write {name} or * for one whole segment, and ** only as the last segment
              rule: '!has(self.match) || self.match.all(m, !has(m.template) || m.template.matches(''^[^/]*(/([^/*{}]*|[*]|[{][-_A-Za-z0-9]+[}]))*(/[*][*]/*)?$''))'
          status:
            default:
              observedGeneration: -1
            description: The state of a policy. Text fields are for `kubectl get`; programs should read `conditions`.
            nullable: true
            properties:
              conditions:
                description: '`Accepted` and `Enforced`; `Reconciling` or `Stalled` while it is not enforced.'
                items:
                  properties:
                    lastTransitionTime:
                      description: When the status last changed.
                      format: date-time
                      type: string
                    message:
                      description: The affected object, and what to do.
                      maxLength: 1024
                      type: string
                    observedGeneration:
                      description: The generation of the spec that it describes.
                      format: int64
                      type: integer
                    reason:
                      description: Why it has this status, in one word.
                      maxLength: 64
                      type: string
                    status:
                      description: Its status.
                      enum:
                      - 'True'
                      - 'False'
                      - Unknown
                      type: string
                    type:
                      description: The condition's type.
                      maxLength: 64
                      type: string
                  required:
                  - lastTransitionTime
                  - message
                  - reason
                  - status
                  - type
                  type: object
                maxItems: 16
                type: array
                x-kubernetes-list-map-keys:
                - type
                x-kubernetes-list-type: map
              denied:
                description: 'How many requests the policy has denied since the nodes started, rounded down, as text: `0`, `20+`, `5k+`. It decreases when a pod restarts, unlike `deniedRequests`, and is updated at most every 30 s.'
                maxLength: 16
                nullable: true
                type: string
              deniedRequests:
                description: A lower bound of the requests that the policy has denied, rounded down to 1, 2 or 5 times a power of ten. It never decreases, and is updated at most every 30 s.
                format: int64
                minimum: 0.0
                nullable: true
                type: integer
              disabledSince:
                description: When the cluster stopped admitting the policy and disabled it. A day later, the cluster deletes the policy and its counters.
                format: date-time
                nullable: true
                type: string
              enforcedOn:
                description: 'Live members that enforce the policy, and all live members: `3/3`. When a member goes down, the value stays until you edit the policy. The cluster''s status shows the failure.'
                maxLength: 16
                nullable: true
                type: string
              limits:
                description: 'A summary of its limits: `100/1m, 10000/24h`.'
                maxLength: 256
                nullable: true
                type: string
              observedGeneration:
                description: The generation of the spec that this status describes.
                format: int64
                nullable: true
                type: integer
              revision:
                description: The revision of the cluster's policies at which this policy took effect.
                format: int64
                minimum: 0.0
                nullable: true
                type: integer
              warnings:
                description: The warnings in the messages of the conditions, for programs. Absent if there are none, or if the policy is rejected.
                items:
                  description: Something in an accepted object that may not work as intended.
                  properties:
                    message:
                      description: What is affected, and what to do. The wording may change.
                      maxLength: 1024
                      type: string
                    reason:
                      description: |-
                        The kind of warning, in one stable word.

                        `AccountsRetired`: the last edit of the policy has retired accounts, removed `accounts` or `overflowTo`, or lowered `keepPeriods`; or the policy looks like a renamed one with a `Balance`.

                        `CountsNothing`: no policy counts the binding's requests.

                        `DeniesEverything`: the binding reserves more than a limit ever admits.

                        `PartlyHidden`: another override takes precedence for some requests, or for some time.

                        `SlotsNeedReservations`: only reservations take slots of the policy's `Concurrency` limit.

                        `OverridesStopApplying`: the last edit of the policy has made overrides invalid.

                        `DisplacesPolicy`: another extension policy, or its `extProc`, has no effect on a route of the binding.

                        `PlainConnections`: the cluster offers TLS, and the binding's gateway does not use it yet.

                        `Unverified`: the operator cannot read something that could break a route of the binding.

                        `LikelyMistake`: anything else.

                        Later versions may add reasons.
                      maxLength: 64
                      minLength: 1
                      type: string
                  required:
                  - message
                  - reason
                  type: object
                maxItems: 8
                type: array
            type: object
        required:
        - spec
        title: QuotaPolicy
        type: object
    served: true
    storage: true
    subresources:
      status: {}
