# The node decides each request, and the relay then closes the connection or stays silent.
cluster: one node
how: [singly, combined]
cases:
- name: a check without an id is not repeated
  othersMayFail: true
  steps:
  # Some HTTP libraries repeat a request by themselves if it fails on a connection that was used before.
  - check: {hits: 0}
  - relay: {lose: 1}
  - check: {}
    expect: &unknown {error: {kind: unavailable, mayHaveHappened: true}}
  - sent: {calls: 2, ids: 0}
  - {check: {hits: 0}, expect: {remaining: 9}}

- name: a check with 0 hits and a cost is not repeated
  othersMayFail: true
  steps:
  - relay: {lose: 1}
  - {check: {domain: llm, hits: 0, costs: {usd: 1}}, expect: *unknown}
  - sent: {calls: 1}

- name: a check with an id is repeated and charged once
  othersMayFail: true
  steps:
  - relay: {lose: 2}
  - {check: {hits: 3, id: $key}, expect: {admitted: true, remaining: 7}}
  - sent: {calls: 3, ids: 1}
  - {check: {hits: 0}, expect: {remaining: 7}}

- name: an exactly-once check is repeated with one id
  othersMayFail: true
  steps:
  - relay: {lose: 2}
  - {check: {exactlyOnce: true}, expect: {admitted: true, remaining: 9}}
  - sent: {calls: 3, ids: 1}
  - {check: {hits: 0}, expect: {remaining: 9}}

- name: a check that only reads is repeated
  othersMayFail: true
  steps:
  - relay: {lose: 1}
  - {check: {hits: 0}, expect: {admitted: true, remaining: 10}}
  - sent: {calls: 2, ids: 0}

- name: of one request only the checks with an id are repeated
  how: [combined]
  othersMayFail: true
  steps:
  - nonce:
  - relay: {lose: 1}
  - together:
    - {check: {descriptors: [{client_id: $key-a}], id: $key}, expect: {admitted: true, remaining: 9}}
    - {check: {descriptors: [{client_id: $key-b}]}, expect: *unknown}
  - sent: {calls: 3, ids: 1}
  - check: {hits: 0, descriptors: [{client_id: $key-a}, {client_id: $key-b}]}
    expect: {limits: [{remaining: 9}, {remaining: 9}]}

- name: a silent node ends a check at its deadline
  client: {timeoutMs: 4000}
  othersMayFail: true
  how: [plainly]
  steps:
  - relay: {holdAfter: 0}
  - {check: {}, expect: *unknown}
  - sent: {calls: 1}

- name: a report is repeated and charged once
  how: [plainly]
  steps:
  - relay: {lose: 2}
  - {report: {hits: 3}, expect: {remaining: 7}}
  - sent: {calls: 3, ids: 1}
  - {check: {hits: 0}, expect: {remaining: 7}}

- name: a report never fails open and its caller can repeat it by id
  client: {timeoutMs: 4000, onUnavailable: allow}
  how: [plainly]
  steps:
  - relay: {lose: all}
  - {report: {hits: 3, id: $key}, expect: *unknown}
  - relay: {lose: 0}
  - client: {}
  - report: {hits: 3, id: $key}
  - {check: {hits: 0}, expect: {remaining: 7}}

- name: a reservation and its settlement are repeated and count once
  how: [plainly]
  steps:
  - relay: {lose: 1}
  - {reserve: {hits: 6}, as: budget, expect: {granted: 6, remaining: 4}}
  - sent: {calls: 2, ids: 1}
  - relay: {lose: 1}
  - {settle: {reservation: $budget.n, hits: 2}, expect: {charged: 2, refunded: 4}}
  - {check: {hits: 0}, expect: {remaining: 8}}
