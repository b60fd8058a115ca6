cluster: one node
cases:
- name: a blocked client is free after a reset
  how: [singly, combined]
  steps:
  - policy: &logins {domain: $key, limits: [{limit: 1, window: 10m, blockFor: 15m}]}
  - {check: &login {domain: $key}, expect: {admitted: true, blockedSeconds: null, retryAfterMs: null, unmatched: false}}
  - {check: *login, expect: {admitted: false, blockedSeconds: 900, retryAfter: 900, retryAfterMs: 899001..900000}}
  - {reset: {domain: $key, policy: $key/own}, expect: {reset: [$key/own/default], skipped: []}}
  - {check: *login, expect: {admitted: true}}

- name: a wait that runs out starts no block
  steps:
  - policy: *logins
  - check: *login
  - relay: {lose: 1}
  - {check: {domain: $key, waitMs: 1}, expect: {admitted: false, blockedSeconds: null, retryAfter: 400..660}}

- name: a reset names what it skips, and refuses a policy that does not match
  steps:
  - {reset: {domain: slots, policy: slots}, expect: {reset: [], skipped: [default/slots/running]}}
  - {reset: {policy: default/slots}, expect: {error: {kind: refused, status: 400, code: invalid}}}

- name: a reset never fails open
  client: {nodes: [closed], onUnavailable: allow, timeoutMs: 300}
  steps:
  - {reset: {policy: hourly}, expect: {error: {kind: unavailable}}}

- name: each unmatched domain is warned of once, as text
  how: [singly, combined]
  steps:
  - {check: {domain: $key-a}, repeat: 2, expect: {admitted: true, unmatched: true}}
  - {reserve: {domain: "$key-b\e[2J"}, expect: {unmatched: true}}
  - {warned: [$key-a, no policy matches], lines: 1}
  - {warned: [$key-b, no policy matches], lines: 1}
  - {warned: ["$key-b\e"], lines: 0}
  - {check: {descriptors: [{client_id: $key, plan: own}]}, expect: {admitted: true, unmatched: false}}

- name: unmatched domains do not flood the log
  steps:
  - {crowd: {check: {domain: $key-$index}}, size: 120, as: crowd}
  - {await: crowd, expect: {admitted: 120}}
  - {warned: [$key, no policy matches], lines: 1..110}

# The only case of this topic that settles: the warning has nothing by which to tell clients apart.
- name: a reservation that is used like a check is warned of once
  steps:
  - {reserve: {domain: slots, waitMs: 1000}, as: slot}
  - settle: {reservation: $slot.n}
  - {reserve: {waitMs: 1000}, as: counted}
  - settle: {reservation: $counted.n, hits: 0}
  - {reserve: {hits: 5}, as: budget}
  - settle: {reservation: $budget.n}
  - {warned: [counted nothing], lines: 0}
  - {reserve: {waitMs: 1000}, as: first}
  - {settle: {reservation: $first.n}, expect: {refunded: 1}}
  - {reserve: {waitMs: 1000}, as: second}
  - settle: {reservation: $second.n}
  - {warned: [counted nothing, to wait for a turn], lines: 1}
