# All that `helm install quorate helm/quorate --namespace quorate-system` installs, rendered by `make generate`.
# kubectl apply --server-side -f manifests/install.yaml
apiVersion: v1
kind: Namespace
metadata:
  name: quorate-system
  labels:
    pod-security.kubernetes.io/enforce: restricted
---
# Source: quorate/templates/serviceaccount.yaml
apiVersion: v1
kind: ServiceAccount
metadata:
  name: quorate-operator
  namespace: "quorate-system"
  labels:
    app.kubernetes.io/name: quorate-operator
    app.kubernetes.io/instance: quorate
    app.kubernetes.io/version: "0.6.0"
---
# Source: quorate/templates/crds.yaml
apiVersion: apiextensions.k8s.io/v1
kind: CustomResourceDefinition
metadata:
  annotations:
    helm.sh/resource-policy: keep
    quorate.dev/version: "0.6.0"
  labels:
    gateway.networking.k8s.io/policy: Direct
  name: quotabindings.quorate.dev
spec:
  group: quorate.dev
  names:
    categories:
    - quorate
    kind: QuotaBinding
    plural: quotabindings
    shortNames:
    - qb
    singular: quotabinding
  scope: Namespaced
  versions:
  - additionalPrinterColumns:
    - jsonPath: .status.routes
      name: Routes
      type: string
    - jsonPath: .spec.domain
      name: Domain
      type: string
    - jsonPath: .spec.clusterRef.name
      name: Cluster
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
        description: Applies the QuotaPolicies of a domain to HTTPRoutes, and says how to identify and charge their clients.
        properties:
          spec:
            description: Which requests of a gateway are counted in a domain, and where their keys and costs come from.
            properties:
              allowUnmetered:
                description: Only with a cost from `ModelUsage`. `true` admits requests whose tokens cannot be counted, such as WebSocket sessions and batches. Each costs its `reserve`, or an estimate if its answer is streamed. By default they are refused.
                type: boolean
              askForUsage:
                description: Only with a cost from `ModelUsage`. By default the node adds `stream_options.include_usage` to streamed completions, so that they report their tokens. `false` is for backends that refuse this field.
                nullable: true
                type: boolean
              clusterRef:
                description: The cluster that decides the requests. A cluster in another namespace must admit the binding's namespace. Required on Kubernetes, and ignored in files.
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
              costs:
                description: What a request costs besides its hit. Costs that come from the response are reserved when the request arrives, and settled when the response ends.
                items:
                  description: 'A cost of each request: an amount that is read from its response, or a constant one.'
                  properties:
                    atLeast:
                      description: 'For `ModelUsage`: the least that a call costs if it ends without its final usage. Defaults to `reserve`.'
                      format: int64
                      maximum: 1000000000000000.0
                      minimum: 0.0
                      nullable: true
                      type: integer
                    from:
                      description: 'The source of the real cost: `ModelUsage` reads the tokens of a language model, `ResponseJson` a JSON body or the last event that has the pointer, and `ResponseHeader` a header of the response. A `Constant` is charged with the hit.'
                      enum:
                      - ResponseJson
                      - ResponseHeader
                      - ModelUsage
                      - Constant
                      type: string
                    name:
                      description: 'For `ModelUsage` the tokens to count: `total` (the default), `input`, `output` or `cached`. For `ResponseJson` a JSON pointer such as `/usage/total_tokens`, and for `ResponseHeader` the header''s name.'
                      maxLength: 256
                      minLength: 1
                      nullable: true
                      type: string
                    reserve:
                      description: The amount that is reserved for each request, at least 1. It is charged if the real cost cannot be read. Every cost but a `Constant` needs it.
                      format: int64
                      maximum: 1000000000000000.0
                      minimum: 1.0
                      nullable: true
                      type: integer
                    unit:
                      description: The `unit` of the limits that count this cost, such as `tokens`. Unique within the binding.
                      maxLength: 63
                      minLength: 1
                      pattern: ^[-._A-Za-z0-9]+$
                      type: string
                    value:
                      description: The amount of a `Constant`, at least 1.
                      format: int64
                      maximum: 1000000000000000.0
                      minimum: 1.0
                      nullable: true
                      type: integer
                    weights:
                      description: 'For `ModelUsage`, in place of `name`: what a token of each model costs in this unit. A row applies if its `model` is the longest prefix of the model name in the response. One row must have no `model`. A weight is 0, or at least 0.000001.'
                      items:
                        description: What one token of some models costs. Each weight is rounded to a millionth of the unit.
                        properties:
                          cacheWrite:
                            description: The cost of an input token that was written to a cache. Defaults to `input`.
                            maximum: 1000000000.0
                            minimum: 0.0
                            type: number
                            x-kubernetes-validations:
                            - message: is less than a millionth; count in a smaller unit
                              rule: self <= 0.0 || self >= 0.000001
                          cached:
                            description: The cost of an input token that was read from a cache. Defaults to `input`.
                            maximum: 1000000000.0
                            minimum: 0.0
                            type: number
                            x-kubernetes-validations:
                            - message: is less than a millionth; count in a smaller unit
                              rule: self <= 0.0 || self >= 0.000001
                          input:
                            description: The cost of an input token.
                            maximum: 1000000000.0
                            minimum: 0.0
                            type: number
                            x-kubernetes-validations:
                            - message: is less than a millionth; count in a smaller unit
                              rule: self <= 0.0 || self >= 0.000001
                          model:
                            description: A prefix of the model name in the response, of at most 128 bytes. Without it, the row is for all other models.
                            maxLength: 128
                            minLength: 1
                            nullable: true
                            type: string
                            x-kubernetes-validations:
                            - message: has more than 128 bytes; give at most 128
                              rule: bytes(self).size() <= 128
                          output:
                            description: The cost of an output token, including those for reasoning.
                            maximum: 1000000000.0
                            minimum: 0.0
                            type: number
                            x-kubernetes-validations:
                            - message: is less than a millionth; count in a smaller unit
                              rule: self <= 0.0 || self >= 0.000001
                        required:
                        - input
                        - output
                        type: object
                      maxItems: 64
                      nullable: true
                      type: array
                  required:
                  - from
                  - unit
                  type: object
                  x-kubernetes-validations:
                  - fieldPath: .reserve
                    message: 'is missing; give the amount to reserve for each request, as in reserve: 4000'
                    rule: has(self.reserve) || self.from == 'Constant'
                  - fieldPath: .reserve
                    message: is not valid for Constant, which is charged its value; leave it out
                    rule: '!has(self.reserve) || self.from != ''Constant'''
                  - fieldPath: .name
                    message: is missing; give the JSON pointer, or the name of the header
                    rule: has(self.name) || !self.from.startsWith('Response')
                  - fieldPath: .name
                    message: is not valid for Constant, which is charged its value; leave it out
                    rule: '!has(self.name) || self.from != ''Constant'''
                  - fieldPath: .name
                    message: name has more than 256 bytes
                    rule: '!has(self.name) || bytes(self.name).size() <= 256'
                  - fieldPath: .name
                    message: is not a JSON pointer; write it like /usage/total_tokens
                    rule: '!has(self.name) || self.from != ''ResponseJson'' || self.name.matches(''^/([^~]|~[01])*$'')'
                  - fieldPath: .name
                    message: is not a valid header name; write it like X-Tokens-Used
                    rule: '!has(self.name) || self.from != ''ResponseHeader'' || self.name.matches("^[-!#$%&''*+.^_`|~0-9A-Za-z]+$")'
                  - fieldPath: .name
                    message: is not a kind of tokens; write total, input, output or cached
                    rule: '!has(self.name) || self.from != ''ModelUsage'' || self.name in [''total'', ''input'', ''output'', ''cached'']'
                  - fieldPath: .name
                    message: is not valid next to weights, which count all kinds of tokens; leave one out
                    rule: '!has(self.name) || !has(self.weights)'
                  - fieldPath: .value
                    message: 'is missing; give the amount of the Constant, as in value: 5'
                    rule: has(self.value) || self.from != 'Constant'
                  - fieldPath: .value
                    message: is only valid for Constant; leave it out
                    rule: '!has(self.value) || self.from == ''Constant'''
                  - fieldPath: .atLeast
                    message: is only valid for ModelUsage; leave it out
                    rule: '!has(self.atLeast) || self.from == ''ModelUsage'''
                  - fieldPath: .weights
                    message: is only valid for ModelUsage; leave it out
                    rule: '!has(self.weights) || self.from == ''ModelUsage'''
                  - fieldPath: .weights
                    message: needs exactly one row without model, which applies to all other models
                    rule: '!has(self.weights) || self.weights.filter(row, !has(row.model)).size() == 1'
                  - fieldPath: .weights
                    message: has a duplicate model; name each once
                    rule: '!has(self.weights) || self.weights.all(a, !has(a.model) || self.weights.exists_one(b, has(b.model) && b.model == a.model))'
                maxItems: 8
                type: array
                x-kubernetes-list-map-keys:
                - unit
                x-kubernetes-list-type: map
              domain:
                default: default
                description: The domain whose policies count the requests. At most 128 bytes.
                maxLength: 128
                minLength: 1
                type: string
                x-kubernetes-validations:
                - message: has more than 128 bytes; give at most 128
                  rule: bytes(self).size() <= 128
              failOpen:
                description: '`true` makes the gateway admit requests when it can reach no node. For requests that a node cannot decide in time, see the policies'' `onUnavailable`. Ignored in files.'
                type: boolean
              keys:
                description: The entries of the descriptor that each request makes.
                items:
                  description: An entry of the descriptor, and where its value comes from.
                  properties:
                    from:
                      description: 'The source of the value: a `Claim` of the JWT that the gateway has verified, a request `Header`, the `HeaderDigest` of a secret header, the client''s `Address`, the `Path` without the query, the `Method`, the `Host` in lower case and without the port, the `Route` as `namespace/name`, or a `Constant`. A missing claim or header is an empty value.'
                      enum:
                      - Claim
                      - Header
                      - Address
                      - Path
                      - Method
                      - Host
                      - Route
                      - Constant
                      - HeaderDigest
                      type: string
                    key:
                      description: The key, as policies name it in `countBy` and `match`. Unique within the binding.
                      maxLength: 256
                      minLength: 1
                      type: string
                    name:
                      description: The name of the claim or header. For a nested claim it can be a JSON pointer, such as `/kubernetes.io/namespace`.
                      maxLength: 256
                      minLength: 1
                      nullable: true
                      type: string
                    names:
                      description: 'For a `HeaderDigest`, instead of `name`: the headers that may carry the secret, such as `[Authorization, X-Api-Key]`. A request with different secrets in them is refused.'
                      items:
                        maxLength: 256
                        minLength: 1
                        pattern: ^[-!#$%&'*+.^_`|~0-9A-Za-z]+$
                        type: string
                      maxItems: 8
                      minItems: 1
                      nullable: true
                      type: array
                    value:
                      description: The value of a `Constant`.
                      maxLength: 256
                      minLength: 1
                      nullable: true
                      type: string
                  required:
                  - from
                  - key
                  type: object
                  x-kubernetes-validations:
                  - fieldPath: .key
                    message: key has more than 256 bytes
                    rule: bytes(self.key).size() <= 256
                  - fieldPath: .name
                    message: is missing; name the claim or header
                    rule: has(self.name) || has(self.names) || (self.from != 'Claim' && self.from != 'Header' && self.from != 'HeaderDigest')
                  - fieldPath: .name
                    message: is only valid for Claim and Header, and for HeaderDigest; leave it out
                    rule: '!has(self.name) || self.from == ''Claim'' || self.from == ''Header'' || self.from == ''HeaderDigest'''
                  - fieldPath: .name
                    message: name has more than 256 bytes
                    rule: '!has(self.name) || bytes(self.name).size() <= 256'
                  - fieldPath: .name
                    message: is not a valid header name; write it like X-Client-Id
                    rule: '!has(self.name) || !self.from.startsWith(''Header'') || self.name.matches("^[-!#$%&''*+.^_`|~0-9A-Za-z]+$")'
                  - fieldPath: .names
                    message: is only valid for HeaderDigest, instead of name; leave it out
                    rule: '!has(self.names) || (self.from == ''HeaderDigest'' && !has(self.name))'
                  - fieldPath: .value
                    message: is missing; give the value of the Constant
                    rule: has(self.value) || self.from != 'Constant'
                  - fieldPath: .value
                    message: is only valid for Constant; leave it out
                    rule: '!has(self.value) || self.from == ''Constant'''
                  - fieldPath: .value
                    message: value has more than 256 bytes
                    rule: '!has(self.value) || bytes(self.value).size() <= 256'
                maxItems: 16
                minItems: 1
                type: array
                x-kubernetes-list-map-keys:
                - key
                x-kubernetes-list-type: map
              targetRefs:
                description: 'The routes whose requests are counted: whole `HTTPRoute`s of this namespace. A route can have only one binding. Without routes, a gateway must name the binding itself.'
                items:
                  description: A route in the binding's namespace.
                  properties:
                    group:
                      default: gateway.networking.k8s.io
                      description: The route's API group.
                      enum:
                      - gateway.networking.k8s.io
                      maxLength: 253
                      type: string
                    kind:
                      default: HTTPRoute
                      description: The route's kind.
                      enum:
                      - HTTPRoute
                      maxLength: 63
                      type: string
                    name:
                      description: The route's name.
                      maxLength: 253
                      minLength: 1
                      pattern: ^[a-z0-9]([-a-z0-9]*[a-z0-9])?(\.[a-z0-9]([-a-z0-9]*[a-z0-9])?)*$
                      type: string
                    namespace:
                      description: 'Not allowed: a binding targets routes of its own namespace.'
                      maxLength: 63
                      nullable: true
                      type: string
                    sectionName:
                      description: 'Not allowed: a binding targets whole routes.'
                      maxLength: 253
                      nullable: true
                      type: string
                  required:
                  - name
                  type: object
                  x-kubernetes-validations:
                  - fieldPath: .namespace
                    message: 'is not supported: a binding targets routes of its own namespace; leave it out, and put the binding next to the route'
                    rule: '!has(self.__namespace__)'
                  - fieldPath: .sectionName
                    message: 'is not supported: a binding targets whole routes; leave it out, and match on a key from Path or Method in the policy'
                    rule: '!has(self.sectionName)'
                maxItems: 16
                type: array
                x-kubernetes-list-map-keys:
                - name
                x-kubernetes-list-type: map
              timeout:
                default: 3s
                description: How long a node may take to decide a request, from 10ms to 10s. The default outlasts a leader election.
                maxLength: 40
                pattern: ^([0-9]+(w|d|h|m|s|ms))+$
                type: string
                x-kubernetes-validations:
                - message: is out of bounds; give 10ms to 10s
                  rule: 'self.matches(''^[0-9]+w$'') ? int(self.replace(''w'', '''')) >= 1 && int(self.replace(''w'', '''')) <= 0 : self.matches(''^[0-9]+d$'') ? int(self.replace(''d'', '''')) >= 1 && int(self.replace(''d'', '''')) <= 0 : self.matches(''[dw]'') ? false : duration(self) >= duration(''10ms'') && duration(self) <= duration(''10s'')'
            required:
            - keys
            type: object
            x-kubernetes-validations:
            - fieldPath: .clusterRef
              message: 'is missing; write clusterRef: {name: …}'
              rule: has(self.clusterRef)
            - fieldPath: .askForUsage
              message: is only valid with a cost from ModelUsage; leave it out
              rule: '!has(self.askForUsage) || self.askForUsage || (has(self.costs) && self.costs.exists(cost, cost.from == ''ModelUsage''))'
            - fieldPath: .allowUnmetered
              message: is only valid with a cost from ModelUsage; leave it out
              rule: '!has(self.allowUnmetered) || !self.allowUnmetered || (has(self.costs) && self.costs.exists(cost, cost.from == ''ModelUsage''))'
          status:
            default:
              observedGeneration: -1
            description: The state of a binding. Text fields are for `kubectl get`; programs should read `conditions` or `ancestors`.
            nullable: true
            properties:
              ancestors:
                default: []
                description: The state of the binding for each ancestor of its routes, as Gateway API defines it for policies.
                items:
                  description: The state of a binding for one ancestor.
                  properties:
                    ancestorRef:
                      description: The Gateway to which this entry applies, or the route if it has no Gateway.
                      properties:
                        group:
                          description: 'The API group of the kind: `gateway.networking.k8s.io`.'
                          maxLength: 253
                          type: string
                        kind:
                          description: The ancestor's kind, such as `Gateway`.
                          maxLength: 63
                          minLength: 1
                          type: string
                        name:
                          description: The ancestor's name.
                          maxLength: 253
                          minLength: 1
                          type: string
                        namespace:
                          description: The ancestor's namespace. Defaults to the binding's namespace.
                          maxLength: 63
                          minLength: 1
                          nullable: true
                          type: string
                        sectionName:
                          description: The Gateway's listener, if the route names one.
                          maxLength: 253
                          minLength: 1
                          nullable: true
                          type: string
                      required:
                      - group
                      - kind
                      - name
                      type: object
                    conditions:
                      description: '`Accepted` and `Enforced` for this ancestor.'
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
                    controllerName:
                      description: 'The controller that wrote this entry: `quorate.dev/operator`.'
                      maxLength: 253
                      minLength: 1
                      type: string
                  required:
                  - ancestorRef
                  - controllerName
                  type: object
                maxItems: 16
                type: array
              conditions:
                description: '`Accepted`, `Enforced` and `Verified`, which are true only if they are true for all routes; `Reconciling` or `Stalled` while the binding is not enforced.'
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
              observedGeneration:
                description: The generation of the spec that this status describes.
                format: int64
                nullable: true
                type: integer
              routes:
                description: 'The names of the routes in `spec.targetRefs`: `api, web`.'
                maxLength: 256
                nullable: true
                type: string
              warnings:
                description: The warnings in the messages of the conditions, for programs. Absent if there are none, or if the cluster has not accepted the binding.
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
        title: QuotaBinding
        type: object
    served: true
    storage: true
    subresources:
      status: {}
---
# Source: quorate/templates/crds.yaml
apiVersion: apiextensions.k8s.io/v1
kind: CustomResourceDefinition
metadata:
  annotations:
    helm.sh/resource-policy: keep
    quorate.dev/version: "0.6.0"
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
---
# Source: quorate/templates/crds.yaml
apiVersion: apiextensions.k8s.io/v1
kind: CustomResourceDefinition
metadata:
  annotations:
    helm.sh/resource-policy: keep
    quorate.dev/version: "0.6.0"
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
---
# Source: quorate/templates/crds.yaml
apiVersion: apiextensions.k8s.io/v1
kind: CustomResourceDefinition
metadata:
  annotations:
    helm.sh/resource-policy: keep
    quorate.dev/version: "0.6.0"
  name: ratelimitclusters.quorate.dev
spec:
  group: quorate.dev
  names:
    categories:
    - quorate
    kind: RateLimitCluster
    plural: ratelimitclusters
    shortNames:
    - rlc
    singular: ratelimitcluster
  scope: Namespaced
  versions:
  - additionalPrinterColumns:
    - jsonPath: .status.ready
      name: Ready
      type: string
    - jsonPath: .status.leader
      name: Leader
      type: string
    - jsonPath: .status.version.running
      name: Version
      type: string
    - jsonPath: .status.policies.enforced
      name: Policies
      type: string
    - jsonPath: .status.conditions[?(@.type=='Degraded')].reason
      name: Health
      type: string
    - jsonPath: .status.operation.kind
      name: Operation
      type: string
    - jsonPath: .status.policies.retainedCount
      name: Retained
      type: integer
    - jsonPath: .metadata.creationTimestamp
      name: Age
      type: date
    - jsonPath: .status.term
      name: Term
      priority: 1
      type: integer
    - jsonPath: .status.nextSteps[0]
      name: Next
      priority: 1
      type: string
    name: v1alpha1
    schema:
      openAPIV3Schema:
        description: A cluster of limiter nodes that hold quotas together.
        properties:
          spec:
            description: A cluster of limiter nodes.
            properties:
              allowedNamespaces:
                description: Namespaces whose policies may use this cluster, in addition to its own; `*` means every namespace.
                items:
                  maxLength: 63
                  minLength: 1
                  pattern: ^([a-z0-9]([-a-z0-9]*[a-z0-9])?|\*)$
                  type: string
                maxItems: 64
                type: array
                x-kubernetes-list-type: set
              authorize:
                description: 'What `/v1/authorize` counts requests by. Absent: `client_id`, from the header `X-Client-Id`.'
                nullable: true
                properties:
                  descriptors:
                    description: 'The entries by which a request is counted. Each has either `header` or `uri: true`.'
                    items:
                      properties:
                        fromRight:
                          description: 'Takes one entry of a list such as `X-Forwarded-For`: 1 is the last. Absent: the whole header.'
                          format: int32
                          maximum: 16.0
                          minimum: 1.0
                          nullable: true
                          type: integer
                        header:
                          description: The header that contains the value.
                          maxLength: 256
                          minLength: 1
                          nullable: true
                          pattern: ^[A-Za-z0-9_.-]+$
                          type: string
                        key:
                          description: The key that policies match and count by.
                          maxLength: 256
                          minLength: 1
                          pattern: ^[A-Za-z0-9_.:/@-]+$
                          type: string
                        uri:
                          description: Whether the value is the URI of the original request.
                          nullable: true
                          type: boolean
                      required:
                      - key
                      type: object
                      x-kubernetes-validations:
                      - message: 'give either header or uri: true'
                        rule: has(self.header) != (has(self.uri) && self.uri)
                      - message: fromRight needs a header
                        rule: '!has(self.fromRight) || has(self.header)'
                    maxItems: 16
                    minItems: 1
                    type: array
                    x-kubernetes-list-map-keys:
                    - key
                    x-kubernetes-list-type: map
                required:
                - descriptors
                type: object
              backup:
                description: 'Scheduled backups, to either `s3` or `claimName`. Absent: there are none.'
                nullable: true
                properties:
                  claimName:
                    description: An existing claim in the cluster's namespace. The backups are in a directory with the name of the cluster.
                    maxLength: 253
                    minLength: 1
                    nullable: true
                    type: string
                  keep:
                    default: 7
                    description: How many backups are kept. Older ones are deleted after a successful backup.
                    format: uint32
                    maximum: 10000.0
                    minimum: 1.0
                    type: integer
                  podAnnotations:
                    additionalProperties:
                      maxLength: 4096
                      type: string
                    description: Annotations of the pods of backups and restores. They add to those of `spec.podTemplate`, or replace their values.
                    maxProperties: 32
                    type: object
                    x-kubernetes-validations:
                    - message: a key is not valid; use up to 63 letters, digits, '-', '_' and '.', after an optional DNS name and '/'
                      rule: self.all(key, key.matches('(?i)^([a-z0-9][-a-z0-9.]*/)?[A-Za-z0-9]([-A-Za-z0-9_.]{0,61}[A-Za-z0-9])?$'))
                    - message: the prefix quorate.dev/, and app.kubernetes.io/name, instance, component and managed-by are reserved for the operator; use another key
                      rule: self.all(key, !key.startsWith('quorate.dev/')) && !('app.kubernetes.io/name' in self || 'app.kubernetes.io/instance' in self || 'app.kubernetes.io/component' in self || 'app.kubernetes.io/managed-by' in self)
                  podLabels:
                    additionalProperties:
                      maxLength: 63
                      pattern: ^([A-Za-z0-9]([-A-Za-z0-9_.]*[A-Za-z0-9])?)?$
                      type: string
                    description: Labels of the pods of backups and restores. They add to those of `spec.podTemplate`, or replace their values.
                    maxProperties: 32
                    type: object
                    x-kubernetes-validations:
                    - message: a key is not valid; use up to 63 letters, digits, '-', '_' and '.', after an optional DNS name and '/'
                      rule: self.all(key, key.matches('^([a-z0-9][-a-z0-9.]*/)?[A-Za-z0-9]([-A-Za-z0-9_.]{0,61}[A-Za-z0-9])?$'))
                    - message: the prefix quorate.dev/, and app.kubernetes.io/name, instance, component and managed-by are reserved for the operator; use another key
                      rule: self.all(key, !key.startsWith('quorate.dev/')) && !('app.kubernetes.io/name' in self || 'app.kubernetes.io/instance' in self || 'app.kubernetes.io/component' in self || 'app.kubernetes.io/managed-by' in self)
                  resources:
                    description: 'The resources of the pods of backups and restores. Absent: requests of 10m and 64Mi, limits of 1 CPU and 512Mi.'
                    nullable: true
                    properties:
                      limits:
                        description: The most that a pod may use. The kernel kills a process that exceeds the memory limit.
                        maxProperties: 8
                        properties:
                          cpu:
                            description: CPU, in cores. A quantity, such as `2`, `0.5` or `500m`.
                            maxItems: 0
                            maxLength: 24
                            maxProperties: 0
                            minItems: 1
                            minProperties: 1
                            minimum: 0.0
                            not:
                              enum:
                              - true
                              - false
                            pattern: ^\+?([0-9]+(\.[0-9]*)?|\.[0-9]+)([KMGTPE]i|[numkMGTPE]|[eE][-+]?[0-9]{1,2})?$
                            x-kubernetes-preserve-unknown-fields: true
                          ephemeral-storage:
                            description: Local disk space, in bytes. A quantity, such as `512Mi` or `1.5Gi`.
                            maxLength: 24
                            minimum: 0.0
                            nullable: true
                            pattern: ^\+?([0-9]+(\.[0-9]*)?|\.[0-9]+)([KMGTPE]i|[numkMGTPE]|[eE][-+]?[0-9]{1,2})?$
                            x-kubernetes-int-or-string: true
                          memory:
                            description: Memory, in bytes. A quantity, such as `512Mi` or `1.5Gi`.
                            maxLength: 24
                            minimum: 0.0
                            nullable: true
                            pattern: ^\+?([0-9]+(\.[0-9]*)?|\.[0-9]+)([KMGTPE]i|[numkMGTPE]|[eE][-+]?[0-9]{1,2})?$
                            x-kubernetes-int-or-string: true
                        type: object
                        x-kubernetes-preserve-unknown-fields: true
                      requests:
                        description: What the scheduler reserves. A request must not exceed its limit.
                        maxProperties: 8
                        properties:
                          cpu:
                            description: CPU, in cores. A quantity, such as `2`, `0.5` or `500m`.
                            maxItems: 0
                            maxLength: 24
                            maxProperties: 0
                            minItems: 1
                            minProperties: 1
                            minimum: 0.0
                            not:
                              enum:
                              - true
                              - false
                            pattern: ^\+?([0-9]+(\.[0-9]*)?|\.[0-9]+)([KMGTPE]i|[numkMGTPE]|[eE][-+]?[0-9]{1,2})?$
                            x-kubernetes-preserve-unknown-fields: true
                          ephemeral-storage:
                            description: Local disk space, in bytes. A quantity, such as `512Mi` or `1.5Gi`.
                            maxLength: 24
                            minimum: 0.0
                            nullable: true
                            pattern: ^\+?([0-9]+(\.[0-9]*)?|\.[0-9]+)([KMGTPE]i|[numkMGTPE]|[eE][-+]?[0-9]{1,2})?$
                            x-kubernetes-int-or-string: true
                          memory:
                            description: Memory, in bytes. A quantity, such as `512Mi` or `1.5Gi`.
                            maxLength: 24
                            minimum: 0.0
                            nullable: true
                            pattern: ^\+?([0-9]+(\.[0-9]*)?|\.[0-9]+)([KMGTPE]i|[numkMGTPE]|[eE][-+]?[0-9]{1,2})?$
                            x-kubernetes-int-or-string: true
                        type: object
                        x-kubernetes-preserve-unknown-fields: true
                    type: object
                    x-kubernetes-validations:
                    - message: a request must not exceed its limit; lower the request, or raise the limit
                      rule: '!has(self.requests) || !has(self.limits) || !has(self.requests.memory) || !has(self.limits.memory) || (self.requests.memory == string(self.requests.memory) ? quantity(self.requests.memory) : quantity(''0'').add(int(self.requests.memory))).compareTo((self.limits.memory == string(self.limits.memory) ? quantity(self.limits.memory) : quantity(''0'').add(int(self.limits.memory)))) <= 0'
                  s3:
                    description: A bucket in S3 or in a compatible storage.
                    nullable: true
                    properties:
                      bucket:
                        description: The name of an existing bucket.
                        maxLength: 63
                        minLength: 3
                        pattern: ^[a-z0-9][a-z0-9.-]*$
                        type: string
                      caSecretName:
                        description: 'A Secret whose `ca.crt` verifies the endpoint. Absent: the public CAs in the image.'
                        maxLength: 253
                        minLength: 1
                        nullable: true
                        type: string
                      credentialsSecretName:
                        description: 'A Secret with `AWS_ACCESS_KEY_ID` and `AWS_SECRET_ACCESS_KEY`. Absent: IRSA, EKS Pod Identity, or what `env` names.'
                        maxLength: 253
                        minLength: 1
                        nullable: true
                        type: string
                      endpoint:
                        description: The URL of a storage other than Amazon S3.
                        maxLength: 256
                        nullable: true
                        pattern: ^https?://[^ $@]+$
                        type: string
                      env:
                        additionalProperties:
                          maxLength: 2048
                          type: string
                        description: 'More environment variables: only `AWS_*`, `HTTPS_PROXY` and `NO_PROXY`. For the keys, the endpoint and the region, use their own fields.'
                        maxProperties: 16
                        type: object
                        x-kubernetes-validations:
                        - message: a name is not valid; use AWS_*, HTTPS_PROXY or NO_PROXY
                          rule: self.all(key, key.matches('^(AWS_[A-Z0-9_]{1,60}|HTTPS_PROXY|NO_PROXY)$'))
                        - message: keys, endpoint and region have their own fields; use credentialsSecretName, endpoint and region
                          rule: self.all(key, !key.matches('^AWS_(ACCESS_KEY_ID|SECRET_ACCESS_KEY|ENDPOINT_URL|REGION)$'))
                      prefix:
                        description: 'The directory in the bucket. No other cluster may use it. Absent: `NAMESPACE/NAME`.'
                        maxLength: 256
                        minLength: 1
                        nullable: true
                        pattern: ^[A-Za-z0-9._=-]+(/[A-Za-z0-9._=-]+)*/?$
                        type: string
                      region:
                        description: 'The region of the bucket. Absent: `us-east-1`.'
                        maxLength: 63
                        nullable: true
                        pattern: ^[A-Za-z0-9_-]+$
                        type: string
                    required:
                    - bucket
                    type: object
                  schedule:
                    description: 'When to make a backup: the schedule of a `CronJob`, such as `0 * * * *`. The fields are minute (0-59), hour (0-23), day (1-31), month (1-12) and weekday (0-6, Sunday is 0). `@hourly`, `@daily`, `@weekly`, `@monthly` and `@yearly` work too.'
                    maxLength: 128
                    minLength: 1
                    pattern: ^(@[a-z]+( [0-9hms]+)?|[^ =]+( +[^ =]+){4})$
                    type: string
                    x-kubernetes-validations:
                    - message: is not a valid schedule; give minute (0-59), hour (0-23), day (1-31), month (1-12) and weekday (0-6, Sunday is 0), or @hourly, @daily, @weekly, @monthly or @yearly
                      rule: self.matches('^(@(yearly|annually|monthly|weekly|daily|midnight|hourly|every ([0-9]+(h|m|s|ms))+)|([*?]|(0*[1-5]?[0-9])(-(0*[1-5]?[0-9]))?)(/0*[1-9][0-9]*)?(,([*?]|(0*[1-5]?[0-9])(-(0*[1-5]?[0-9]))?)(/0*[1-9][0-9]*)?)* +([*?]|(0*(1?[0-9]|2[0-3]))(-(0*(1?[0-9]|2[0-3])))?)(/0*[1-9][0-9]*)?(,([*?]|(0*(1?[0-9]|2[0-3]))(-(0*(1?[0-9]|2[0-3])))?)(/0*[1-9][0-9]*)?)* +([*?]|(0*([1-9]|[12][0-9]|3[01]))(-(0*([1-9]|[12][0-9]|3[01])))?)(/0*[1-9][0-9]*)?(,([*?]|(0*([1-9]|[12][0-9]|3[01]))(-(0*([1-9]|[12][0-9]|3[01])))?)(/0*[1-9][0-9]*)?)* +([*?]|(0*([1-9]|1[0-2])|(?i:jan|feb|mar|apr|may|jun|jul|aug|sep|oct|nov|dec))(-(0*([1-9]|1[0-2])|(?i:jan|feb|mar|apr|may|jun|jul|aug|sep|oct|nov|dec)))?)(/0*[1-9][0-9]*)?(,([*?]|(0*([1-9]|1[0-2])|(?i:jan|feb|mar|apr|may|jun|jul|aug|sep|oct|nov|dec))(-(0*([1-9]|1[0-2])|(?i:jan|feb|mar|apr|may|jun|jul|aug|sep|oct|nov|dec)))?)(/0*[1-9][0-9]*)?)* +([*?]|(0*[0-6]|(?i:sun|mon|tue|wed|thu|fri|sat))(-(0*[0-6]|(?i:sun|mon|tue|wed|thu|fri|sat)))?)(/0*[1-9][0-9]*)?(,([*?]|(0*[0-6]|(?i:sun|mon|tue|wed|thu|fri|sat))(-(0*[0-6]|(?i:sun|mon|tue|wed|thu|fri|sat)))?)(/0*[1-9][0-9]*)?)*)$')
                  suspend:
                    description: '`true` pauses the schedule. A running backup continues.'
                    nullable: true
                    type: boolean
                  timeZone:
                    description: 'The IANA time zone of `schedule`, such as `Europe/Berlin`. Absent: UTC.'
                    maxLength: 64
                    nullable: true
                    pattern: ^[A-Za-z][-+/_A-Za-z0-9]*$
                    type: string
                    x-kubernetes-validations:
                    - message: is not a known time zone; give an IANA name such as Europe/Berlin or UTC
                      rule: self != 'Local' && timestamp('2000-01-01T00:00:00Z').getHours(self) >= 0
                required:
                - schedule
                type: object
                x-kubernetes-validations:
                - message: give either s3 or claimName
                  rule: has(self.s3) != has(self.claimName)
              clientThreads:
                description: 'The number of threads that serve clients in each pod. Absent: the CPU limit minus one, and at most 4 without a limit.'
                format: uint32
                maximum: 1024.0
                minimum: 1.0
                nullable: true
                type: integer
              clients:
                description: 'TLS and authentication for clients. Give `tlsSecretName`, `tokensSecretName` or both. Absent: neither is used.'
                nullable: true
                properties:
                  tlsSecretName:
                    description: A Secret with `tls.crt` and `tls.key` for the clients' ports. Add `ca.crt` to accept client certificates.
                    maxLength: 253
                    minLength: 1
                    nullable: true
                    type: string
                  tokensSecretName:
                    description: A Secret whose `tokens` has a line for each client, as `ratelimiter token` prints it.
                    maxLength: 253
                    minLength: 1
                    nullable: true
                    type: string
                type: object
                x-kubernetes-validations:
                - message: give tlsSecretName, tokensSecretName or both
                  rule: has(self.tlsSecretName) || has(self.tokensSecretName)
              connectionsMax:
                description: 'The maximum number of connections to the data port of each pod. Absent: 20000.'
                format: uint32
                maximum: 1000000.0
                minimum: 1.0
                nullable: true
                type: integer
              countersMax:
                description: 'The maximum number of counters in the cluster. A change restarts no pod, and lowering it evicts no counter. Absent: as many as fit into the memory limit, up to 4000000. If a maximum was set explicitly before, the cluster keeps it.'
                format: uint32
                maximum: 1000000000.0
                minimum: 1000.0
                nullable: true
                type: integer
              defaultLimit:
                default: 10/60s
                description: 'The limit for requests that no policy matches: `HITS/WINDOW` for each `client_id`, or `none`. Give 0 to 1000000000000000 hits, and a window from 1ms to 8784h (366 days). The field is read only when the cluster is created, and cannot change. Use a `QuotaPolicy` afterwards.'
                maxLength: 45
                pattern: ^(none|[0-9]{1,16}/([0-9]+[dw]|([0-9]+(h|m|s|ms))+))$
                type: string
                x-kubernetes-validations:
                - message: is out of bounds; give 0 to 1000000000000000 hits
                  rule: self == 'none' || int(self.split('/')[0]) <= 1000000000000000
                - message: is out of bounds; give a window from 1ms to 8784h (366 days)
                  rule: 'self == ''none'' || (self.split(''/'')[1].matches(''^[0-9]+w$'') ? int(self.split(''/'')[1].replace(''w'', '''')) >= 1 && int(self.split(''/'')[1].replace(''w'', '''')) <= 52 : self.split(''/'')[1].matches(''^[0-9]+d$'') ? int(self.split(''/'')[1].replace(''d'', '''')) >= 1 && int(self.split(''/'')[1].replace(''d'', '''')) <= 366 : self.split(''/'')[1].matches(''[dw]'') ? true : duration(self.split(''/'')[1]) >= duration(''1ms'') && duration(self.split(''/'')[1]) <= duration(''8784h''))'
                - message: is used only when the cluster is created, so it cannot change; use a QuotaPolicy instead
                  rule: self == oldSelf
              diskReserve:
                description: 'Disk space that stays free on each volume, at most half of `storage.size`. A node with less does not lead. Absent: 64Mi. A quantity, such as `512Mi` or `1.5Gi`.'
                maxLength: 24
                minimum: 0.0
                nullable: true
                pattern: ^\+?([0-9]+(\.[0-9]*)?|\.[0-9]+)([KMGTPE]i|[numkMGTPE]|[eE][-+]?[0-9]{1,2})?$
                x-kubernetes-int-or-string: true
              drainDelay:
                description: 'How long a pod that stops or leaves keeps serving, from 0s to 5m. In that time, the Service and connected clients move to other pods. Requests can fail if it is too short. Absent: 10s.'
                maxLength: 40
                nullable: true
                pattern: ^([0-9]+(w|d|h|m|s|ms))+$
                type: string
                x-kubernetes-validations:
                - message: is out of bounds; give 0s to 5m
                  rule: 'self.matches(''^[0-9]+w$'') ? int(self.replace(''w'', '''')) >= 0 && int(self.replace(''w'', '''')) <= 0 : self.matches(''^[0-9]+d$'') ? int(self.replace(''d'', '''')) >= 0 && int(self.replace(''d'', '''')) <= 0 : self.matches(''[dw]'') ? false : duration(self) >= duration(''0s'') && duration(self) <= duration(''5m'')'
              env:
                description: More environment variables of the limiter, as in a pod. Settings that have a field, or on which the operator depends, are refused.
                items:
                  properties:
                    name:
                      description: The name of the variable.
                      maxLength: 128
                      pattern: ^[A-Za-z_][A-Za-z0-9_.-]*$
                      type: string
                      x-kubernetes-validations:
                      - message: this setting has a field of its own; set the field that docs/reference/settings.md names
                        rule: '!(self in [''ADMIN_TLS_DIR'', ''AUTHORIZE_DESCRIPTORS'', ''CLIENT_THREADS'', ''CONNECTIONS_MAX'', ''COUNTERS_MAX'', ''DEFAULT_LIMIT'', ''DISK_RESERVE'', ''DRAIN_DELAY'', ''GOSSIP_KEYS_FILE'', ''LOG'', ''LOG_FORMAT'', ''OTEL_EXPORTER_OTLP_ENDPOINT'', ''PEER_TLS_DIR'', ''RATE_RESET'', ''REPLACE_LOST_DISK_AFTER'', ''REPLACE_LOST_DISK_INTERVAL'', ''RESP_PORT'', ''SERVER_TLS_DIR'', ''STREAM_DRAIN_TIMEOUT'', ''TOKENS_FILE'', ''TRACE_ONE_IN'', ''UI''])'
                      - message: the operator depends on this variable; remove it
                        rule: '!(self in [''ADMIN_HOST'', ''ADMIN_OPEN'', ''ADMIN_PORT'', ''ADVERTISE_HOST'', ''BIND_HOST'', ''BOOTSTRAP_EXPECT'', ''CLUSTERS'', ''DATA_DIR'', ''DISCOVERY_PORT'', ''GRPC_PORT'', ''HEALTH_PORT'', ''HOSTNAME'', ''KUBERNETES_SERVICE_HOST'', ''NODE_ID'', ''POD_IP'', ''POLICIES'', ''QUORATE_SERVER'', ''RAFT_PORT'', ''RAFT_VOL_DIR'', ''SERVER_PORT'', ''STOP_WITH_STDIN''])'
                    value:
                      description: The value of the variable.
                      maxLength: 4096
                      type: string
                    valueFrom:
                      description: Where the value comes from.
                      properties:
                        configMapKeyRef:
                          description: A key of a ConfigMap in the cluster's namespace.
                          properties:
                            key:
                              description: The key whose value is used.
                              maxLength: 253
                              minLength: 1
                              type: string
                            name:
                              description: The name of the object.
                              maxLength: 253
                              minLength: 1
                              type: string
                            optional:
                              description: Whether the object or its key may be missing.
                              type: boolean
                          required:
                          - key
                          - name
                          type: object
                        fieldRef:
                          description: A field of the pod.
                          properties:
                            apiVersion:
                              description: The version of the schema that `fieldPath` refers to.
                              enum:
                              - v1
                              type: string
                            fieldPath:
                              description: The path of the field, such as `metadata.name`.
                              maxLength: 384
                              minLength: 1
                              type: string
                          required:
                          - fieldPath
                          type: object
                        resourceFieldRef:
                          description: A request or limit of the container.
                          properties:
                            divisor:
                              description: 'The unit of the value. Absent: 1.'
                              maxLength: 24
                              minLength: 1
                              type: string
                            resource:
                              description: The resource, such as `limits.memory`.
                              maxLength: 63
                              minLength: 1
                              type: string
                          required:
                          - resource
                          type: object
                        secretKeyRef:
                          description: A key of a Secret in the cluster's namespace.
                          properties:
                            key:
                              description: The key whose value is used.
                              maxLength: 253
                              minLength: 1
                              type: string
                            name:
                              description: The name of the object.
                              maxLength: 253
                              minLength: 1
                              type: string
                            optional:
                              description: Whether the object or its key may be missing.
                              type: boolean
                          required:
                          - key
                          - name
                          type: object
                      type: object
                      x-kubernetes-validations:
                      - message: give exactly one source
                        rule: '[has(self.secretKeyRef), has(self.configMapKeyRef), has(self.fieldRef), has(self.resourceFieldRef)].exists_one(given, given)'
                  required:
                  - name
                  type: object
                  x-kubernetes-validations:
                  - message: give value or valueFrom, not both
                    rule: '!has(self.value) || !has(self.valueFrom)'
                maxItems: 32
                type: array
                x-kubernetes-list-map-keys:
                - name
                x-kubernetes-list-type: map
              image:
                default:
                  pullPolicy: IfNotPresent
                  repository: quorate/ratelimiter
                description: The limiter's image.
                properties:
                  digest:
                    description: The image's digest, so that nobody can replace the image behind its tag. Change it together with the version.
                    maxLength: 71
                    nullable: true
                    pattern: ^sha256:[0-9a-f]{64}$
                    type: string
                  pullPolicy:
                    default: IfNotPresent
                    description: When the kubelet pulls the image.
                    enum:
                    - Always
                    - IfNotPresent
                    - Never
                    type: string
                  pullSecrets:
                    description: Secrets with credentials for the registry, in the cluster's namespace.
                    items:
                      maxLength: 253
                      minLength: 1
                      type: string
                    maxItems: 8
                    type: array
                    x-kubernetes-list-type: set
                  repository:
                    default: quorate/ratelimiter
                    description: The image without its tag, which is `spec.version`. The chart's value `nodeImage.repository` sets the default for new clusters.
                    maxLength: 255
                    minLength: 1
                    pattern: ^[a-z0-9]([a-z0-9._:/-]*[a-z0-9])?$
                    type: string
                    x-kubernetes-validations:
                    - message: must not contain a tag; spec.version is the tag
                      rule: '!self.matches('':[^/]*$'')'
                type: object
              inheritedMetadata:
                description: Labels and annotations for every object of this cluster, including its pods and claims. A change replaces the pods.
                properties:
                  annotations:
                    additionalProperties:
                      maxLength: 4096
                      type: string
                    description: Annotations of every object. Those in `podTemplate`, `service` and `backup` take precedence. The operator reserves `argocd.argoproj.io/sync-options` and `compare-options`, to keep Argo CD from deleting volumes.
                    maxProperties: 32
                    type: object
                    x-kubernetes-validations:
                    - message: a key is not valid; use up to 63 letters, digits, '-', '_' and '.', after an optional DNS name and '/'
                      rule: self.all(key, key.matches('(?i)^([a-z0-9][-a-z0-9.]*/)?[A-Za-z0-9]([-A-Za-z0-9_.]{0,61}[A-Za-z0-9])?$'))
                    - message: the prefix quorate.dev/, and app.kubernetes.io/name, instance, component and managed-by are reserved for the operator; use another key
                      rule: self.all(key, !key.startsWith('quorate.dev/')) && !('app.kubernetes.io/name' in self || 'app.kubernetes.io/instance' in self || 'app.kubernetes.io/component' in self || 'app.kubernetes.io/managed-by' in self)
                    - message: argocd.argoproj.io/sync-options and compare-options are reserved for the operator, which keeps Argo CD from deleting volumes; remove them
                      rule: '!(''argocd.argoproj.io/sync-options'' in self || ''argocd.argoproj.io/compare-options'' in self)'
                  labels:
                    additionalProperties:
                      maxLength: 63
                      pattern: ^([A-Za-z0-9]([-A-Za-z0-9_.]*[A-Za-z0-9])?)?$
                      type: string
                    description: Labels of every object. Those in `podTemplate` and `backup` take precedence.
                    maxProperties: 32
                    type: object
                    x-kubernetes-validations:
                    - message: a key is not valid; use up to 63 letters, digits, '-', '_' and '.', after an optional DNS name and '/'
                      rule: self.all(key, key.matches('^([a-z0-9][-a-z0-9.]*/)?[A-Za-z0-9]([-A-Za-z0-9_.]{0,61}[A-Za-z0-9])?$'))
                    - message: the prefix quorate.dev/, and app.kubernetes.io/name, instance, component and managed-by are reserved for the operator; use another key
                      rule: self.all(key, !key.startsWith('quorate.dev/')) && !('app.kubernetes.io/name' in self || 'app.kubernetes.io/instance' in self || 'app.kubernetes.io/component' in self || 'app.kubernetes.io/managed-by' in self)
                type: object
              log:
                description: What the nodes log, and in which format.
                nullable: true
                properties:
                  filter:
                    description: 'A level (`error`, `warn`, `info`, `debug`, `trace`, `off`) or `target=level`, separated by commas. Absent: `info`.'
                    maxLength: 1024
                    nullable: true
                    pattern: ^([A-Za-z_][A-Za-z0-9_:-]*=)?(off|error|warn|info|debug|trace)(,([A-Za-z_][A-Za-z0-9_:-]*=)?(off|error|warn|info|debug|trace))*$
                    type: string
                  format:
                    description: 'The format of each line. Absent: `json`.'
                    enum:
                    - json
                    - text
                    type: string
                type: object
              network:
                description: 'Who may connect to the clients'' ports. Absent: anyone.'
                nullable: true
                properties:
                  clientsFrom:
                    description: 'Who may use the ports for HTTP, gRPC and the Redis protocol: peers of a `NetworkPolicy`. Absent: anyone.'
                    items:
                      properties:
                        ipBlock:
                          description: A range of IP addresses.
                          properties:
                            cidr:
                              description: The range, such as `10.0.0.0/8`.
                              maxLength: 43
                              type: string
                            except:
                              description: Parts of the range that are excluded.
                              items:
                                maxLength: 43
                                type: string
                              maxItems: 32
                              type: array
                          required:
                          - cidr
                          type: object
                          x-kubernetes-validations:
                          - message: cidr is not a valid range; write it like 10.0.0.0/8 or 10.0.0.1/32
                            rule: isCIDR(self.cidr)
                          - message: each range in except must be a smaller part of cidr
                            rule: '!isCIDR(self.cidr) || !has(self.except) || self.except.all(part, isCIDR(part) && cidr(self.cidr).containsCIDR(part) && cidr(part).prefixLength() > cidr(self.cidr).prefixLength())'
                        namespaceSelector:
                          description: Selects namespaces by their labels.
                          properties:
                            matchExpressions:
                              description: Requirements for labels. All must hold.
                              items:
                                properties:
                                  key:
                                    description: The key whose value is used.
                                    maxLength: 316
                                    pattern: ^([a-z0-9][-a-z0-9.]*/)?[A-Za-z0-9]([-A-Za-z0-9_.]{0,61}[A-Za-z0-9])?$
                                    type: string
                                  operator:
                                    description: How the key's value is compared with `values`.
                                    enum:
                                    - In
                                    - NotIn
                                    - Exists
                                    - DoesNotExist
                                    type: string
                                  values:
                                    description: The values to compare with.
                                    items:
                                      maxLength: 63
                                      pattern: ^([A-Za-z0-9]([-A-Za-z0-9_.]*[A-Za-z0-9])?)?$
                                      type: string
                                    maxItems: 64
                                    type: array
                                required:
                                - key
                                - operator
                                type: object
                                x-kubernetes-validations:
                                - message: Exists and DoesNotExist take no values, and the other operators need some
                                  rule: 'self.operator in [''Exists'', ''DoesNotExist''] ? !has(self.values) || self.values.size() == 0 : has(self.values) && self.values.size() > 0'
                              maxItems: 16
                              type: array
                            matchLabels:
                              additionalProperties:
                                maxLength: 63
                                pattern: ^([A-Za-z0-9]([-A-Za-z0-9_.]*[A-Za-z0-9])?)?$
                                type: string
                              description: Labels that must have these values.
                              maxProperties: 16
                              type: object
                              x-kubernetes-validations:
                              - message: a key is not valid; use up to 63 letters, digits, '-', '_' and '.', after an optional DNS name and '/'
                                rule: self.all(key, key.matches('^([a-z0-9][-a-z0-9.]*/)?[A-Za-z0-9]([-A-Za-z0-9_.]{0,61}[A-Za-z0-9])?$'))
                          type: object
                        podSelector:
                          description: Selects pods by their labels.
                          properties:
                            matchExpressions:
                              description: Requirements for labels. All must hold.
                              items:
                                properties:
                                  key:
                                    description: The key whose value is used.
                                    maxLength: 316
                                    pattern: ^([a-z0-9][-a-z0-9.]*/)?[A-Za-z0-9]([-A-Za-z0-9_.]{0,61}[A-Za-z0-9])?$
                                    type: string
                                  operator:
                                    description: How the key's value is compared with `values`.
                                    enum:
                                    - In
                                    - NotIn
                                    - Exists
                                    - DoesNotExist
                                    type: string
                                  values:
                                    description: The values to compare with.
                                    items:
                                      maxLength: 63
                                      pattern: ^([A-Za-z0-9]([-A-Za-z0-9_.]*[A-Za-z0-9])?)?$
                                      type: string
                                    maxItems: 64
                                    type: array
                                required:
                                - key
                                - operator
                                type: object
                                x-kubernetes-validations:
                                - message: Exists and DoesNotExist take no values, and the other operators need some
                                  rule: 'self.operator in [''Exists'', ''DoesNotExist''] ? !has(self.values) || self.values.size() == 0 : has(self.values) && self.values.size() > 0'
                              maxItems: 16
                              type: array
                            matchLabels:
                              additionalProperties:
                                maxLength: 63
                                pattern: ^([A-Za-z0-9]([-A-Za-z0-9_.]*[A-Za-z0-9])?)?$
                                type: string
                              description: Labels that must have these values.
                              maxProperties: 16
                              type: object
                              x-kubernetes-validations:
                              - message: a key is not valid; use up to 63 letters, digits, '-', '_' and '.', after an optional DNS name and '/'
                                rule: self.all(key, key.matches('^([a-z0-9][-a-z0-9.]*/)?[A-Za-z0-9]([-A-Za-z0-9_.]{0,61}[A-Za-z0-9])?$'))
                          type: object
                      type: object
                      x-kubernetes-validations:
                      - message: give either ipBlock, or one or both of namespaceSelector and podSelector
                        rule: has(self.ipBlock) != (has(self.namespaceSelector) || has(self.podSelector))
                    maxItems: 32
                    minItems: 1
                    type: array
                  metricsFrom:
                    description: 'Who may read metrics and health. Absent: anyone.'
                    items:
                      properties:
                        ipBlock:
                          description: A range of IP addresses.
                          properties:
                            cidr:
                              description: The range, such as `10.0.0.0/8`.
                              maxLength: 43
                              type: string
                            except:
                              description: Parts of the range that are excluded.
                              items:
                                maxLength: 43
                                type: string
                              maxItems: 32
                              type: array
                          required:
                          - cidr
                          type: object
                          x-kubernetes-validations:
                          - message: cidr is not a valid range; write it like 10.0.0.0/8 or 10.0.0.1/32
                            rule: isCIDR(self.cidr)
                          - message: each range in except must be a smaller part of cidr
                            rule: '!isCIDR(self.cidr) || !has(self.except) || self.except.all(part, isCIDR(part) && cidr(self.cidr).containsCIDR(part) && cidr(part).prefixLength() > cidr(self.cidr).prefixLength())'
                        namespaceSelector:
                          description: Selects namespaces by their labels.
                          properties:
                            matchExpressions:
                              description: Requirements for labels. All must hold.
                              items:
                                properties:
                                  key:
                                    description: The key whose value is used.
                                    maxLength: 316
                                    pattern: ^([a-z0-9][-a-z0-9.]*/)?[A-Za-z0-9]([-A-Za-z0-9_.]{0,61}[A-Za-z0-9])?$
                                    type: string
                                  operator:
                                    description: How the key's value is compared with `values`.
                                    enum:
                                    - In
                                    - NotIn
                                    - Exists
                                    - DoesNotExist
                                    type: string
                                  values:
                                    description: The values to compare with.
                                    items:
                                      maxLength: 63
                                      pattern: ^([A-Za-z0-9]([-A-Za-z0-9_.]*[A-Za-z0-9])?)?$
                                      type: string
                                    maxItems: 64
                                    type: array
                                required:
                                - key
                                - operator
                                type: object
                                x-kubernetes-validations:
                                - message: Exists and DoesNotExist take no values, and the other operators need some
                                  rule: 'self.operator in [''Exists'', ''DoesNotExist''] ? !has(self.values) || self.values.size() == 0 : has(self.values) && self.values.size() > 0'
                              maxItems: 16
                              type: array
                            matchLabels:
                              additionalProperties:
                                maxLength: 63
                                pattern: ^([A-Za-z0-9]([-A-Za-z0-9_.]*[A-Za-z0-9])?)?$
                                type: string
                              description: Labels that must have these values.
                              maxProperties: 16
                              type: object
                              x-kubernetes-validations:
                              - message: a key is not valid; use up to 63 letters, digits, '-', '_' and '.', after an optional DNS name and '/'
                                rule: self.all(key, key.matches('^([a-z0-9][-a-z0-9.]*/)?[A-Za-z0-9]([-A-Za-z0-9_.]{0,61}[A-Za-z0-9])?$'))
                          type: object
                        podSelector:
                          description: Selects pods by their labels.
                          properties:
                            matchExpressions:
                              description: Requirements for labels. All must hold.
                              items:
                                properties:
                                  key:
                                    description: The key whose value is used.
                                    maxLength: 316
                                    pattern: ^([a-z0-9][-a-z0-9.]*/)?[A-Za-z0-9]([-A-Za-z0-9_.]{0,61}[A-Za-z0-9])?$
                                    type: string
                                  operator:
                                    description: How the key's value is compared with `values`.
                                    enum:
                                    - In
                                    - NotIn
                                    - Exists
                                    - DoesNotExist
                                    type: string
                                  values:
                                    description: The values to compare with.
                                    items:
                                      maxLength: 63
                                      pattern: ^([A-Za-z0-9]([-A-Za-z0-9_.]*[A-Za-z0-9])?)?$
                                      type: string
                                    maxItems: 64
                                    type: array
                                required:
                                - key
                                - operator
                                type: object
                                x-kubernetes-validations:
                                - message: Exists and DoesNotExist take no values, and the other operators need some
                                  rule: 'self.operator in [''Exists'', ''DoesNotExist''] ? !has(self.values) || self.values.size() == 0 : has(self.values) && self.values.size() > 0'
                              maxItems: 16
                              type: array
                            matchLabels:
                              additionalProperties:
                                maxLength: 63
                                pattern: ^([A-Za-z0-9]([-A-Za-z0-9_.]*[A-Za-z0-9])?)?$
                                type: string
                              description: Labels that must have these values.
                              maxProperties: 16
                              type: object
                              x-kubernetes-validations:
                              - message: a key is not valid; use up to 63 letters, digits, '-', '_' and '.', after an optional DNS name and '/'
                                rule: self.all(key, key.matches('^([a-z0-9][-a-z0-9.]*/)?[A-Za-z0-9]([-A-Za-z0-9_.]{0,61}[A-Za-z0-9])?$'))
                          type: object
                      type: object
                      x-kubernetes-validations:
                      - message: give either ipBlock, or one or both of namespaceSelector and podSelector
                        rule: has(self.ipBlock) != (has(self.namespaceSelector) || has(self.podSelector))
                    maxItems: 32
                    minItems: 1
                    type: array
                type: object
              paused:
                default: false
                description: Whether the operator stops changing this cluster. It still updates the status.
                type: boolean
              placement:
                default:
                  spread: Preferred
                description: The Kubernetes nodes on which the pods run.
                properties:
                  affinity:
                    description: The affinity of the pods, as in a pod. Its anti-affinity applies in addition to `spread`.
                    properties:
                      nodeAffinity:
                        description: On which nodes the pods run.
                        properties:
                          preferredDuringSchedulingIgnoredDuringExecution:
                            description: What the scheduler prefers for a new pod.
                            items:
                              properties:
                                preference:
                                  description: The term that has this weight.
                                  properties:
                                    matchExpressions:
                                      description: Requirements for labels. All must hold.
                                      items:
                                        properties:
                                          key:
                                            description: The key whose value is used.
                                            maxLength: 316
                                            pattern: ^([a-z0-9][-a-z0-9.]*/)?[A-Za-z0-9]([-A-Za-z0-9_.]{0,61}[A-Za-z0-9])?$
                                            type: string
                                          operator:
                                            description: How the key's value is compared with `values`.
                                            enum:
                                            - In
                                            - NotIn
                                            - Exists
                                            - DoesNotExist
                                            - Gt
                                            - Lt
                                            type: string
                                          values:
                                            description: The values to compare with.
                                            items:
                                              maxLength: 63
                                              pattern: ^([A-Za-z0-9]([-A-Za-z0-9_.]*[A-Za-z0-9])?)?$
                                              type: string
                                            maxItems: 64
                                            type: array
                                        required:
                                        - key
                                        - operator
                                        type: object
                                        x-kubernetes-validations:
                                        - message: Exists and DoesNotExist take no values, and the other operators need some
                                          rule: 'self.operator in [''Exists'', ''DoesNotExist''] ? !has(self.values) || self.values.size() == 0 : has(self.values) && self.values.size() > 0'
                                      maxItems: 16
                                      type: array
                                    matchFields:
                                      description: Requirements for fields of the node. All must hold.
                                      items:
                                        properties:
                                          key:
                                            description: The key whose value is used.
                                            enum:
                                            - metadata.name
                                            type: string
                                          operator:
                                            description: How the key's value is compared with `values`.
                                            enum:
                                            - In
                                            - NotIn
                                            type: string
                                          values:
                                            description: The values to compare with.
                                            items:
                                              maxLength: 253
                                              type: string
                                            maxItems: 1
                                            type: array
                                        required:
                                        - key
                                        - operator
                                        - values
                                        type: object
                                      maxItems: 16
                                      type: array
                                  type: object
                                weight:
                                  description: How much the term counts, from 1 to 100.
                                  format: int32
                                  maximum: 100.0
                                  minimum: 1.0
                                  type: integer
                              required:
                              - preference
                              - weight
                              type: object
                            maxItems: 8
                            type: array
                          requiredDuringSchedulingIgnoredDuringExecution:
                            description: What the scheduler requires for a new pod.
                            properties:
                              nodeSelectorTerms:
                                description: Terms of which a node must match one.
                                items:
                                  properties:
                                    matchExpressions:
                                      description: Requirements for labels. All must hold.
                                      items:
                                        properties:
                                          key:
                                            description: The key whose value is used.
                                            maxLength: 316
                                            pattern: ^([a-z0-9][-a-z0-9.]*/)?[A-Za-z0-9]([-A-Za-z0-9_.]{0,61}[A-Za-z0-9])?$
                                            type: string
                                          operator:
                                            description: How the key's value is compared with `values`.
                                            enum:
                                            - In
                                            - NotIn
                                            - Exists
                                            - DoesNotExist
                                            - Gt
                                            - Lt
                                            type: string
                                          values:
                                            description: The values to compare with.
                                            items:
                                              maxLength: 63
                                              pattern: ^([A-Za-z0-9]([-A-Za-z0-9_.]*[A-Za-z0-9])?)?$
                                              type: string
                                            maxItems: 64
                                            type: array
                                        required:
                                        - key
                                        - operator
                                        type: object
                                        x-kubernetes-validations:
                                        - message: Exists and DoesNotExist take no values, and the other operators need some
                                          rule: 'self.operator in [''Exists'', ''DoesNotExist''] ? !has(self.values) || self.values.size() == 0 : has(self.values) && self.values.size() > 0'
                                      maxItems: 16
                                      type: array
                                    matchFields:
                                      description: Requirements for fields of the node. All must hold.
                                      items:
                                        properties:
                                          key:
                                            description: The key whose value is used.
                                            enum:
                                            - metadata.name
                                            type: string
                                          operator:
                                            description: How the key's value is compared with `values`.
                                            enum:
                                            - In
                                            - NotIn
                                            type: string
                                          values:
                                            description: The values to compare with.
                                            items:
                                              maxLength: 253
                                              type: string
                                            maxItems: 1
                                            type: array
                                        required:
                                        - key
                                        - operator
                                        - values
                                        type: object
                                      maxItems: 16
                                      type: array
                                  type: object
                                maxItems: 16
                                minItems: 1
                                type: array
                            required:
                            - nodeSelectorTerms
                            type: object
                        type: object
                      podAffinity:
                        description: Near which other pods the pods run.
                        properties:
                          preferredDuringSchedulingIgnoredDuringExecution:
                            description: What the scheduler prefers for a new pod.
                            items:
                              properties:
                                podAffinityTerm:
                                  description: The term that has this weight.
                                  properties:
                                    labelSelector:
                                      description: Selects pods by their labels.
                                      properties:
                                        matchExpressions:
                                          description: Requirements for labels. All must hold.
                                          items:
                                            properties:
                                              key:
                                                description: The key whose value is used.
                                                maxLength: 316
                                                pattern: ^([a-z0-9][-a-z0-9.]*/)?[A-Za-z0-9]([-A-Za-z0-9_.]{0,61}[A-Za-z0-9])?$
                                                type: string
                                              operator:
                                                description: How the key's value is compared with `values`.
                                                enum:
                                                - In
                                                - NotIn
                                                - Exists
                                                - DoesNotExist
                                                type: string
                                              values:
                                                description: The values to compare with.
                                                items:
                                                  maxLength: 63
                                                  pattern: ^([A-Za-z0-9]([-A-Za-z0-9_.]*[A-Za-z0-9])?)?$
                                                  type: string
                                                maxItems: 64
                                                type: array
                                            required:
                                            - key
                                            - operator
                                            type: object
                                            x-kubernetes-validations:
                                            - message: Exists and DoesNotExist take no values, and the other operators need some
                                              rule: 'self.operator in [''Exists'', ''DoesNotExist''] ? !has(self.values) || self.values.size() == 0 : has(self.values) && self.values.size() > 0'
                                          maxItems: 16
                                          type: array
                                        matchLabels:
                                          additionalProperties:
                                            maxLength: 63
                                            pattern: ^([A-Za-z0-9]([-A-Za-z0-9_.]*[A-Za-z0-9])?)?$
                                            type: string
                                          description: Labels that must have these values.
                                          maxProperties: 16
                                          type: object
                                          x-kubernetes-validations:
                                          - message: a key is not valid; use up to 63 letters, digits, '-', '_' and '.', after an optional DNS name and '/'
                                            rule: self.all(key, key.matches('^([a-z0-9][-a-z0-9.]*/)?[A-Za-z0-9]([-A-Za-z0-9_.]{0,61}[A-Za-z0-9])?$'))
                                      type: object
                                    matchLabelKeys:
                                      description: Labels whose values a selected pod must share with the new pod.
                                      items:
                                        maxLength: 316
                                        pattern: ^([a-z0-9][-a-z0-9.]*/)?[A-Za-z0-9]([-A-Za-z0-9_.]{0,61}[A-Za-z0-9])?$
                                        type: string
                                      maxItems: 16
                                      type: array
                                    mismatchLabelKeys:
                                      description: Labels whose values a selected pod must not share with the new pod.
                                      items:
                                        maxLength: 316
                                        pattern: ^([a-z0-9][-a-z0-9.]*/)?[A-Za-z0-9]([-A-Za-z0-9_.]{0,61}[A-Za-z0-9])?$
                                        type: string
                                      maxItems: 16
                                      type: array
                                    namespaceSelector:
                                      description: Selects namespaces by their labels.
                                      properties:
                                        matchExpressions:
                                          description: Requirements for labels. All must hold.
                                          items:
                                            properties:
                                              key:
                                                description: The key whose value is used.
                                                maxLength: 316
                                                pattern: ^([a-z0-9][-a-z0-9.]*/)?[A-Za-z0-9]([-A-Za-z0-9_.]{0,61}[A-Za-z0-9])?$
                                                type: string
                                              operator:
                                                description: How the key's value is compared with `values`.
                                                enum:
                                                - In
                                                - NotIn
                                                - Exists
                                                - DoesNotExist
                                                type: string
                                              values:
                                                description: The values to compare with.
                                                items:
                                                  maxLength: 63
                                                  pattern: ^([A-Za-z0-9]([-A-Za-z0-9_.]*[A-Za-z0-9])?)?$
                                                  type: string
                                                maxItems: 64
                                                type: array
                                            required:
                                            - key
                                            - operator
                                            type: object
                                            x-kubernetes-validations:
                                            - message: Exists and DoesNotExist take no values, and the other operators need some
                                              rule: 'self.operator in [''Exists'', ''DoesNotExist''] ? !has(self.values) || self.values.size() == 0 : has(self.values) && self.values.size() > 0'
                                          maxItems: 16
                                          type: array
                                        matchLabels:
                                          additionalProperties:
                                            maxLength: 63
                                            pattern: ^([A-Za-z0-9]([-A-Za-z0-9_.]*[A-Za-z0-9])?)?$
                                            type: string
                                          description: Labels that must have these values.
                                          maxProperties: 16
                                          type: object
                                          x-kubernetes-validations:
                                          - message: a key is not valid; use up to 63 letters, digits, '-', '_' and '.', after an optional DNS name and '/'
                                            rule: self.all(key, key.matches('^([a-z0-9][-a-z0-9.]*/)?[A-Za-z0-9]([-A-Za-z0-9_.]{0,61}[A-Za-z0-9])?$'))
                                      type: object
                                    namespaces:
                                      description: The namespaces of the selected pods.
                                      items:
                                        maxLength: 63
                                        pattern: ^([A-Za-z0-9]([-A-Za-z0-9_.]*[A-Za-z0-9])?)?$
                                        type: string
                                      maxItems: 16
                                      type: array
                                    topologyKey:
                                      description: Nodes with the same value of this label form one topology domain, such as a zone.
                                      maxLength: 316
                                      pattern: ^([a-z0-9][-a-z0-9.]*/)?[A-Za-z0-9]([-A-Za-z0-9_.]{0,61}[A-Za-z0-9])?$
                                      type: string
                                  required:
                                  - topologyKey
                                  type: object
                                weight:
                                  description: How much the term counts, from 1 to 100.
                                  format: int32
                                  maximum: 100.0
                                  minimum: 1.0
                                  type: integer
                              required:
                              - podAffinityTerm
                              - weight
                              type: object
                            maxItems: 8
                            type: array
                          requiredDuringSchedulingIgnoredDuringExecution:
                            description: What the scheduler requires for a new pod.
                            items:
                              properties:
                                labelSelector:
                                  description: Selects pods by their labels.
                                  properties:
                                    matchExpressions:
                                      description: Requirements for labels. All must hold.
                                      items:
                                        properties:
                                          key:
                                            description: The key whose value is used.
                                            maxLength: 316
                                            pattern: ^([a-z0-9][-a-z0-9.]*/)?[A-Za-z0-9]([-A-Za-z0-9_.]{0,61}[A-Za-z0-9])?$
                                            type: string
                                          operator:
                                            description: How the key's value is compared with `values`.
                                            enum:
                                            - In
                                            - NotIn
                                            - Exists
                                            - DoesNotExist
                                            type: string
                                          values:
                                            description: The values to compare with.
                                            items:
                                              maxLength: 63
                                              pattern: ^([A-Za-z0-9]([-A-Za-z0-9_.]*[A-Za-z0-9])?)?$
                                              type: string
                                            maxItems: 64
                                            type: array
                                        required:
                                        - key
                                        - operator
                                        type: object
                                        x-kubernetes-validations:
                                        - message: Exists and DoesNotExist take no values, and the other operators need some
                                          rule: 'self.operator in [''Exists'', ''DoesNotExist''] ? !has(self.values) || self.values.size() == 0 : has(self.values) && self.values.size() > 0'
                                      maxItems: 16
                                      type: array
                                    matchLabels:
                                      additionalProperties:
                                        maxLength: 63
                                        pattern: ^([A-Za-z0-9]([-A-Za-z0-9_.]*[A-Za-z0-9])?)?$
                                        type: string
                                      description: Labels that must have these values.
                                      maxProperties: 16
                                      type: object
                                      x-kubernetes-validations:
                                      - message: a key is not valid; use up to 63 letters, digits, '-', '_' and '.', after an optional DNS name and '/'
                                        rule: self.all(key, key.matches('^([a-z0-9][-a-z0-9.]*/)?[A-Za-z0-9]([-A-Za-z0-9_.]{0,61}[A-Za-z0-9])?$'))
                                  type: object
                                matchLabelKeys:
                                  description: Labels whose values a selected pod must share with the new pod.
                                  items:
                                    maxLength: 316
                                    pattern: ^([a-z0-9][-a-z0-9.]*/)?[A-Za-z0-9]([-A-Za-z0-9_.]{0,61}[A-Za-z0-9])?$
                                    type: string
                                  maxItems: 16
                                  type: array
                                mismatchLabelKeys:
                                  description: Labels whose values a selected pod must not share with the new pod.
                                  items:
                                    maxLength: 316
                                    pattern: ^([a-z0-9][-a-z0-9.]*/)?[A-Za-z0-9]([-A-Za-z0-9_.]{0,61}[A-Za-z0-9])?$
                                    type: string
                                  maxItems: 16
                                  type: array
                                namespaceSelector:
                                  description: Selects namespaces by their labels.
                                  properties:
                                    matchExpressions:
                                      description: Requirements for labels. All must hold.
                                      items:
                                        properties:
                                          key:
                                            description: The key whose value is used.
                                            maxLength: 316
                                            pattern: ^([a-z0-9][-a-z0-9.]*/)?[A-Za-z0-9]([-A-Za-z0-9_.]{0,61}[A-Za-z0-9])?$
                                            type: string
                                          operator:
                                            description: How the key's value is compared with `values`.
                                            enum:
                                            - In
                                            - NotIn
                                            - Exists
                                            - DoesNotExist
                                            type: string
                                          values:
                                            description: The values to compare with.
                                            items:
                                              maxLength: 63
                                              pattern: ^([A-Za-z0-9]([-A-Za-z0-9_.]*[A-Za-z0-9])?)?$
                                              type: string
                                            maxItems: 64
                                            type: array
                                        required:
                                        - key
                                        - operator
                                        type: object
                                        x-kubernetes-validations:
                                        - message: Exists and DoesNotExist take no values, and the other operators need some
                                          rule: 'self.operator in [''Exists'', ''DoesNotExist''] ? !has(self.values) || self.values.size() == 0 : has(self.values) && self.values.size() > 0'
                                      maxItems: 16
                                      type: array
                                    matchLabels:
                                      additionalProperties:
                                        maxLength: 63
                                        pattern: ^([A-Za-z0-9]([-A-Za-z0-9_.]*[A-Za-z0-9])?)?$
                                        type: string
                                      description: Labels that must have these values.
                                      maxProperties: 16
                                      type: object
                                      x-kubernetes-validations:
                                      - message: a key is not valid; use up to 63 letters, digits, '-', '_' and '.', after an optional DNS name and '/'
                                        rule: self.all(key, key.matches('^([a-z0-9][-a-z0-9.]*/)?[A-Za-z0-9]([-A-Za-z0-9_.]{0,61}[A-Za-z0-9])?$'))
                                  type: object
                                namespaces:
                                  description: The namespaces of the selected pods.
                                  items:
                                    maxLength: 63
                                    pattern: ^([A-Za-z0-9]([-A-Za-z0-9_.]*[A-Za-z0-9])?)?$
                                    type: string
                                  maxItems: 16
                                  type: array
                                topologyKey:
                                  description: Nodes with the same value of this label form one topology domain, such as a zone.
                                  maxLength: 316
                                  pattern: ^([a-z0-9][-a-z0-9.]*/)?[A-Za-z0-9]([-A-Za-z0-9_.]{0,61}[A-Za-z0-9])?$
                                  type: string
                              required:
                              - topologyKey
                              type: object
                            maxItems: 8
                            type: array
                        type: object
                      podAntiAffinity:
                        description: Away from which other pods the pods run.
                        properties:
                          preferredDuringSchedulingIgnoredDuringExecution:
                            description: What the scheduler prefers for a new pod.
                            items:
                              properties:
                                podAffinityTerm:
                                  description: The term that has this weight.
                                  properties:
                                    labelSelector:
                                      description: Selects pods by their labels.
                                      properties:
                                        matchExpressions:
                                          description: Requirements for labels. All must hold.
                                          items:
                                            properties:
                                              key:
                                                description: The key whose value is used.
                                                maxLength: 316
                                                pattern: ^([a-z0-9][-a-z0-9.]*/)?[A-Za-z0-9]([-A-Za-z0-9_.]{0,61}[A-Za-z0-9])?$
                                                type: string
                                              operator:
                                                description: How the key's value is compared with `values`.
                                                enum:
                                                - In
                                                - NotIn
                                                - Exists
                                                - DoesNotExist
                                                type: string
                                              values:
                                                description: The values to compare with.
                                                items:
                                                  maxLength: 63
                                                  pattern: ^([A-Za-z0-9]([-A-Za-z0-9_.]*[A-Za-z0-9])?)?$
                                                  type: string
                                                maxItems: 64
                                                type: array
                                            required:
                                            - key
                                            - operator
                                            type: object
                                            x-kubernetes-validations:
                                            - message: Exists and DoesNotExist take no values, and the other operators need some
                                              rule: 'self.operator in [''Exists'', ''DoesNotExist''] ? !has(self.values) || self.values.size() == 0 : has(self.values) && self.values.size() > 0'
                                          maxItems: 16
                                          type: array
                                        matchLabels:
                                          additionalProperties:
                                            maxLength: 63
                                            pattern: ^([A-Za-z0-9]([-A-Za-z0-9_.]*[A-Za-z0-9])?)?$
                                            type: string
                                          description: Labels that must have these values.
                                          maxProperties: 16
                                          type: object
                                          x-kubernetes-validations:
                                          - message: a key is not valid; use up to 63 letters, digits, '-', '_' and '.', after an optional DNS name and '/'
                                            rule: self.all(key, key.matches('^([a-z0-9][-a-z0-9.]*/)?[A-Za-z0-9]([-A-Za-z0-9_.]{0,61}[A-Za-z0-9])?$'))
                                      type: object
                                    matchLabelKeys:
                                      description: Labels whose values a selected pod must share with the new pod.
                                      items:
                                        maxLength: 316
                                        pattern: ^([a-z0-9][-a-z0-9.]*/)?[A-Za-z0-9]([-A-Za-z0-9_.]{0,61}[A-Za-z0-9])?$
                                        type: string
                                      maxItems: 16
                                      type: array
                                    mismatchLabelKeys:
                                      description: Labels whose values a selected pod must not share with the new pod.
                                      items:
                                        maxLength: 316
                                        pattern: ^([a-z0-9][-a-z0-9.]*/)?[A-Za-z0-9]([-A-Za-z0-9_.]{0,61}[A-Za-z0-9])?$
                                        type: string
                                      maxItems: 16
                                      type: array
                                    namespaceSelector:
                                      description: Selects namespaces by their labels.
                                      properties:
                                        matchExpressions:
                                          description: Requirements for labels. All must hold.
                                          items:
                                            properties:
                                              key:
                                                description: The key whose value is used.
                                                maxLength: 316
                                                pattern: ^([a-z0-9][-a-z0-9.]*/)?[A-Za-z0-9]([-A-Za-z0-9_.]{0,61}[A-Za-z0-9])?$
                                                type: string
                                              operator:
                                                description: How the key's value is compared with `values`.
                                                enum:
                                                - In
                                                - NotIn
                                                - Exists
                                                - DoesNotExist
                                                type: string
                                              values:
                                                description: The values to compare with.
                                                items:
                                                  maxLength: 63
                                                  pattern: ^([A-Za-z0-9]([-A-Za-z0-9_.]*[A-Za-z0-9])?)?$
                                                  type: string
                                                maxItems: 64
                                                type: array
                                            required:
                                            - key
                                            - operator
                                            type: object
                                            x-kubernetes-validations:
                                            - message: Exists and DoesNotExist take no values, and the other operators need some
                                              rule: 'self.operator in [''Exists'', ''DoesNotExist''] ? !has(self.values) || self.values.size() == 0 : has(self.values) && self.values.size() > 0'
                                          maxItems: 16
                                          type: array
                                        matchLabels:
                                          additionalProperties:
                                            maxLength: 63
                                            pattern: ^([A-Za-z0-9]([-A-Za-z0-9_.]*[A-Za-z0-9])?)?$
                                            type: string
                                          description: Labels that must have these values.
                                          maxProperties: 16
                                          type: object
                                          x-kubernetes-validations:
                                          - message: a key is not valid; use up to 63 letters, digits, '-', '_' and '.', after an optional DNS name and '/'
                                            rule: self.all(key, key.matches('^([a-z0-9][-a-z0-9.]*/)?[A-Za-z0-9]([-A-Za-z0-9_.]{0,61}[A-Za-z0-9])?$'))
                                      type: object
                                    namespaces:
                                      description: The namespaces of the selected pods.
                                      items:
                                        maxLength: 63
                                        pattern: ^([A-Za-z0-9]([-A-Za-z0-9_.]*[A-Za-z0-9])?)?$
                                        type: string
                                      maxItems: 16
                                      type: array
                                    topologyKey:
                                      description: Nodes with the same value of this label form one topology domain, such as a zone.
                                      maxLength: 316
                                      pattern: ^([a-z0-9][-a-z0-9.]*/)?[A-Za-z0-9]([-A-Za-z0-9_.]{0,61}[A-Za-z0-9])?$
                                      type: string
                                  required:
                                  - topologyKey
                                  type: object
                                weight:
                                  description: How much the term counts, from 1 to 100.
                                  format: int32
                                  maximum: 100.0
                                  minimum: 1.0
                                  type: integer
                              required:
                              - podAffinityTerm
                              - weight
                              type: object
                            maxItems: 8
                            type: array
                          requiredDuringSchedulingIgnoredDuringExecution:
                            description: What the scheduler requires for a new pod.
                            items:
                              properties:
                                labelSelector:
                                  description: Selects pods by their labels.
                                  properties:
                                    matchExpressions:
                                      description: Requirements for labels. All must hold.
                                      items:
                                        properties:
                                          key:
                                            description: The key whose value is used.
                                            maxLength: 316
                                            pattern: ^([a-z0-9][-a-z0-9.]*/)?[A-Za-z0-9]([-A-Za-z0-9_.]{0,61}[A-Za-z0-9])?$
                                            type: string
                                          operator:
                                            description: How the key's value is compared with `values`.
                                            enum:
                                            - In
                                            - NotIn
                                            - Exists
                                            - DoesNotExist
                                            type: string
                                          values:
                                            description: The values to compare with.
                                            items:
                                              maxLength: 63
                                              pattern: ^([A-Za-z0-9]([-A-Za-z0-9_.]*[A-Za-z0-9])?)?$
                                              type: string
                                            maxItems: 64
                                            type: array
                                        required:
                                        - key
                                        - operator
                                        type: object
                                        x-kubernetes-validations:
                                        - message: Exists and DoesNotExist take no values, and the other operators need some
                                          rule: 'self.operator in [''Exists'', ''DoesNotExist''] ? !has(self.values) || self.values.size() == 0 : has(self.values) && self.values.size() > 0'
                                      maxItems: 16
                                      type: array
                                    matchLabels:
                                      additionalProperties:
                                        maxLength: 63
                                        pattern: ^([A-Za-z0-9]([-A-Za-z0-9_.]*[A-Za-z0-9])?)?$
                                        type: string
                                      description: Labels that must have these values.
                                      maxProperties: 16
                                      type: object
                                      x-kubernetes-validations:
                                      - message: a key is not valid; use up to 63 letters, digits, '-', '_' and '.', after an optional DNS name and '/'
                                        rule: self.all(key, key.matches('^([a-z0-9][-a-z0-9.]*/)?[A-Za-z0-9]([-A-Za-z0-9_.]{0,61}[A-Za-z0-9])?$'))
                                  type: object
                                matchLabelKeys:
                                  description: Labels whose values a selected pod must share with the new pod.
                                  items:
                                    maxLength: 316
                                    pattern: ^([a-z0-9][-a-z0-9.]*/)?[A-Za-z0-9]([-A-Za-z0-9_.]{0,61}[A-Za-z0-9])?$
                                    type: string
                                  maxItems: 16
                                  type: array
                                mismatchLabelKeys:
                                  description: Labels whose values a selected pod must not share with the new pod.
                                  items:
                                    maxLength: 316
                                    pattern: ^([a-z0-9][-a-z0-9.]*/)?[A-Za-z0-9]([-A-Za-z0-9_.]{0,61}[A-Za-z0-9])?$
                                    type: string
                                  maxItems: 16
                                  type: array
                                namespaceSelector:
                                  description: Selects namespaces by their labels.
                                  properties:
                                    matchExpressions:
                                      description: Requirements for labels. All must hold.
                                      items:
                                        properties:
                                          key:
                                            description: The key whose value is used.
                                            maxLength: 316
                                            pattern: ^([a-z0-9][-a-z0-9.]*/)?[A-Za-z0-9]([-A-Za-z0-9_.]{0,61}[A-Za-z0-9])?$
                                            type: string
                                          operator:
                                            description: How the key's value is compared with `values`.
                                            enum:
                                            - In
                                            - NotIn
                                            - Exists
                                            - DoesNotExist
                                            type: string
                                          values:
                                            description: The values to compare with.
                                            items:
                                              maxLength: 63
                                              pattern: ^([A-Za-z0-9]([-A-Za-z0-9_.]*[A-Za-z0-9])?)?$
                                              type: string
                                            maxItems: 64
                                            type: array
                                        required:
                                        - key
                                        - operator
                                        type: object
                                        x-kubernetes-validations:
                                        - message: Exists and DoesNotExist take no values, and the other operators need some
                                          rule: 'self.operator in [''Exists'', ''DoesNotExist''] ? !has(self.values) || self.values.size() == 0 : has(self.values) && self.values.size() > 0'
                                      maxItems: 16
                                      type: array
                                    matchLabels:
                                      additionalProperties:
                                        maxLength: 63
                                        pattern: ^([A-Za-z0-9]([-A-Za-z0-9_.]*[A-Za-z0-9])?)?$
                                        type: string
                                      description: Labels that must have these values.
                                      maxProperties: 16
                                      type: object
                                      x-kubernetes-validations:
                                      - message: a key is not valid; use up to 63 letters, digits, '-', '_' and '.', after an optional DNS name and '/'
                                        rule: self.all(key, key.matches('^([a-z0-9][-a-z0-9.]*/)?[A-Za-z0-9]([-A-Za-z0-9_.]{0,61}[A-Za-z0-9])?$'))
                                  type: object
                                namespaces:
                                  description: The namespaces of the selected pods.
                                  items:
                                    maxLength: 63
                                    pattern: ^([A-Za-z0-9]([-A-Za-z0-9_.]*[A-Za-z0-9])?)?$
                                    type: string
                                  maxItems: 16
                                  type: array
                                topologyKey:
                                  description: Nodes with the same value of this label form one topology domain, such as a zone.
                                  maxLength: 316
                                  pattern: ^([a-z0-9][-a-z0-9.]*/)?[A-Za-z0-9]([-A-Za-z0-9_.]{0,61}[A-Za-z0-9])?$
                                  type: string
                              required:
                              - topologyKey
                              type: object
                            maxItems: 8
                            type: array
                        type: object
                    type: object
                  nodeSelector:
                    additionalProperties:
                      maxLength: 63
                      pattern: ^([A-Za-z0-9]([-A-Za-z0-9_.]*[A-Za-z0-9])?)?$
                      type: string
                    description: Labels that a node must have.
                    maxProperties: 32
                    type: object
                    x-kubernetes-validations:
                    - message: a key is not valid; use up to 63 letters, digits, '-', '_' and '.', after an optional DNS name and '/'
                      rule: self.all(key, key.matches('^([a-z0-9][-a-z0-9.]*/)?[A-Za-z0-9]([-A-Za-z0-9_.]{0,61}[A-Za-z0-9])?$'))
                  spread:
                    default: Preferred
                    description: How strictly pods are spread over nodes.
                    enum:
                    - Preferred
                    - Required
                    type: string
                  tolerations:
                    description: Taints that the pods tolerate.
                    items:
                      properties:
                        effect:
                          description: 'The effect of the taint. Absent: all effects.'
                          enum:
                          - NoSchedule
                          - PreferNoSchedule
                          - NoExecute
                          type: string
                        key:
                          description: 'The key of the taint. Absent: all keys.'
                          maxLength: 316
                          type: string
                        operator:
                          description: Whether the taint must have `value`, or only exist.
                          enum:
                          - Equal
                          - Exists
                          type: string
                        tolerationSeconds:
                          description: 'How long a pod stays on a node with the taint. Absent: for ever.'
                          format: int64
                          type: integer
                        value:
                          description: The value of the taint.
                          maxLength: 63
                          pattern: ^([A-Za-z0-9]([-A-Za-z0-9_.]*[A-Za-z0-9])?)?$
                          type: string
                      type: object
                      x-kubernetes-validations:
                      - message: the operator Exists takes no value, and Equal needs a key
                        rule: 'has(self.operator) && self.operator == ''Exists'' ? !has(self.value) || self.value == '''' : has(self.key) && self.key != '''''
                      - message: tolerationSeconds needs the effect NoExecute
                        rule: '!has(self.tolerationSeconds) || (has(self.effect) && self.effect == ''NoExecute'')'
                    maxItems: 32
                    type: array
                  topologySpreadConstraints:
                    description: How the pods are spread over zones or other domains, as in a pod. A constraint without `labelSelector` counts the pods of this cluster.
                    items:
                      properties:
                        labelSelector:
                          description: Selects pods by their labels.
                          properties:
                            matchExpressions:
                              description: Requirements for labels. All must hold.
                              items:
                                properties:
                                  key:
                                    description: The key whose value is used.
                                    maxLength: 316
                                    pattern: ^([a-z0-9][-a-z0-9.]*/)?[A-Za-z0-9]([-A-Za-z0-9_.]{0,61}[A-Za-z0-9])?$
                                    type: string
                                  operator:
                                    description: How the key's value is compared with `values`.
                                    enum:
                                    - In
                                    - NotIn
                                    - Exists
                                    - DoesNotExist
                                    type: string
                                  values:
                                    description: The values to compare with.
                                    items:
                                      maxLength: 63
                                      pattern: ^([A-Za-z0-9]([-A-Za-z0-9_.]*[A-Za-z0-9])?)?$
                                      type: string
                                    maxItems: 64
                                    type: array
                                required:
                                - key
                                - operator
                                type: object
                                x-kubernetes-validations:
                                - message: Exists and DoesNotExist take no values, and the other operators need some
                                  rule: 'self.operator in [''Exists'', ''DoesNotExist''] ? !has(self.values) || self.values.size() == 0 : has(self.values) && self.values.size() > 0'
                              maxItems: 16
                              type: array
                            matchLabels:
                              additionalProperties:
                                maxLength: 63
                                pattern: ^([A-Za-z0-9]([-A-Za-z0-9_.]*[A-Za-z0-9])?)?$
                                type: string
                              description: Labels that must have these values.
                              maxProperties: 16
                              type: object
                              x-kubernetes-validations:
                              - message: a key is not valid; use up to 63 letters, digits, '-', '_' and '.', after an optional DNS name and '/'
                                rule: self.all(key, key.matches('^([a-z0-9][-a-z0-9.]*/)?[A-Za-z0-9]([-A-Za-z0-9_.]{0,61}[A-Za-z0-9])?$'))
                          type: object
                        matchLabelKeys:
                          description: Labels whose values a selected pod must share with the new pod.
                          items:
                            maxLength: 316
                            pattern: ^([a-z0-9][-a-z0-9.]*/)?[A-Za-z0-9]([-A-Za-z0-9_.]{0,61}[A-Za-z0-9])?$
                            type: string
                          maxItems: 16
                          type: array
                        maxSkew:
                          description: The largest difference in the number of pods between two topology domains.
                          format: int32
                          minimum: 1.0
                          type: integer
                        minDomains:
                          description: With fewer topology domains, the missing ones count as empty.
                          format: int32
                          minimum: 1.0
                          type: integer
                        nodeAffinityPolicy:
                          description: Whether only nodes that fit the pod's node affinity and selector count.
                          enum:
                          - Honor
                          - Ignore
                          type: string
                        nodeTaintsPolicy:
                          description: Whether only nodes whose taints the pod tolerates count.
                          enum:
                          - Honor
                          - Ignore
                          type: string
                        topologyKey:
                          description: Nodes with the same value of this label form one topology domain, such as a zone.
                          maxLength: 316
                          pattern: ^([a-z0-9][-a-z0-9.]*/)?[A-Za-z0-9]([-A-Za-z0-9_.]{0,61}[A-Za-z0-9])?$
                          type: string
                        whenUnsatisfiable:
                          description: What happens to a pod that would exceed `maxSkew`.
                          enum:
                          - DoNotSchedule
                          - ScheduleAnyway
                          type: string
                      required:
                      - maxSkew
                      - topologyKey
                      - whenUnsatisfiable
                      type: object
                      x-kubernetes-validations:
                      - message: 'minDomains needs whenUnsatisfiable: DoNotSchedule'
                        rule: '!has(self.minDomains) || self.whenUnsatisfiable == ''DoNotSchedule'''
                    maxItems: 8
                    type: array
                    x-kubernetes-list-map-keys:
                    - topologyKey
                    - whenUnsatisfiable
                    x-kubernetes-list-type: map
                type: object
              podTemplate:
                default: {}
                description: Additional settings of the pods.
                properties:
                  annotations:
                    additionalProperties:
                      maxLength: 4096
                      type: string
                    description: Annotations, in addition to the operator's own.
                    maxProperties: 32
                    type: object
                    x-kubernetes-validations:
                    - message: a key is not valid; use up to 63 letters, digits, '-', '_' and '.', after an optional DNS name and '/'
                      rule: self.all(key, key.matches('(?i)^([a-z0-9][-a-z0-9.]*/)?[A-Za-z0-9]([-A-Za-z0-9_.]{0,61}[A-Za-z0-9])?$'))
                    - message: the prefix quorate.dev/, and app.kubernetes.io/name, instance, component and managed-by are reserved for the operator; use another key
                      rule: self.all(key, !key.startsWith('quorate.dev/')) && !('app.kubernetes.io/name' in self || 'app.kubernetes.io/instance' in self || 'app.kubernetes.io/component' in self || 'app.kubernetes.io/managed-by' in self)
                  generation:
                    description: 'The generation of the pod template. Absent: the newest that the version supports. Set the current generation to keep the template while you upgrade the version. `tls`, `clients`, `ui`, `traces`, `backup` and `restore` need at least generation 2.'
                    format: int32
                    maximum: 3.0
                    minimum: 1.0
                    nullable: true
                    type: integer
                  labels:
                    additionalProperties:
                      maxLength: 63
                      pattern: ^([A-Za-z0-9]([-A-Za-z0-9_.]*[A-Za-z0-9])?)?$
                      type: string
                    description: Labels, in addition to the operator's own.
                    maxProperties: 32
                    type: object
                    x-kubernetes-validations:
                    - message: a key is not valid; use up to 63 letters, digits, '-', '_' and '.', after an optional DNS name and '/'
                      rule: self.all(key, key.matches('^([a-z0-9][-a-z0-9.]*/)?[A-Za-z0-9]([-A-Za-z0-9_.]{0,61}[A-Za-z0-9])?$'))
                    - message: the prefix quorate.dev/, and app.kubernetes.io/name, instance, component and managed-by are reserved for the operator; use another key
                      rule: self.all(key, !key.startsWith('quorate.dev/')) && !('app.kubernetes.io/name' in self || 'app.kubernetes.io/instance' in self || 'app.kubernetes.io/component' in self || 'app.kubernetes.io/managed-by' in self)
                  priorityClassName:
                    description: The priority class of the pods.
                    maxLength: 253
                    minLength: 1
                    nullable: true
                    type: string
                  serviceAccountName:
                    description: 'The service account of the pods. Its token is never mounted. Absent: `default`.'
                    maxLength: 253
                    minLength: 1
                    nullable: true
                    pattern: ^[a-z0-9]([-a-z0-9.]*[a-z0-9])?$
                    type: string
                  user:
                    description: 'Who chooses the user and group of the pods. Absent: `Fixed`.'
                    enum:
                    - Fixed
                    - Platform
                    type: string
                type: object
              rateReset:
                description: 'Whether `POST /rate/reset` is enabled. Every client can then reset its own quota, unless `clients` asks for tokens. Absent: false.'
                nullable: true
                type: boolean
              recovery:
                default:
                  replaceLostDiskAfter: 2m
                description: How the operator recovers from losses.
                properties:
                  replaceLostDiskAfter:
                    default: 2m
                    description: 'When a pod returns with an empty disk, its old member is replaced after being unreachable for this long: 10s to 24h.'
                    maxLength: 40
                    pattern: ^([0-9]+(w|d|h|m|s|ms))+$
                    type: string
                    x-kubernetes-validations:
                    - message: is out of bounds; give 10s to 24h
                      rule: 'self.matches(''^[0-9]+w$'') ? int(self.replace(''w'', '''')) >= 1 && int(self.replace(''w'', '''')) <= 0 : self.matches(''^[0-9]+d$'') ? int(self.replace(''d'', '''')) >= 1 && int(self.replace(''d'', '''')) <= 1 : self.matches(''[dw]'') ? false : duration(self) >= duration(''10s'') && duration(self) <= duration(''24h'')'
                  replaceLostDiskInterval:
                    description: 'The minimum time between two replacements of lost disks, from 10s to 24h. It protects the data from a failure that wipes one disk after another. It does not apply to a disk whose claim was deleted. Absent: 1h.'
                    maxLength: 40
                    nullable: true
                    pattern: ^([0-9]+(w|d|h|m|s|ms))+$
                    type: string
                    x-kubernetes-validations:
                    - message: is out of bounds; give 10s to 24h
                      rule: 'self.matches(''^[0-9]+w$'') ? int(self.replace(''w'', '''')) >= 1 && int(self.replace(''w'', '''')) <= 0 : self.matches(''^[0-9]+d$'') ? int(self.replace(''d'', '''')) >= 1 && int(self.replace(''d'', '''')) <= 1 : self.matches(''[dw]'') ? false : duration(self) >= duration(''10s'') && duration(self) <= duration(''24h'')'
                type: object
              redisProtocol:
                description: 'Whether the pods and the Services for clients serve the Redis protocol, on the port `redis` (6379). Every client can then change all keys, unless `clients` asks for tokens. A change replaces the pods. Absent: false.'
                nullable: true
                type: boolean
              replaceMembers:
                description: Members to replace, one at a time. Each leaves the cluster, its volume is deleted, and its pod joins again with a new one. `kubectl quorate replace` adds an entry.
                items:
                  description: A request to replace one member and its volume.
                  properties:
                    claimUID:
                      description: The `metadata.uid` of the pod's claim. The entry has no effect once the pod has another claim, so it can stay.
                      maxLength: 36
                      pattern: ^[0-9a-f]{8}(-[0-9a-f]{4}){3}-[0-9a-f]{12}$
                      type: string
                    pod:
                      description: The name of the member's pod, such as `edge-1`.
                      maxLength: 63
                      pattern: ^[a-z][-a-z0-9]*-[0-9]+$
                      type: string
                  required:
                  - claimUID
                  - pod
                  type: object
                maxItems: 9
                type: array
                x-kubernetes-list-map-keys:
                - pod
                x-kubernetes-list-type: map
              replicas:
                default: 3
                description: The number of pods. One, three or five of them vote, because an even number of voters is no safer. The other pods are learners.
                format: int32
                maximum: 9.0
                minimum: 1.0
                type: integer
              resources:
                default:
                  requests:
                    cpu: 100m
                    memory: 256Mi
                description: CPU and memory of each pod.
                properties:
                  limits:
                    description: The most that a pod may use. The kernel kills a process that exceeds the memory limit.
                    maxProperties: 8
                    properties:
                      cpu:
                        description: CPU, in cores. A quantity, such as `2`, `0.5` or `500m`.
                        maxItems: 0
                        maxLength: 24
                        maxProperties: 0
                        minItems: 1
                        minProperties: 1
                        minimum: 0.0
                        not:
                          enum:
                          - true
                          - false
                        pattern: ^\+?([0-9]+(\.[0-9]*)?|\.[0-9]+)([KMGTPE]i|[numkMGTPE]|[eE][-+]?[0-9]{1,2})?$
                        x-kubernetes-preserve-unknown-fields: true
                      ephemeral-storage:
                        description: Local disk space, in bytes. A quantity, such as `512Mi` or `1.5Gi`.
                        maxLength: 24
                        minimum: 0.0
                        nullable: true
                        pattern: ^\+?([0-9]+(\.[0-9]*)?|\.[0-9]+)([KMGTPE]i|[numkMGTPE]|[eE][-+]?[0-9]{1,2})?$
                        x-kubernetes-int-or-string: true
                      memory:
                        description: Memory, in bytes. A quantity, such as `512Mi` or `1.5Gi`.
                        maxLength: 24
                        minimum: 0.0
                        nullable: true
                        pattern: ^\+?([0-9]+(\.[0-9]*)?|\.[0-9]+)([KMGTPE]i|[numkMGTPE]|[eE][-+]?[0-9]{1,2})?$
                        x-kubernetes-int-or-string: true
                    type: object
                    x-kubernetes-preserve-unknown-fields: true
                  requests:
                    description: What the scheduler reserves. A request must not exceed its limit.
                    maxProperties: 8
                    properties:
                      cpu:
                        description: CPU, in cores. A quantity, such as `2`, `0.5` or `500m`.
                        maxItems: 0
                        maxLength: 24
                        maxProperties: 0
                        minItems: 1
                        minProperties: 1
                        minimum: 0.0
                        not:
                          enum:
                          - true
                          - false
                        pattern: ^\+?([0-9]+(\.[0-9]*)?|\.[0-9]+)([KMGTPE]i|[numkMGTPE]|[eE][-+]?[0-9]{1,2})?$
                        x-kubernetes-preserve-unknown-fields: true
                      ephemeral-storage:
                        description: Local disk space, in bytes. A quantity, such as `512Mi` or `1.5Gi`.
                        maxLength: 24
                        minimum: 0.0
                        nullable: true
                        pattern: ^\+?([0-9]+(\.[0-9]*)?|\.[0-9]+)([KMGTPE]i|[numkMGTPE]|[eE][-+]?[0-9]{1,2})?$
                        x-kubernetes-int-or-string: true
                      memory:
                        description: Memory, in bytes. A quantity, such as `512Mi` or `1.5Gi`.
                        maxLength: 24
                        minimum: 0.0
                        nullable: true
                        pattern: ^\+?([0-9]+(\.[0-9]*)?|\.[0-9]+)([KMGTPE]i|[numkMGTPE]|[eE][-+]?[0-9]{1,2})?$
                        x-kubernetes-int-or-string: true
                    type: object
                    x-kubernetes-preserve-unknown-fields: true
                type: object
                x-kubernetes-validations:
                - message: a request must not exceed its limit; lower the request, or raise the limit
                  rule: '!has(self.requests) || !has(self.limits) || !has(self.requests.memory) || !has(self.limits.memory) || (self.requests.memory == string(self.requests.memory) ? quantity(self.requests.memory) : quantity(''0'').add(int(self.requests.memory))).compareTo((self.limits.memory == string(self.limits.memory) ? quantity(self.limits.memory) : quantity(''0'').add(int(self.limits.memory)))) <= 0'
              restore:
                description: 'The backup from which a new cluster starts. Ignored if the cluster or its claims have data. Absent: the cluster starts empty.'
                nullable: true
                properties:
                  claimName:
                    description: 'The claim that contains the path. Absent: `spec.backup.claimName`.'
                    maxLength: 253
                    minLength: 1
                    nullable: true
                    type: string
                  from:
                    description: '`s3://BUCKET/KEY`, or a path in a claim. With `/` at the end: the newest backup in that directory. Absent: the cluster waits for `kubectl quorate restore`.'
                    maxLength: 512
                    minLength: 1
                    nullable: true
                    pattern: ^(s3://)?[A-Za-z0-9._=-]+(/[A-Za-z0-9._=-]+)*/?$
                    type: string
                  lockPause:
                    description: 'How long the new cluster grants no locks and slots, from 0s to 24h. Clients may still hold some that they acquired after the backup. Absent: the longest `ttl` plus `lockDelay` ever granted, at least 1m.'
                    maxLength: 40
                    nullable: true
                    pattern: ^([0-9]+(w|d|h|m|s|ms))+$
                    type: string
                    x-kubernetes-validations:
                    - message: is out of bounds; give 0s to 24h
                      rule: 'self.matches(''^[0-9]+w$'') ? int(self.replace(''w'', '''')) >= 0 && int(self.replace(''w'', '''')) <= 0 : self.matches(''^[0-9]+d$'') ? int(self.replace(''d'', '''')) >= 0 && int(self.replace(''d'', '''')) <= 1 : self.matches(''[dw]'') ? false : duration(self) >= duration(''0s'') && duration(self) <= duration(''24h'')'
                  optional:
                    description: Whether a new cluster starts empty if the directory `from` has no backup. `from` must then end with `/`. A cluster that has lost its data never starts empty.
                    nullable: true
                    type: boolean
                  s3:
                    description: 'How to reach S3. Absent: as `spec.backup.s3` says.'
                    nullable: true
                    properties:
                      caSecretName:
                        description: 'A Secret whose `ca.crt` verifies the endpoint. Absent: the public CAs in the image.'
                        maxLength: 253
                        minLength: 1
                        nullable: true
                        type: string
                      credentialsSecretName:
                        description: 'A Secret with `AWS_ACCESS_KEY_ID` and `AWS_SECRET_ACCESS_KEY`. Absent: IRSA, EKS Pod Identity, or what `env` names.'
                        maxLength: 253
                        minLength: 1
                        nullable: true
                        type: string
                      endpoint:
                        description: The URL of a storage other than Amazon S3.
                        maxLength: 256
                        nullable: true
                        pattern: ^https?://[^ $@]+$
                        type: string
                      env:
                        additionalProperties:
                          maxLength: 2048
                          type: string
                        description: 'More environment variables: only `AWS_*`, `HTTPS_PROXY` and `NO_PROXY`. For the keys, the endpoint and the region, use their own fields.'
                        maxProperties: 16
                        type: object
                        x-kubernetes-validations:
                        - message: a name is not valid; use AWS_*, HTTPS_PROXY or NO_PROXY
                          rule: self.all(key, key.matches('^(AWS_[A-Z0-9_]{1,60}|HTTPS_PROXY|NO_PROXY)$'))
                        - message: keys, endpoint and region have their own fields; use credentialsSecretName, endpoint and region
                          rule: self.all(key, !key.matches('^AWS_(ACCESS_KEY_ID|SECRET_ACCESS_KEY|ENDPOINT_URL|REGION)$'))
                      region:
                        description: 'The region of the bucket. Absent: `us-east-1`.'
                        maxLength: 63
                        nullable: true
                        pattern: ^[A-Za-z0-9_-]+$
                        type: string
                    type: object
                type: object
                x-kubernetes-validations:
                - message: optional needs a directory; end from with /
                  rule: '!has(self.optional) || !self.optional || (has(self.from) && self.from.endsWith(''/''))'
              rollout:
                default:
                  progressDeadline: 10m
                  strategy: Automatic
                description: How pods are replaced after a change.
                properties:
                  progressDeadline:
                    default: 10m
                    description: The time after which an operation is reported as stalled, from 30s to 24h. The operation still continues. The deadline is extended by twice `drainDelay`, if that is set, and by the time that a pod has waited for running responses.
                    maxLength: 40
                    pattern: ^([0-9]+(w|d|h|m|s|ms))+$
                    type: string
                    x-kubernetes-validations:
                    - message: is out of bounds; give 30s to 24h
                      rule: 'self.matches(''^[0-9]+w$'') ? int(self.replace(''w'', '''')) >= 1 && int(self.replace(''w'', '''')) <= 0 : self.matches(''^[0-9]+d$'') ? int(self.replace(''d'', '''')) >= 1 && int(self.replace(''d'', '''')) <= 1 : self.matches(''[dw]'') ? false : duration(self) >= duration(''30s'') && duration(self) <= duration(''24h'')'
                  strategy:
                    default: Automatic
                    description: Who replaces the pods.
                    enum:
                    - Automatic
                    - Manual
                    type: string
                type: object
              service:
                description: The Services for clients.
                nullable: true
                properties:
                  annotations:
                    additionalProperties:
                      maxLength: 4096
                      type: string
                    description: The annotations of the Service, such as those that configure a load balancer.
                    maxProperties: 32
                    type: object
                    x-kubernetes-validations:
                    - message: a key is not valid; use up to 63 letters, digits, '-', '_' and '.', after an optional DNS name and '/'
                      rule: self.all(key, key.matches('(?i)^([a-z0-9][-a-z0-9.]*/)?[A-Za-z0-9]([-A-Za-z0-9_.]{0,61}[A-Za-z0-9])?$'))
                    - message: the prefix quorate.dev/, and app.kubernetes.io/name, instance, component and managed-by are reserved for the operator; use another key
                      rule: self.all(key, !key.startsWith('quorate.dev/')) && !('app.kubernetes.io/name' in self || 'app.kubernetes.io/instance' in self || 'app.kubernetes.io/component' in self || 'app.kubernetes.io/managed-by' in self)
                  headless:
                    default: false
                    description: Whether there is also the headless Service `NAME-ready--peers`. Its name resolves to all ready pods, so that gRPC clients can spread their requests.
                    type: boolean
                  trafficDistribution:
                    description: 'Which pods the Service prefers. `PreferSameZone` and `PreferSameNode` need Kubernetes 1.34. Absent: none.'
                    enum:
                    - PreferClose
                    - PreferSameZone
                    - PreferSameNode
                    type: string
                  type:
                    description: 'The type of the Service that has the cluster''s name. Absent: `ClusterIP`.'
                    enum:
                    - ClusterIP
                    - NodePort
                    - LoadBalancer
                    type: string
                type: object
              storage:
                default:
                  retention:
                    onDelete: Retain
                    onScaleDown: Delete
                  size: 1Gi
                description: The volume of each pod.
                properties:
                  retention:
                    default:
                      onDelete: Retain
                      onScaleDown: Delete
                    description: Whether volumes are kept when they are no longer used.
                    properties:
                      onDelete:
                        default: Retain
                        description: What happens to the volumes when the cluster is deleted.
                        enum:
                        - Retain
                        - Delete
                        type: string
                      onScaleDown:
                        default: Delete
                        description: What happens to a volume after its member was removed by scaling down.
                        enum:
                        - Retain
                        - Delete
                        type: string
                    type: object
                  size:
                    default: 1Gi
                    description: The size of the volume, at least 256Mi. It can grow if the storage class allows volume expansion, but cannot shrink below `status.capacity.storage`. A quantity, such as `512Mi` or `1.5Gi`.
                    maxLength: 24
                    minimum: 0.0
                    nullable: true
                    pattern: ^\+?([0-9]+(\.[0-9]*)?|\.[0-9]+)([KMGTPE]i|[numkMGTPE]|[eE][-+]?[0-9]{1,2})?$
                    x-kubernetes-int-or-string: true
                    x-kubernetes-validations:
                    - message: is too small; give at least 256Mi
                      rule: '(self == string(self) ? quantity(self) : quantity(''0'').add(int(self))).compareTo(quantity(''256Mi'')) >= 0'
                  storageClassName:
                    description: The storage class. Defaults to the default class of the Kubernetes cluster. A change replaces the members whose volumes have another class, one at a time. Removing the field keeps the volumes.
                    maxLength: 253
                    minLength: 1
                    nullable: true
                    type: string
                type: object
              streamDrainTimeout:
                description: 'How long a stopping pod waits after `drainDelay` for responses to end. This matters for bindings that read costs from responses, or whose requests have a concurrency limit. Give 0s to 1h. Absent: 2m, or 12s if `podTemplate.generation` is below 3. With one replica, the exact value 2m is shortened to 12s, because Envoy may have no pod to call during the wait. The pods'' grace period is `drainDelay + streamDrainTimeout + 20s`.'
                maxLength: 40
                nullable: true
                pattern: ^([0-9]+(w|d|h|m|s|ms))+$
                type: string
                x-kubernetes-validations:
                - message: is out of bounds; give 0s to 1h
                  rule: 'self.matches(''^[0-9]+w$'') ? int(self.replace(''w'', '''')) >= 0 && int(self.replace(''w'', '''')) <= 0 : self.matches(''^[0-9]+d$'') ? int(self.replace(''d'', '''')) >= 0 && int(self.replace(''d'', '''')) <= 0 : self.matches(''[dw]'') ? false : duration(self) >= duration(''0s'') && duration(self) <= duration(''1h'')'
              tenants:
                description: 'In which domains other namespaces may set quotas. If there are any tenants, `allowedNamespaces` gives each namespace only the domain of the same name: the namespace `shop` gets the domain `shop`.'
                items:
                  description: The domains in which some namespaces may set quotas.
                  properties:
                    domains:
                      description: The domains.
                      items:
                        maxLength: 128
                        minLength: 1
                        type: string
                      maxItems: 32
                      minItems: 1
                      type: array
                      x-kubernetes-list-type: set
                    namespaceSelector:
                      description: Selects namespaces by their labels.
                      properties:
                        matchExpressions:
                          description: Requirements for labels. All must hold.
                          items:
                            properties:
                              key:
                                description: The key whose value is used.
                                maxLength: 316
                                type: string
                              operator:
                                description: How the key's value is compared with `values`.
                                enum:
                                - In
                                - NotIn
                                - Exists
                                - DoesNotExist
                                type: string
                              values:
                                description: The values to compare with.
                                items:
                                  maxLength: 63
                                  type: string
                                maxItems: 64
                                type: array
                            required:
                            - key
                            - operator
                            type: object
                          maxItems: 16
                          type: array
                        matchLabels:
                          additionalProperties:
                            maxLength: 63
                            type: string
                          description: Labels that must have these values.
                          maxProperties: 16
                          type: object
                      type: object
                  required:
                  - domains
                  - namespaceSelector
                  type: object
                maxItems: 64
                type: array
              tls:
                description: 'How nodes encrypt what they send to each other. Absent: a new cluster encrypts, and an existing one keeps its mode.'
                nullable: true
                properties:
                  issuer:
                    default: Operator
                    description: Who issues the nodes' certificate.
                    enum:
                    - Operator
                    - CertManager
                    - Secret
                    type: string
                  issuerRef:
                    description: 'The issuer of cert-manager. Required for `issuer: CertManager`, and not allowed otherwise.'
                    nullable: true
                    properties:
                      group:
                        default: cert-manager.io
                        description: The API group of the kind.
                        maxLength: 253
                        minLength: 1
                        type: string
                      kind:
                        default: Issuer
                        description: '`Issuer`, in the cluster''s namespace, or `ClusterIssuer`.'
                        maxLength: 63
                        minLength: 1
                        type: string
                      name:
                        description: Its name.
                        maxLength: 253
                        minLength: 1
                        type: string
                    required:
                    - name
                    type: object
                  mode:
                    default: Require
                    description: Whether nodes require TLS from each other. You can change it in a running cluster without interrupting requests.
                    enum:
                    - Require
                    - Plain
                    type: string
                  rotate:
                    description: Any text. When it changes, the operator replaces all CAs, certificates and keys of the cluster.
                    maxLength: 63
                    minLength: 1
                    nullable: true
                    type: string
                  secretName:
                    description: 'The Secret with `tls.crt`, `tls.key` and `ca.crt`, in the cluster''s namespace. The certificate must contain the URI `quorate://NAMESPACE/CLUSTER/node` and the DNS name `node.quorate.internal`. Required for `issuer: Secret`, and not allowed otherwise.'
                    maxLength: 253
                    minLength: 1
                    nullable: true
                    type: string
                type: object
                x-kubernetes-validations:
                - fieldPath: .secretName
                  message: secretName is required for the issuer Secret, and only for it
                  rule: (self.issuer == 'Secret') == has(self.secretName)
                - fieldPath: .issuerRef
                  message: issuerRef is required for the issuer CertManager, and only for it
                  rule: (self.issuer == 'CertManager') == has(self.issuerRef)
              traces:
                description: 'Where the nodes send traces of requests. Absent: there are none.'
                nullable: true
                properties:
                  endpoint:
                    description: A collector that accepts OTLP over HTTP, such as `http://otel-collector.monitoring:4318`.
                    maxLength: 256
                    pattern: ^http://(\[[0-9A-Fa-f:.]+\]|[A-Za-z0-9._-]+)(:[0-9]{1,5})?(/[A-Za-z0-9._~/%-]*)?$
                    type: string
                  oneIn:
                    default: 100
                    description: 'The sampling rate: nodes trace 1 in this many requests, and also those that the caller has sampled.'
                    format: uint32
                    maximum: 1000000000.0
                    minimum: 1.0
                    type: integer
                required:
                - endpoint
                type: object
              ui:
                default: false
                description: Whether each node serves the web UI at `/ui` on its data port. Everybody who reaches the port can then see the names of clients and how much they use, unless `clients` asks for tokens.
                type: boolean
              version:
                description: The limiter's version, which is the image's tag. Upgrading the operator does not change it and restarts no pods.
                maxLength: 64
                minLength: 5
                pattern: ^[0-9]+\.[0-9]+\.[0-9]+(-[0-9A-Za-z.-]+)?$
                type: string
            required:
            - version
            type: object
          status:
            default:
              observedGeneration: -1
            description: The state of a cluster. Text fields are for `kubectl get`; programs should read `conditions`.
            nullable: true
            properties:
              backup:
                description: The results of `spec.backup`.
                nullable: true
                properties:
                  dueTime:
                    description: 'When backups are overdue, unless one succeeds before: the second scheduled time after the last success.'
                    format: date-time
                    type: string
                  lastFailure:
                    description: Why the last failed backup failed.
                    maxLength: 512
                    nullable: true
                    type: string
                  lastFailureTime:
                    description: When the last failed backup began.
                    format: date-time
                    type: string
                  lastSuccessTime:
                    description: When the last successful backup ended.
                    format: date-time
                    type: string
                  problem:
                    description: Why no backups are started now.
                    maxLength: 512
                    nullable: true
                    type: string
                type: object
              capacity:
                description: The maximum number of counters, the memory and disk space that they need, and the size of the volumes.
                nullable: true
                properties:
                  countersMax:
                    description: The maximum number of counters that is in force.
                    format: int64
                    nullable: true
                    type: integer
                  defaultCountersMax:
                    description: 'The maximum that the operator has chosen for `memoryLimit`. Absent: the maximum comes from elsewhere, such as `spec.countersMax`, and does not follow the limit.'
                    format: int64
                    nullable: true
                    type: integer
                  memoryLimit:
                    description: The smallest memory limit in the spec and the pods. A quantity, such as `512Mi` or `1.5Gi`.
                    maxLength: 24
                    minimum: 0.0
                    nullable: true
                    pattern: ^\+?([0-9]+(\.[0-9]*)?|\.[0-9]+)([KMGTPE]i|[numkMGTPE]|[eE][-+]?[0-9]{1,2})?$
                    x-kubernetes-int-or-string: true
                  memoryNeeded:
                    description: The memory that a pod needs at its peak when all counters are in use. A quantity, such as `512Mi` or `1.5Gi`.
                    maxLength: 24
                    minimum: 0.0
                    nullable: true
                    pattern: ^\+?([0-9]+(\.[0-9]*)?|\.[0-9]+)([KMGTPE]i|[numkMGTPE]|[eE][-+]?[0-9]{1,2})?$
                    x-kubernetes-int-or-string: true
                  storage:
                    description: The actual size of the smallest volume. A quantity, such as `512Mi` or `1.5Gi`.
                    maxLength: 24
                    minimum: 0.0
                    nullable: true
                    pattern: ^\+?([0-9]+(\.[0-9]*)?|\.[0-9]+)([KMGTPE]i|[numkMGTPE]|[eE][-+]?[0-9]{1,2})?$
                    x-kubernetes-int-or-string: true
                  storageNeeded:
                    description: The volume that a pod needs when all counters are in use. A quantity, such as `512Mi` or `1.5Gi`.
                    maxLength: 24
                    minimum: 0.0
                    nullable: true
                    pattern: ^\+?([0-9]+(\.[0-9]*)?|\.[0-9]+)([KMGTPE]i|[numkMGTPE]|[eE][-+]?[0-9]{1,2})?$
                    x-kubernetes-int-or-string: true
                type: object
              certificateExpiresAt:
                description: When the nodes' peer certificate expires. It is renewed after two thirds of its lifetime, unless no operator manages the cluster.
                format: date-time
                type: string
              clusterId:
                description: The cluster's id, chosen once when it is created. Its nodes report the same id.
                maxLength: 32
                nullable: true
                type: string
              conditions:
                description: '`Ready`, `Progressing`, `Degraded`, `QuorumHealthy`, `Upgradeable`, `Encrypted` and `ClocksSynchronized`; `BackedUp` with `spec.backup`; `Reconciling` or `Stalled` while the cluster does not match its spec.'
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
              featureLevel:
                description: 'A number for the set of features that the cluster offers: the highest level that all members support.'
                format: int64
                nullable: true
                type: integer
              leader:
                description: The leader's pod.
                maxLength: 63
                nullable: true
                type: string
              members:
                description: The nodes that belong to the cluster, according to the committed Raft configuration.
                items:
                  description: One member.
                  properties:
                    id:
                      description: Its Raft id, which identifies its disk.
                      maxLength: 16
                      type: string
                    lag:
                      description: 'The approximate number of log entries by which it lags behind the leader: 0 (up to 1000, which counts as caught up), 1000, 10000 and so on.'
                      format: int64
                      nullable: true
                      type: integer
                    pod:
                      description: The name of its pod.
                      maxLength: 63
                      type: string
                    reachable:
                      description: Whether the leader receives messages from it.
                      type: boolean
                    role:
                      description: Its role in Raft.
                      enum:
                      - Voter
                      - Learner
                      type: string
                    version:
                      description: The version of Quorate that it runs.
                      maxLength: 64
                      nullable: true
                      type: string
                  required:
                  - id
                  - pod
                  - reachable
                  - role
                  type: object
                maxItems: 32
                type: array
                x-kubernetes-list-map-keys:
                - id
                x-kubernetes-list-type: map
              nextSteps:
                description: What the operator will do next, in this order.
                items:
                  maxLength: 256
                  type: string
                maxItems: 5
                type: array
              observed:
                description: The storage class and the restart that the operator has seen last, and what remains to be replaced for them.
                nullable: true
                properties:
                  outdatedClaims:
                    default: []
                    description: The uids of the claims to replace, because the storage class has changed.
                    items:
                      maxLength: 253
                      type: string
                    maxItems: 32
                    type: array
                  outdatedPods:
                    default: []
                    description: The uids of the pods that the operator has yet to restart.
                    items:
                      maxLength: 253
                      type: string
                    maxItems: 32
                    type: array
                  restartedAt:
                    description: The time of the last `kubectl rollout restart`.
                    maxLength: 253
                    nullable: true
                    type: string
                  storageClassName:
                    description: The last value of `spec.storage.storageClassName` that has taken effect.
                    maxLength: 253
                    nullable: true
                    type: string
                type: object
              observedGeneration:
                description: The generation of the spec that this status describes.
                format: int64
                nullable: true
                type: integer
              operation:
                description: The operation in progress. It is recorded before its first step.
                nullable: true
                properties:
                  kind:
                    description: The kind of operation.
                    enum:
                    - Found
                    - ScaleUp
                    - ScaleDown
                    - ReplacePod
                    - ReclaimClaim
                    - ReplaceMember
                    type: string
                  pod:
                    description: The pod that it changes; absent if it changes the whole cluster.
                    maxLength: 63
                    nullable: true
                    type: string
                  replicas:
                    description: The number of pods after the operation; only for scaling.
                    format: int32
                    nullable: true
                    type: integer
                  startedAt:
                    description: When it started, or when it continued after `spec.paused`.
                    format: date-time
                    type: string
                  waitsFor:
                    description: What it waits for; absent while it makes progress.
                    maxLength: 256
                    nullable: true
                    type: string
                required:
                - kind
                - startedAt
                type: object
              policies:
                description: The policies of this cluster.
                nullable: true
                properties:
                  bindings:
                    description: The bindings that the cluster has from the operator. Absent if there are none.
                    nullable: true
                    properties:
                      clusterId:
                        default: ''
                        description: The id of the cluster in which the operator manages them.
                        maxLength: 32
                        type: string
                      count:
                        default: 0
                        description: The number of objects of this kind that the cluster has from the operator.
                        format: int64
                        type: integer
                      retainedCount:
                        default: 0
                        description: The number of objects from before an adoption or a restore. They stay in force although their resources have not been applied yet.
                        format: int64
                        type: integer
                    type: object
                  clusterId:
                    description: The id of the cluster whose policies the operator manages. Another id means an adoption or a restore.
                    maxLength: 32
                    nullable: true
                    type: string
                  enforced:
                    description: 'Policies that every live member enforces, and all policies: `14/14`.'
                    maxLength: 16
                    nullable: true
                    type: string
                  overrides:
                    description: The overrides of these policies.
                    nullable: true
                    properties:
                      clusterId:
                        default: ''
                        description: The id of the cluster in which the operator manages them.
                        maxLength: 32
                        type: string
                      count:
                        default: 0
                        description: The number of objects of this kind that the cluster has from the operator.
                        format: int64
                        type: integer
                      retainedCount:
                        default: 0
                        description: The number of objects from before an adoption or a restore. They stay in force although their resources have not been applied yet.
                        format: int64
                        type: integer
                    type: object
                  retained:
                    description: Policies from before an adoption or a restore, as `namespace/name`. They stay in force although their resources have not been applied yet. At most 64 are listed.
                    items:
                      maxLength: 507
                      type: string
                    maxItems: 64
                    type: array
                  retainedCount:
                    description: The number of retained policies; absent if there are none.
                    format: int64
                    nullable: true
                    type: integer
                  revision:
                    default: 0
                    description: The revision of the cluster's policies.
                    format: int64
                    minimum: 0.0
                    type: integer
                type: object
              ready:
                description: 'Healthy voters and the desired number of voters: `3/3`.'
                maxLength: 16
                nullable: true
                type: string
              readyReplicas:
                default: 0
                description: The number of pods that are ready.
                format: int32
                type: integer
              replicas:
                default: 0
                description: The number of pods.
                format: int32
                type: integer
              restore:
                description: The restore that is pending, or from which the cluster started.
                nullable: true
                properties:
                  backupTime:
                    description: The time of the data in `file`. What the lost cluster decided later is missing.
                    format: date-time
                    type: string
                  completed:
                    default: false
                    description: Whether the cluster was restored.
                    type: boolean
                  completionTime:
                    description: When the cluster was restored.
                    format: date-time
                    type: string
                  failure:
                    description: Why the restore fails.
                    maxLength: 512
                    nullable: true
                    type: string
                  file:
                    description: The backup that `spec.restore` has used.
                    maxLength: 512
                    nullable: true
                    type: string
                  from:
                    description: The backup, or the directory whose newest backup is used.
                    maxLength: 512
                    type: string
                  noBackup:
                    description: Whether an optional restore has found no backup, so that the cluster has started empty.
                    nullable: true
                    type: boolean
                required:
                - from
                type: object
              selector:
                description: The selector of the pods, for `kubectl scale` and autoscalers.
                maxLength: 256
                nullable: true
                type: string
              term:
                description: The leader's term.
                format: int64
                nullable: true
                type: integer
              version:
                description: The versions of the members.
                nullable: true
                properties:
                  running:
                    description: The lowest version that a member runs.
                    maxLength: 64
                    nullable: true
                    type: string
                  target:
                    description: The desired version.
                    maxLength: 64
                    type: string
                required:
                - target
                type: object
              voters:
                description: The number of voters.
                nullable: true
                properties:
                  current:
                    description: The current number.
                    format: int32
                    type: integer
                  desired:
                    description: 'The desired number: the largest odd number of at most five that the pods allow.'
                    format: int32
                    type: integer
                  healthy:
                    description: The number of voters that are reachable and caught up.
                    format: int32
                    type: integer
                required:
                - current
                - desired
                - healthy
                type: object
            type: object
        required:
        - spec
        title: RateLimitCluster
        type: object
        x-kubernetes-validations:
        - message: 'metadata.name: use at most 40 lower case letters, digits and ''-'', starting with a letter; the names of pods and Services contain it'
          rule: self.metadata.name.size() <= 40 && self.metadata.name.matches('^[a-z]([-a-z0-9]*[a-z0-9])?$')
        - message: 'metadata.name: must not end in -peers, the suffix of the Service through which nodes find each other; use another name'
          rule: '!self.metadata.name.endsWith(''-peers'')'
        - message: 'spec.podTemplate.generation: 2 requires version 0.2 or later; remove the field'
          rule: '!has(self.spec.podTemplate) || !has(self.spec.podTemplate.generation) || self.spec.podTemplate.generation == 1 || !self.spec.version.matches(''^0*0[.]0*[01][.]'')'
        - message: spec.tls, spec.clients, spec.ui and spec.traces require version 0.2 or later, and generation 2 of the pod template
          rule: (!has(self.spec.clients) && (!has(self.spec.tls) || self.spec.tls.mode == 'Plain') && (!has(self.spec.ui) || !self.spec.ui) && !has(self.spec.traces)) || (!self.spec.version.matches('^0*0[.]0*[01][.]') && (!has(self.spec.podTemplate) || !has(self.spec.podTemplate.generation) || self.spec.podTemplate.generation != 1))
        - message: spec.clientThreads requires version 0.3 or later
          rule: '!has(self.spec.clientThreads) || !self.spec.version.matches(''^0*0[.]0*[012][.]'')'
        - message: spec.countersMax requires version 0.3 or later
          rule: '!has(self.spec.countersMax) || !self.spec.version.matches(''^0*0[.]0*[012][.]'')'
        - message: spec.redisProtocol requires version 0.3 or later
          rule: '!has(self.spec.redisProtocol) || !self.spec.redisProtocol || !self.spec.version.matches(''^0*0[.]0*[012][.]'')'
        - message: spec.restore.optional requires version 0.4 or later
          rule: '!has(self.spec.restore) || !has(self.spec.restore.optional) || !self.spec.version.matches(''^0*0[.]0*[0123][.]'')'
        - message: 'spec.streamDrainTimeout and spec.podTemplate.generation: 3 require version 0.6 or later'
          rule: (!has(self.spec.streamDrainTimeout) && (!has(self.spec.podTemplate) || !has(self.spec.podTemplate.generation) || self.spec.podTemplate.generation < 3)) || !self.spec.version.matches('^0*0[.]0*[0-5][.]')
        - message: 'spec.storage.size: volumes cannot shrink; give at least status.capacity.storage'
          rule: '!(has(oldSelf.status) && has(oldSelf.status.capacity) && has(oldSelf.status.capacity.storage)) || (self.spec.storage.size == string(self.spec.storage.size) ? quantity(self.spec.storage.size) : quantity(''0'').add(int(self.spec.storage.size))).compareTo((oldSelf.spec.storage.size == string(oldSelf.spec.storage.size) ? quantity(oldSelf.spec.storage.size) : quantity(''0'').add(int(oldSelf.spec.storage.size)))) >= 0 || (self.spec.storage.size == string(self.spec.storage.size) ? quantity(self.spec.storage.size) : quantity(''0'').add(int(self.spec.storage.size))).compareTo((oldSelf.status.capacity.storage == string(oldSelf.status.capacity.storage) ? quantity(oldSelf.status.capacity.storage) : quantity(''0'').add(int(oldSelf.status.capacity.storage)))) >= 0'
        - message: 'spec.diskReserve: is too large; give at most half of spec.storage.size'
          rule: '!has(self.spec.diskReserve) || (self.spec.diskReserve == string(self.spec.diskReserve) ? quantity(self.spec.diskReserve) : quantity(''0'').add(int(self.spec.diskReserve))).add((self.spec.diskReserve == string(self.spec.diskReserve) ? quantity(self.spec.diskReserve) : quantity(''0'').add(int(self.spec.diskReserve)))).compareTo((self.spec.storage.size == string(self.spec.storage.size) ? quantity(self.spec.storage.size) : quantity(''0'').add(int(self.spec.storage.size)))) <= 0'
        - message: spec.backup and spec.restore require version 0.3 or later, and generation 2 of the pod template
          rule: (!has(self.spec.backup) && !has(self.spec.restore)) || (!self.spec.version.matches('^0*0[.]0*[012][.]') && (!has(self.spec.podTemplate) || !has(self.spec.podTemplate.generation) || self.spec.podTemplate.generation != 1))
    served: true
    storage: true
    subresources:
      scale:
        labelSelectorPath: .status.selector
        specReplicasPath: .spec.replicas
        statusReplicasPath: .status.replicas
      status: {}
---
# Source: quorate/templates/rbac.yaml
apiVersion: rbac.authorization.k8s.io/v1
kind: ClusterRole
metadata:
  name: quorate-operator
  labels:
    app.kubernetes.io/name: quorate-operator
    app.kubernetes.io/instance: quorate
    app.kubernetes.io/version: "0.6.0"
rules:
- apiGroups: [quorate.dev]
  resources: [ratelimitclusters]
  verbs: [get, list, watch]
- apiGroups: [quorate.dev]
  resources: [quotapolicies, quotaoverrides, quotabindings]
  verbs: [list, watch]
- apiGroups: [quorate.dev]
  resources: [ratelimitclusters/status, quotapolicies/status, quotaoverrides/status, quotabindings/status]
  verbs: [patch]
# Objects that block their owner's deletion need it where owner references are checked.
- apiGroups: [quorate.dev]
  resources: [ratelimitclusters/finalizers]
  verbs: [update]
# "delete" is for a storage class or size that is corrected before any volume exists.
- apiGroups: [apps]
  resources: [statefulsets]
  verbs: [get, list, watch, create, patch, delete]
# "delete" is for the headless Service of `spec.service.headless`.
- apiGroups: [""]
  resources: [services]
  verbs: [get, list, watch, create, patch, delete]
# Its owner reference differs between generations of pods. Where these are checked, changing one needs "delete".
- apiGroups: [networking.k8s.io]
  resources: [networkpolicies]
  verbs: [get, list, watch, create, patch, delete]
- apiGroups: [policy]
  resources: [poddisruptionbudgets]
  verbs: [get, list, watch, create, patch, delete]
# Scheduled backups, and restores.
- apiGroups: [batch]
  resources: [cronjobs]
  verbs: [get, create, patch, delete]
- apiGroups: [batch]
  resources: [jobs]
  verbs: [get, list, watch, create, delete]
# The record of the bootstrap. Only its metadata changes. It is deleted only to restore a cluster that has lost all data.
- apiGroups: [""]
  resources: [configmaps]
  verbs: [get, create, patch, delete]
- apiGroups: [""]
  resources: [pods]
  verbs: [list, watch, delete]
- apiGroups: [""]
  resources: [pods/eviction]
  verbs: [create]
- apiGroups: [""]
  resources: [persistentvolumeclaims]
  verbs: [list, watch, patch, delete]
# To replace no volume for a storage class that does not exist.
- apiGroups: [storage.k8s.io]
  resources: [storageclasses]
  verbs: [get]
# The certificates and keys that nodes mount, and those of another issuer. Listing is not allowed.
- apiGroups: [""]
  resources: [secrets]
  verbs: [get, create, patch]
- apiGroups: [cert-manager.io]
  resources: [certificates]
  verbs: [get, create, patch]
# The labels by which `spec.tenants` selects namespaces. A Role cannot allow watching them.
- apiGroups: [""]
  resources: [namespaces]
  verbs: [list, watch]
# To report a node that is down, and a majority of the voters on one node or in one zone.
- apiGroups: [""]
  resources: [nodes]
  verbs: [list]
# To report why Kubernetes cannot create or start a pod, a volume or a Job.
- apiGroups: [""]
  resources: [events]
  verbs: [list]
- apiGroups: [events.k8s.io]
  resources: [events]
  verbs: [create, patch]
# The routes of QuotaBindings, and the objects that make Envoy Gateway send their requests to a cluster.
- apiGroups: [gateway.networking.k8s.io]
  resources: [httproutes, gateways, listenersets, backendtlspolicies]
  verbs: [list, watch]
- apiGroups: [gateway.networking.k8s.io]
  resources: [referencegrants]
  verbs: [list, watch, create, patch, delete]
- apiGroups: [gateway.envoyproxy.io]
  resources: [envoyextensionpolicies]
  verbs: [list, watch, create, patch, delete]
# An invalid one breaks its routes, which their bindings report.
- apiGroups: [gateway.envoyproxy.io]
  resources: [securitypolicies, backendtrafficpolicies]
  verbs: [list, watch]
# It is an owner of the extension policies whose cluster is in another namespace, so that they outlast their bindings.
- apiGroups: [apiextensions.k8s.io]
  resources: [customresourcedefinitions]
  resourceNames: [quotabindings.quorate.dev]
  verbs: [get]
---
# Source: quorate/templates/userroles.yaml
# Whoever has one of Kubernetes' roles view, edit or admin in a namespace gets the same for the objects of Quorate there.
apiVersion: rbac.authorization.k8s.io/v1
kind: ClusterRole
metadata:
  name: quorate-operator-view
  labels:
    app.kubernetes.io/name: quorate-operator
    app.kubernetes.io/instance: quorate
    app.kubernetes.io/version: "0.6.0"
    rbac.authorization.k8s.io/aggregate-to-view: "true"
    rbac.authorization.k8s.io/aggregate-to-edit: "true"
    rbac.authorization.k8s.io/aggregate-to-admin: "true"
rules:
- apiGroups: [quorate.dev]
  resources: [ratelimitclusters, quotapolicies, quotaoverrides, quotabindings]
  verbs: [get, list, watch]
- apiGroups: [quorate.dev]
  resources: [ratelimitclusters/scale, ratelimitclusters/status, quotapolicies/status, quotaoverrides/status, quotabindings/status]
  verbs: [get]
---
# Source: quorate/templates/userroles.yaml
apiVersion: rbac.authorization.k8s.io/v1
kind: ClusterRole
metadata:
  name: quorate-operator-edit
  labels:
    app.kubernetes.io/name: quorate-operator
    app.kubernetes.io/instance: quorate
    app.kubernetes.io/version: "0.6.0"
    rbac.authorization.k8s.io/aggregate-to-edit: "true"
    rbac.authorization.k8s.io/aggregate-to-admin: "true"
rules:
- apiGroups: [quorate.dev]
  resources: [quotapolicies, quotaoverrides, quotabindings]
  verbs: [create, update, patch, delete, deletecollection]
---
# Source: quorate/templates/userroles.yaml
apiVersion: rbac.authorization.k8s.io/v1
kind: ClusterRole
metadata:
  name: quorate-operator-admin
  labels:
    app.kubernetes.io/name: quorate-operator
    app.kubernetes.io/instance: quorate
    app.kubernetes.io/version: "0.6.0"
    rbac.authorization.k8s.io/aggregate-to-admin: "true"
rules:
- apiGroups: [quorate.dev]
  resources: [ratelimitclusters]
  verbs: [create, update, patch, delete, deletecollection]
- apiGroups: [quorate.dev]
  resources: [ratelimitclusters/scale]
  verbs: [update, patch]
---
# Source: quorate/templates/rbac.yaml
apiVersion: rbac.authorization.k8s.io/v1
kind: ClusterRoleBinding
metadata:
  name: quorate-operator
  labels:
    app.kubernetes.io/name: quorate-operator
    app.kubernetes.io/instance: quorate
    app.kubernetes.io/version: "0.6.0"
roleRef: {apiGroup: rbac.authorization.k8s.io, kind: ClusterRole, name: quorate-operator}
subjects:
- {kind: ServiceAccount, name: quorate-operator, namespace: "quorate-system"}
---
# Source: quorate/templates/rbac.yaml
# Its lease, by which one of several operators acts, and the keys of all clusters.
apiVersion: rbac.authorization.k8s.io/v1
kind: Role
metadata:
  name: quorate-operator-lease
  namespace: "quorate-system"
  labels:
    app.kubernetes.io/name: quorate-operator
    app.kubernetes.io/instance: quorate
    app.kubernetes.io/version: "0.6.0"
rules:
- apiGroups: [coordination.k8s.io]
  resources: [leases]
  verbs: [create]
- apiGroups: [coordination.k8s.io]
  resources: [leases]
  resourceNames: [quorate-operator]
  verbs: [get, update]
- apiGroups: [""]
  resources: [secrets]
  verbs: [get, create, update, delete]
---
# Source: quorate/templates/rbac.yaml
apiVersion: rbac.authorization.k8s.io/v1
kind: RoleBinding
metadata:
  name: quorate-operator-lease
  namespace: "quorate-system"
  labels:
    app.kubernetes.io/name: quorate-operator
    app.kubernetes.io/instance: quorate
    app.kubernetes.io/version: "0.6.0"
roleRef: {apiGroup: rbac.authorization.k8s.io, kind: Role, name: quorate-operator-lease}
subjects:
- {kind: ServiceAccount, name: quorate-operator, namespace: "quorate-system"}
---
# Source: quorate/templates/service.yaml
apiVersion: v1
kind: Service
metadata:
  name: quorate-operator
  namespace: "quorate-system"
  labels:
    app.kubernetes.io/name: quorate-operator
    app.kubernetes.io/instance: quorate
    app.kubernetes.io/version: "0.6.0"
spec:
  selector:
    app.kubernetes.io/name: quorate-operator
    app.kubernetes.io/instance: quorate
  ports:
  - {name: http, port: 8080, targetPort: http}
---
# Source: quorate/templates/deployment.yaml
apiVersion: apps/v1
kind: Deployment
metadata:
  name: quorate-operator
  namespace: "quorate-system"
  labels:
    app.kubernetes.io/name: quorate-operator
    app.kubernetes.io/instance: quorate
    app.kubernetes.io/version: "0.6.0"
spec:
  replicas: 1
  selector:
    matchLabels:
      app.kubernetes.io/name: quorate-operator
      app.kubernetes.io/instance: quorate
  template:
    metadata:
      labels:
        app.kubernetes.io/instance: quorate
        app.kubernetes.io/name: quorate-operator
        app.kubernetes.io/version: 0.6.0
    spec:
      serviceAccountName: quorate-operator
      enableServiceLinks: false
      securityContext:
        runAsNonRoot: true
        seccompProfile:
          type: RuntimeDefault
      containers:
      - name: operator
        image: "quorate/operator:0.6.0"
        imagePullPolicy: IfNotPresent
        env:
        - {name: GATEWAY_API, value: "true"}
        - {name: ENVOY_GATEWAY_NAMESPACE, value: "envoy-gateway-system"}
        - {name: LEASE_NAME, value: "quorate-operator"}
        - {name: LEASE_NAMESPACE, value: "quorate-system"}
        - {name: LOG, value: "info"}
        - {name: LOG_FORMAT, value: json}
        - {name: METRICS_PORT, value: "8080"}
        ports:
        - {name: http, containerPort: 8080}
        livenessProbe:
          httpGet: {path: /health, port: http}
          periodSeconds: 10
        readinessProbe:
          httpGet: {path: /ready, port: http}
          periodSeconds: 5
        securityContext:
          allowPrivilegeEscalation: false
          capabilities:
            drop:
            - ALL
          readOnlyRootFilesystem: true
        resources:
          limits:
            memory: 256Mi
          requests:
            cpu: 50m
            memory: 64Mi
---
# Source: quorate/templates/admissionpolicies.yaml
# The operator may write Secrets in all namespaces, because it creates one for each cluster. This confines it to those.
apiVersion: admissionregistration.k8s.io/v1
kind: ValidatingAdmissionPolicy
metadata:
  name: quorate-operator-secrets
  labels:
    app.kubernetes.io/name: quorate-operator
    app.kubernetes.io/instance: quorate
    app.kubernetes.io/version: "0.6.0"
spec:
  matchConstraints:
    resourceRules:
    - {apiGroups: [""], apiVersions: [v1], operations: [CREATE, UPDATE], resources: [secrets]}
  matchConditions:
  - {name: operator, expression: "request.userInfo.username == 'system:serviceaccount:quorate-system:quorate-operator'"}
  validations:
  - expression: >-
      object.metadata.name.matches(request.namespace == 'quorate-system' ? 'keys$' : '-(node|backup)-keys$') &&
      (oldObject == null || request.namespace == 'quorate-system' ||
      (has(oldObject.metadata.ownerReferences) &&
      oldObject.metadata.ownerReferences.exists(owner, owner.kind == 'RateLimitCluster')))
    message: the operator may write only the keys of its clusters
  # Kubernetes puts tokens into Secrets of other types.
  - expression: object.type == 'Opaque'
    message: the operator may write only Secrets of the type Opaque
---
# Source: quorate/templates/admissionpolicies.yaml
# The operator deletes a Service only when `spec.service.headless` is turned off.
apiVersion: admissionregistration.k8s.io/v1
kind: ValidatingAdmissionPolicy
metadata:
  name: quorate-operator-services
  labels:
    app.kubernetes.io/name: quorate-operator
    app.kubernetes.io/instance: quorate
    app.kubernetes.io/version: "0.6.0"
spec:
  matchConstraints:
    resourceRules:
    - {apiGroups: [""], apiVersions: [v1], operations: [DELETE], resources: [services]}
  matchConditions:
  - {name: operator, expression: "request.userInfo.username == 'system:serviceaccount:quorate-system:quorate-operator'"}
  validations:
  - expression: oldObject.metadata.name.endsWith('-ready--peers')
    message: the operator may delete only the headless Services of its clusters
---
# Source: quorate/templates/admissionpolicies.yaml
# The operator's pods need no rights and nothing of their machine.
apiVersion: admissionregistration.k8s.io/v1
kind: ValidatingAdmissionPolicy
metadata:
  name: quorate-operator-pods
  labels:
    app.kubernetes.io/name: quorate-operator
    app.kubernetes.io/instance: quorate
    app.kubernetes.io/version: "0.6.0"
spec:
  matchConstraints:
    resourceRules:
    - {apiGroups: [apps], apiVersions: [v1], operations: [CREATE, UPDATE], resources: [statefulsets]}
    - {apiGroups: [batch], apiVersions: [v1], operations: [CREATE, UPDATE], resources: [cronjobs, jobs]}
  matchConditions:
  - {name: operator, expression: "request.userInfo.username == 'system:serviceaccount:quorate-system:quorate-operator'"}
  variables:
  - name: pod
    expression: "request.kind.kind == 'CronJob' ? dyn(object.spec).jobTemplate.spec.template.spec : dyn(object.spec).template.spec"
  validations:
  - expression: >-
      has(variables.pod.automountServiceAccountToken) && !variables.pod.automountServiceAccountToken &&
      (!has(variables.pod.volumes) || variables.pod.volumes.all(volume, has(volume.secret) || has(volume.persistentVolumeClaim)))
    message: pods of the operator must have no token of a service account, and no volumes except Secrets and claims
  - expression: >-
      (!has(variables.pod.hostNetwork) || !variables.pod.hostNetwork) &&
      (!has(variables.pod.hostPID) || !variables.pod.hostPID) &&
      (!has(variables.pod.hostIPC) || !variables.pod.hostIPC) &&
      variables.pod.containers.all(container, has(container.securityContext) &&
      has(container.securityContext.allowPrivilegeEscalation) && !container.securityContext.allowPrivilegeEscalation)
    message: pods of the operator must have no privileges on their machine
---
# Source: quorate/templates/admissionpolicies.yaml
# An EnvoyExtensionPolicy can run code in a gateway, and a ReferenceGrant can expose Secrets. The operator needs neither.
apiVersion: admissionregistration.k8s.io/v1
kind: ValidatingAdmissionPolicy
metadata:
  name: quorate-operator-gateways
  labels:
    app.kubernetes.io/name: quorate-operator
    app.kubernetes.io/instance: quorate
    app.kubernetes.io/version: "0.6.0"
spec:
  matchConstraints:
    resourceRules:
    - {apiGroups: [gateway.envoyproxy.io], apiVersions: ["*"], operations: [CREATE, UPDATE, DELETE], resources: [envoyextensionpolicies]}
    - {apiGroups: [gateway.networking.k8s.io], apiVersions: ["*"], operations: [CREATE, UPDATE, DELETE], resources: [referencegrants]}
  matchConditions:
  - {name: operator, expression: "request.userInfo.username == 'system:serviceaccount:quorate-system:quorate-operator'"}
  variables:
  - {name: spec, expression: dyn(object).spec}
  - {name: written, expression: "request.operation == 'DELETE' ? '' : request.kind.kind"}
  validations:
  - expression: >-
      [object, oldObject].all(version, version == null ||
      version.metadata.?labels[?'app.kubernetes.io/managed-by'].orValue('') == 'quorate-operator')
    message: the operator may change only the EnvoyExtensionPolicies and ReferenceGrants that it has created
  # An update keeps the fields that somebody else has added.
  - expression: >-
      variables.written != 'EnvoyExtensionPolicy' ||
      (variables.spec.all(field, field in ['targetRefs', 'mergeType', 'extProc'] ||
      (oldObject != null && field in dyn(oldObject).spec && dyn(oldObject).spec[field] == variables.spec[field])) &&
      variables.spec.targetRefs.all(target, target.kind == 'HTTPRoute'))
    message: the operator may add only external processors, and only to HTTPRoutes
  - expression: >-
      variables.written != 'ReferenceGrant' ||
      (variables.spec.from.all(source, source.kind == 'EnvoyExtensionPolicy') &&
      variables.spec.to.all(target, target.kind == 'Service' && has(target.name)))
    message: the operator may grant only references from EnvoyExtensionPolicies to a named Service
---
# Source: quorate/templates/admissionwarnings.yaml
# Warns about a change that takes accounts away from clients. Unlike the operator's warnings, these appear in a dry run.
apiVersion: admissionregistration.k8s.io/v1
kind: ValidatingAdmissionPolicy
metadata:
  name: quorate-operator-accounts
  labels:
    app.kubernetes.io/name: quorate-operator
    app.kubernetes.io/instance: quorate
    app.kubernetes.io/version: "0.6.0"
spec:
  failurePolicy: Ignore
  matchConstraints:
    resourceRules:
    - {apiGroups: [quorate.dev], apiVersions: [v1alpha1], operations: [CREATE, UPDATE, DELETE], resources: [quotapolicies]}
  matchConditions:
  - name: accounts
    expression: "request.operation == 'CREATE' ? has(object.spec.accounts) : has(oldObject.spec.accounts)"
  variables:
  - {name: isEdit, expression: "request.operation == 'UPDATE'"}
  - {name: before, expression: dyn(oldObject).spec}
  - {name: after, expression: dyn(object).spec}
  - name: retired
    expression: >-
      variables.before.limits.filter(old, old.algorithm in ['Balance', 'CalendarWindow'] &&
      (variables.before.countBy != variables.after.countBy || !variables.after.limits.exists(limit,
      limit.name == old.name && limit.algorithm == old.algorithm && limit.?unit == old.?unit && limit.?period == old.?period)))
      .map(old, string(old.name))
  validations:
  - expression: "!variables.isEdit || size(variables.retired) == 0"
    messageExpression: >-
      'this edit retires the accounts of ' + variables.retired.join(' and ') + ', so clients start from zero, and a Balance
      without their grants can lock them out. To keep the accounts, keep countBy and the name, algorithm, unit and period of each limit'
  - expression: "!variables.isEdit || has(variables.after.accounts)"
    message: removing spec.accounts deletes the accounts after keepUseFor; add it again to keep them
  - expression: >-
      !variables.isEdit || !has(variables.after.accounts) ||
      variables.after.accounts.?keepPeriods.orValue(2) >= variables.before.accounts.?keepPeriods.orValue(2)
    message: lowering spec.accounts.keepPeriods drops the older periods of all accounts; export them first
  - expression: >-
      !variables.isEdit || !variables.before.limits.exists(old, has(old.overflowTo) &&
      variables.after.limits.exists(limit, limit.name == old.name && !has(limit.overflowTo)))
    message: removing overflowTo can deny clients that have quota or credit left; add it again unless that is intended
  - expression: >-
      !variables.isEdit || (variables.before.clusterRef.name == variables.after.clusterRef.name &&
      variables.before.clusterRef.?namespace.orValue(request.namespace) == variables.after.clusterRef.?namespace.orValue(request.namespace))
    message: accounts do not move to another cluster, so clients start from zero there; keep spec.clusterRef to keep them
  - expression: request.operation != 'DELETE'
    message: >-
      deleting this policy retires its accounts, and a policy with another name does not get them. To continue them, create
      it again with the same name before keepUseFor ends
  # A renamed policy arrives as a new one, and `kubectl apply` does not delete the old one.
  - expression: >-
      request.operation != 'CREATE' ||
      !variables.after.limits.exists(limit, limit.algorithm == 'Balance' && !limit.?soft.orValue(false))
    message: >-
      the Balance of a new policy does not get the accounts of a policy with another name. If you are renaming a policy, its
      clients lose their grants, so keep the old name. Otherwise ignore this warning
---
# Source: quorate/templates/crds.yaml
# An older definition removes newer fields, such as spec.tls, from every resource at its next write. `helm rollback` applies
# what an older revision has stored, so only the API server can refuse it. This stays as long as the definitions do.
apiVersion: admissionregistration.k8s.io/v1
kind: ValidatingAdmissionPolicy
metadata:
  name: quorate-definitions
  annotations: {helm.sh/resource-policy: keep}
  labels:
    app.kubernetes.io/name: quorate-operator
    app.kubernetes.io/instance: quorate
    app.kubernetes.io/version: "0.6.0"
spec:
  # With its defaults, or a server-side apply conflicts with the policy that `helm uninstall` has kept.
  matchConstraints:
    matchPolicy: Equivalent
    namespaceSelector: {}
    objectSelector: {}
    resourceRules:
    - apiGroups: [apiextensions.k8s.io]
      apiVersions: [v1]
      operations: [UPDATE]
      resources: [customresourcedefinitions]
      resourceNames: [ratelimitclusters.quorate.dev, quotapolicies.quorate.dev, quotaoverrides.quorate.dev, quotabindings.quorate.dev]
      scope: "*"
  variables:
  # Definitions before 0.3 have no version.
  - name: versions
    expression: >-
      [object, oldObject].map(crd, crd.metadata.?annotations[?'quorate.dev/version'].orValue('0.0.0'))
      .map(version, version.split('+')[0].split('-')[0].split('.'))
      .map(parts, (int(parts[0]) * 1000000 + int(parts[1])) * 1000000 + int(parts[2]))
  validations:
  - expression: variables.versions[0] >= variables.versions[1] || object.spec.versions == oldObject.spec.versions
    message: >-
      this definition is older than the installed one, and would remove fields from your resources. To return to an older
      operator, keep the definitions: run `helm upgrade quorate OLDER-CHART --namespace quorate-system
      --reset-values --set crds.install=false`, and pass your values for that version again
---
# Source: quorate/templates/admissionpolicies.yaml
apiVersion: admissionregistration.k8s.io/v1
kind: ValidatingAdmissionPolicyBinding
metadata:
  name: quorate-operator-secrets
  labels:
    app.kubernetes.io/name: quorate-operator
    app.kubernetes.io/instance: quorate
    app.kubernetes.io/version: "0.6.0"
spec:
  policyName: quorate-operator-secrets
  validationActions: [Deny]
---
# Source: quorate/templates/admissionpolicies.yaml
apiVersion: admissionregistration.k8s.io/v1
kind: ValidatingAdmissionPolicyBinding
metadata:
  name: quorate-operator-services
  labels:
    app.kubernetes.io/name: quorate-operator
    app.kubernetes.io/instance: quorate
    app.kubernetes.io/version: "0.6.0"
spec:
  policyName: quorate-operator-services
  validationActions: [Deny]
---
# Source: quorate/templates/admissionpolicies.yaml
apiVersion: admissionregistration.k8s.io/v1
kind: ValidatingAdmissionPolicyBinding
metadata:
  name: quorate-operator-pods
  labels:
    app.kubernetes.io/name: quorate-operator
    app.kubernetes.io/instance: quorate
    app.kubernetes.io/version: "0.6.0"
spec:
  policyName: quorate-operator-pods
  validationActions: [Deny]
---
# Source: quorate/templates/admissionpolicies.yaml
apiVersion: admissionregistration.k8s.io/v1
kind: ValidatingAdmissionPolicyBinding
metadata:
  name: quorate-operator-gateways
  labels:
    app.kubernetes.io/name: quorate-operator
    app.kubernetes.io/instance: quorate
    app.kubernetes.io/version: "0.6.0"
spec:
  policyName: quorate-operator-gateways
  validationActions: [Deny]
---
# Source: quorate/templates/admissionwarnings.yaml
apiVersion: admissionregistration.k8s.io/v1
kind: ValidatingAdmissionPolicyBinding
metadata:
  name: quorate-operator-accounts
  labels:
    app.kubernetes.io/name: quorate-operator
    app.kubernetes.io/instance: quorate
    app.kubernetes.io/version: "0.6.0"
spec:
  policyName: quorate-operator-accounts
  validationActions: [Warn]
---
# Source: quorate/templates/crds.yaml
apiVersion: admissionregistration.k8s.io/v1
kind: ValidatingAdmissionPolicyBinding
metadata:
  name: quorate-definitions
  annotations: {helm.sh/resource-policy: keep}
  labels:
    app.kubernetes.io/name: quorate-operator
    app.kubernetes.io/instance: quorate
    app.kubernetes.io/version: "0.6.0"
spec:
  policyName: quorate-definitions
  validationActions: [Deny]
