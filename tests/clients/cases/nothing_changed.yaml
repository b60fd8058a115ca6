# Status 503 with a code that promises that nothing was changed. To a client, `twin` is a second node.
cluster: one node
mostlyWaits: true
cases:
- name: a plain check goes on from a node that cannot decide
  client: &two {nodes: [leader, twin], onUnavailable: allow}
  steps:
  - relay: {refuse: {twin: not_joined}}
  - &first {relay: {first: twin}}
  - &denied {check: {hits: 11}, expect: {admitted: false, unavailable: false}}
  - &both {sent: {at: {twin: 1, leader: 1}, ids: 0}}
  - client: *two
  - relay: {refuse: {twin: not_ready}}
  - *first
  - *denied
  - *both
  - client: *two
  - relay: {refuse: {twin: removed}}
  - *first
  - *denied
  - *both
  - client: *two
  - relay: {refuse: {twin: overloaded}}
  - *first
  - *denied
  - *both

- name: a plain check does not go on after a code that promises nothing
  client: {nodes: [leader, twin]}
  steps:
  - relay: {refuse: {twin: outcome_unknown}}
  - *first
  - {check: {}, expect: &unknown {error: {kind: unavailable, mayHaveHappened: true}}}
  - sent: {calls: 1}
  - client: {nodes: [leader, twin]}
  - relay: {refuse: {twin: from_a_later_release}}
  - *first
  - {check: {}, expect: *unknown}
  - sent: {calls: 1}

- name: without another healthy node a plain check ends with that answer
  how: [singly, combined]
  othersMayFail: true
  steps:
  - relay: {refuse: {leader: overloaded}}
  - {check: {}, expect: {error: {kind: unavailable, code: overloaded, mayHaveHappened: false}}}
  - sent: {calls: 1}

- name: a code that promises no change ends with an attempt that gets no response
  client: {timeoutMs: 10000}
  steps:
  - relay: {refuse: {leader: overloaded}}
  - {report: {hits: 1}, as: report, background: true}
  - until: {requests: 1}
  - relay: {freeze: leader}
  - {await: report, expect: {error: {kind: unavailable, mayHaveHappened: true, code: null}}}

- name: a full cluster ends a call that fails open and leaves nothing to refund
  client: *two
  steps:
  - relay: {refuse: {leader: disk_full, twin: disk_full}}
  - &check {check: {exactlyOnce: true}, expect: &admitted {admitted: true, unavailable: true}}
  - &reserve {reserve: {}, expect: *admitted}
  - relay: {refuse: {leader: counters_full, twin: counters_full}}
  - *check
  - *reserve
  - relay: {refuse: {leader: memory_full, twin: memory_full}}
  - *check
  - *reserve
  - pause: 1500
  - sent: {calls: 6}

- name: calls that do not fail open are repeated at a full cluster
  steps:
  - relay: {refuse: {leader: counters_full}}
  - {reserve: {}, as: budget, background: true}
  - until: {requests: 2}
  - relay: {refuse: {leader: null}}
  # Python makes only three attempts, without a pause.
  - {await: budget, expect: {anyOf: [{admitted: true, remaining: 9}, {error: {code: counters_full}}]}}
  - sent:
  - client: {onUnavailable: allow}
  - relay: {refuse: {leader: disk_full}}
  - {report: {domain: thousand, hits: 1}, as: report, background: true}
  - until: {requests: 2}
  - relay: {refuse: {leader: null}}
  - {await: report, expect: {remaining: 999}}

- name: a reservation whose answer was lost before the disk was full is refunded
  client: {onUnavailable: allow}
  steps:
  - relay: {lose: all}
  - {reserve: {hits: 6}, as: budget, background: true}
  - until: {requests: 2}
  - relay: {refuse: {leader: disk_full}}
  - {await: budget, expect: *admitted}
  - relay: {lose: 0}
  - relay: {refuse: {leader: null}}
  - until: {settlements: 1}
  - {check: {hits: 0}, expect: {remaining: 10}}
