# Specs of a QuotaOverride, in the form of quotapolicies.yaml.
- name: shortest
  spec: {policyRef: {name: search}, match: [{key: client_id, exact: acme}], limits: [{name: daily, limit: 1000}]}
- name: full
  spec: {policyRef: {name: search}, match: [{key: a, in: [x, z]}, {key: b, cidr: ['fd00::/8'], not: true}], limits: [{name: a, limit: 5, burst: 9}, {name: b, timeZone: Europe/Berlin, startsOn: 31}], expiresAt: '2027-01-31T00:00:00+01:00'}
- name: exempt
  spec: {policyRef: {name: search}, match: [{key: client_id, exact: acme}], exempt: true}
- name: blocked
  spec: {policyRef: {name: search}, match: [{key: client_id, exact: acme}], limits: [{name: daily, limit: 0, burst: 0}]}
- name: expired
  spec: {policyRef: {name: search}, match: [{key: client_id, exact: acme}], exempt: true, expiresAt: '2001-01-01T00:00:00Z'}
- name: no_policy
  spec: {match: [{key: a, any: true}], exempt: true}
  refused: 'spec.policyRef: Required value'
  refusedByNode: 'missing field `policyRef`'
- name: policy_with_a_namespace
  spec: {policyRef: {name: shop/search}, match: [{key: client_id, exact: acme}], exempt: true}
  refused: 'spec.policyRef.name'
  refusedByNode: 'has a namespace'
- name: match_is_empty
  spec: {policyRef: {name: search}, match: [], exempt: true}
  refused: 'spec.match'
  refusedByNode: 'spec.match: is empty'
- name: match_is_only_negated
  spec: {policyRef: {name: search}, match: [{key: a, exact: b, not: true}], exempt: true}
  refused: 'has only conditions with not: true'
  refusedByNode: 'has only conditions with not: true'
- name: match_entry_twice
  spec: {policyRef: {name: search}, match: [{key: a, any: true}, {key: a, any: true}], exempt: true}
  refused: 'an entry is a duplicate'
  refusedByNode: 'is a duplicate'
- name: match_says_no_value
  spec: {policyRef: {name: search}, match: [{key: a}], exempt: true}
  refused: 'has no value'
  refusedByNode: 'has no value'
- name: cidr_with_300
  spec: {policyRef: {name: search}, match: [{key: a, cidr: [300.0.0.0/8]}], exempt: true}
  refused: 'is not a valid network'
  refusedByNode: 'spec.match[0].cidr[0]'
- name: no_limits
  spec: {policyRef: {name: search}, match: [{key: client_id, exact: acme}]}
  refused: 'or write exempt: true'
  refusedByNode: 'or write exempt: true'
- name: limits_and_exempt
  spec: {policyRef: {name: search}, match: [{key: client_id, exact: acme}], limits: [{name: daily, limit: 1}], exempt: true}
  refused: 'cannot be combined with limits'
  refusedByNode: 'cannot be combined with limits'
- name: limit_changes_nothing
  spec: {policyRef: {name: search}, match: [{key: client_id, exact: acme}], limits: [{name: daily}]}
  refused: 'changes nothing'
  refusedByNode: 'changes nothing'
- name: limit_twice
  spec: {policyRef: {name: search}, match: [{key: client_id, exact: acme}], limits: [{name: a, limit: 1}, {name: a, limit: 2}]}
  refused: 'spec.limits[1]: Duplicate value'
  refusedByNode: 'is a duplicate'
- name: limit_is_negative
  spec: {policyRef: {name: search}, match: [{key: client_id, exact: acme}], limits: [{name: daily, limit: -1}]}
  refused: 'spec.limits[0].limit'
  refusedByNode: '-1 is out of bounds'
- name: window
  spec: {policyRef: {name: search}, match: [{key: client_id, exact: acme}], limits: [{name: daily, window: 1h}]}
  refused: 'open reservations would be settled in the wrong window'
  refusedByNode: 'open reservations would be settled in the wrong window'
- name: burst_of_0
  spec: {policyRef: {name: search}, match: [{key: client_id, exact: acme}], limits: [{name: daily, burst: 0}]}
  refused: 'would admit nothing'
  refusedByNode: 'would admit nothing'
- name: time_zone_is_unknown
  spec: {policyRef: {name: search}, match: [{key: client_id, exact: acme}], limits: [{name: daily, timeZone: Europe/Atlantis}]}
  refused: 'is not a known time zone'
  refusedByNode: 'is not a known time zone'
- name: starts_on_32
  spec: {policyRef: {name: search}, match: [{key: client_id, exact: acme}], limits: [{name: daily, startsOn: 32}]}
  refused: 'spec.limits[0].startsOn'
  refusedByNode: '32 is out of bounds'
- name: expiry_without_a_time
  spec: {policyRef: {name: search}, match: [{key: client_id, exact: acme}], exempt: true, expiresAt: '2027-01-31'}
  refused: 'must be of type date-time'
  refusedByNode: 'is not a time in RFC 3339'
- name: priority_and_soft
  spec: {policyRef: {name: search}, match: [{key: client_id, exact: acme}], priority: 2147483647, limits: [{name: a, soft: true}, {name: b, soft: false}]}
- name: priority_beyond_32_bits
  spec: {policyRef: {name: search}, match: [{key: client_id, exact: acme}], exempt: true, priority: -2147483649}
  refused: 'spec.priority'
  refusedByNode: 'spec.priority'
- name: limit_without_a_name
  spec: {policyRef: {name: search}, match: [{key: client_id, exact: acme}], limits: [{limit: 9}]}
- name: two_limits_without_names
  spec: {policyRef: {name: search}, match: [{key: client_id, exact: acme}], limits: [{limit: 9}, {limit: 1}]}
  refused: 'spec.limits[1]: Duplicate value'
  refusedByNode: '"default" is a duplicate'
- name: block
  spec: {policyRef: {name: search}, match: [{key: client_id, exact: acme}], limits: [{blockFor: 1h}]}
  refused: 'blockFor cannot be changed by an override'
  refusedByNode: 'blockFor cannot be changed by an override'
- name: template
  spec: {policyRef: {name: search}, match: [{key: path, template: '/a'}], exempt: true}
  refused: 'template is not valid in an override'
  refusedByNode: 'template is not valid in an override'
