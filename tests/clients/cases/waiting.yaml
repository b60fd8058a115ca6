cluster: one node
mostlyWaits: true
cases:
- name: a long wait is no outage
  client: {onUnavailable: allow, timeoutMs: 5000}
  steps:
  - policy: {domain: $key, limits: [{limit: 1, window: 6s}]}
  - {check: {domain: $key, id: first}, repeatUntil: {remaining: 0}}
  - {check: {domain: $key, waitMs: 50000}, expect: {admitted: true, unavailable: false, remaining: 0}}

- name: a wait that cannot be long enough is denied immediately
  steps:
  - check: {hits: 10, id: $key}
  - sent:
  - {check: {waitMs: 600000}, expect: {admitted: false, retryAfter: 3400..3600, retryAfterMs: 3400000..3600000}}
  - {check: {hits: 11, waitMs: 600000}, expect: {admitted: false, retryAfterMs: null}}
  - sent: {ids: 2, longestWaitMs: 1..40000}

- name: a wait beyond a minute is repeated
  steps:
  - relay: {refuse: {leader: denial}}
  - {check: {waitMs: 600000}, as: check, background: true}
  - {reserve: {waitMs: 600000}, as: reservation, background: true}
  - until: {requests: 4}
  - relay: {refuse: {leader: null}}
  - {await: check, expect: {admitted: true}}
  - {await: reservation, expect: {admitted: true}}
  - sent: {ids: 2, shortestWaitMs: 1..40000, longestWaitMs: 30000..40000}
  - {check: &read {hits: 0}, expect: {remaining: 8}}

- name: a wait that has run out is still sent, and a lost answer is charged once
  steps:
  - relay: {lose: 1}
  - {check: {waitMs: 1}, expect: {remaining: 9}}
  - relay: {lose: 1}
  - {reserve: {waitMs: 1}, expect: {remaining: 8}}
  - sent: {calls: 4..8, ids: 2, shortestWaitMs: 1}

- name: a waiting call goes on after each node has declined it
  client: {nodes: [twin, leader]}
  steps:
  - relay: {refuse: {leader: not_ready, twin: not_ready}}
  - {check: {waitMs: 50000}, as: check, background: true}
  - {reserve: {waitMs: 50000}, as: reservation, background: true}
  - until: {requests: 8}
  - relay: {refuse: {twin: null}}
  - {await: check, expect: {admitted: true}}
  - {await: reservation, expect: {admitted: true}}
  - {check: *read, expect: {remaining: 8}}

- name: a waiting check is refused during an upgrade even if the client fails open
  client: {onUnavailable: allow}
  steps:
  - relay: {refuse: {leader: older_members}}
  - {check: {waitMs: 600000}, expect: {error: {kind: refused, status: 503, code: older_members}}}
  - sent: {requests: 1}

- name: a waiting check fails open in an outage
  client: {nodes: [closed], onUnavailable: allow, timeoutMs: 1000}
  steps:
  - {check: {waitMs: 600000}, expect: {admitted: true, unavailable: true}}

- name: a wait can be cancelled between its rounds
  except: [python_sync]
  steps:
  - check: {hits: 10, id: $key}
  - {check: {waitMs: 7200000}, as: waiting, background: true}
  - until: {requests: 2}
  - pause: 300
  - running: waiting
  - cancel: {call: $waiting.n}
  - {await: waiting, expect: {error: {kind: cancelled}}}

- name: closing ends a reservation between its rounds
  client: {onUnavailable: allow}
  steps:
  - check: {hits: 10, id: $key}
  - relay: {holdAfter: 0}
  - {reserve: {waitMs: 7200000}, as: waiting, background: true}
  - until: held
  - relay: release
  - pause: 300
  - running: waiting
  - close: {}
  - {await: waiting, expect: {error: {kind: closed}}}
