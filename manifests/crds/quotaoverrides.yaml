apiVersion: apiextensions.k8s.io/v1
kind: CustomResourceDefinition
metadata:
  name: quotaoverrides.quorate.dev
spec:
  group: quorate.dev
  names:
    categories:
    - quorate
    kind: QuotaOverride
    plural: quotaoverrides
    shortNames:
    - qo
    singular: quotaoverride
  scope: Namespaced
  versions:
  - additionalPrinterColumns:
    - jsonPath: .spec.policyRef.name
      name: Policy
      type: string
    - jsonPath: .status.client
      name: Client
      type: string
    - jsonPath: .status.limits
      name: Limits
      type: string
    - jsonPath: .spec.expiresAt
      name: Expires
      type: string
    - jsonPath: .status.conditions[?(@.type=='Enforced')].status
      name: Enforced
      type: string
    - jsonPath: .status.conditions[?(@.type=='Enforced')].reason
      name: Reason
      type: string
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
        description: Other limits for some clients of a QuotaPolicy, or their exemption from it.
        properties:
          spec:
            description: Other limits for some clients of a policy, or their exemption from it.
            properties:
              exempt:
                description: '`true` exempts these requests from the policy: it neither counts nor denies them.'
                type: boolean
              expiresAt:
                description: The time from which it has no effect, in RFC 3339, such as `2027-01-31T00:00:00Z`. The object stays until it is deleted.
                format: date-time
                maxLength: 64
                nullable: true
                type: string
              limits:
                description: 'The limits that differ from the policy. Give either `limits` or `exempt: true`.'
                items:
                  description: Values that replace those of the policy's limit with the same name. At least one is required.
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
                      description: Hits per window, or slots; 0 denies everything.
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
                      pattern: ^[a-z0-9]([-a-z0-9]*[a-z0-9])?$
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
                      description: 'Not allowed: only an inline override can change a window.'
                      maxLength: 40
                      nullable: true
                      pattern: ^([0-9]+(w|d|h|m|s|ms))+$
                      type: string
                  type: object
                  x-kubernetes-validations:
                  - message: changes nothing; give limit, burst, timeZone, startsOn or soft
                    rule: has(self.limit) || has(self.burst) || has(self.timeZone) || has(self.startsOn) || has(self.soft) || has(self.window) || has(self.blockFor)
                  - fieldPath: .window
                    message: cannot be changed by a QuotaOverride, because open reservations would be settled in the wrong window; change limit instead, or use an inline override in the policy
                    rule: '!has(self.window)'
                  - fieldPath: .burst
                    message: a burst of 0 would admit nothing; give at least 1, or set limit to 0 to deny everything
                    rule: '!has(self.burst) || self.burst > 0 || (has(self.limit) && self.limit == 0)'
                maxItems: 16
                minItems: 1
                type: array
                x-kubernetes-list-map-keys:
                - name
                x-kubernetes-list-type: map
              match:
                description: Conditions that must all hold within the descriptor that matched the policy. At least one must be without `not`.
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
                - message: an entry of cidr is not a valid network; write it like 10.0.0.0/8 or fd00::/8
                  rule: self.all(m, !has(m.cidr) || m.cidr.all(c, isCIDR(c) || isIP(c)))
                - message: template is not valid in an override, because some spellings of other paths would escape the limit; write a separate policy with this template
                  rule: self.all(m, !has(m.template))
                - message: 'has only conditions with not: true; add one that selects the clients'
                  rule: size(self) == 0 || self.exists(m, !has(m.not) || !m.not)
              policyRef:
                description: The policy whose limits it changes, in the same namespace.
                properties:
                  name:
                    description: The policy's name.
                    maxLength: 253
                    minLength: 1
                    pattern: ^[a-z0-9]([-a-z0-9]*[a-z0-9])?(\.[a-z0-9]([-a-z0-9]*[a-z0-9])?)*$
                    type: string
                required:
                - name
                type: object
              priority:
                description: If several overrides match a request, the highest priority wins, even over a more specific override. Defaults to 0, and may be negative.
                format: int32
                maximum: 2147483647.0
                minimum: -2147483648.0
                type: integer
            required:
            - match
            - policyRef
            type: object
            x-kubernetes-validations:
            - fieldPath: .limits
              message: 'is missing; name the limits that differ, or write exempt: true'
              rule: has(self.limits) || (has(self.exempt) && self.exempt)
            - fieldPath: .exempt
              message: cannot be combined with limits; give only one of them
              rule: '!has(self.limits) || !(has(self.exempt) && self.exempt)'
          status:
            default:
              observedGeneration: -1
            description: The state of an override. Text fields are for `kubectl get`; programs should read `conditions`.
            nullable: true
            properties:
              client:
                description: 'A summary of its conditions: `client_id=acme`.'
                maxLength: 128
                nullable: true
                type: string
              conditions:
                description: '`Accepted` and `Enforced`; `Reconciling` or `Stalled` while it should be enforced and is not.'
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
              limits:
                description: 'A summary of its values: `daily=1000000`, or `exempt`.'
                maxLength: 128
                nullable: true
                type: string
              observedGeneration:
                description: The generation of the spec that this status describes.
                format: int64
                nullable: true
                type: integer
              warnings:
                description: The warnings in the messages of the conditions, for programs. Absent if there are none, or if the override is not accepted.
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
        title: QuotaOverride
        type: object
    served: true
    storage: true
    subresources:
      status: {}
