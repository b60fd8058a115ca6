cluster: one node
cases:
- name: a node that refuses connections costs no check
  client: {nodes: [closed, leader], preferLeader: false}
  steps:
  - {check: {}, repeat: 9, expect: {admitted: true}}
  - {check: {}, expect: {admitted: true, remaining: 0}}
  - sent: {calls: 10}

- name: without a node the error says that nothing happened
  client: {nodes: [closed], timeoutMs: 2000}
  steps:
  - together:
    - {check: {}, expect: &unsent {error: {kind: unavailable, mayHaveHappened: false, code: null}}}
    - {check: {id: $key}, expect: *unsent}
    - {check: {hits: 0}, expect: *unsent}
    - {reserve: {}, expect: *unsent}
    - {report: {hits: 1}, expect: *unsent}

- name: a client that fails closed denies
  client: {nodes: [closed], timeoutMs: 500, onUnavailable: deny}
  steps:
  - together:
    - {check: {}, expect: {admitted: false, granted: 0, unavailable: true, limits: [], headers: {}}}
    - {reserve: {}, expect: {error: {kind: denied, decision: {admitted: false, unavailable: true}}}}

- name: a client that fails open admits checks and reservations only
  client: {nodes: [closed], timeoutMs: 500, onUnavailable: allow}
  steps:
  - together:
    - {check: {}, expect: {admitted: true, unavailable: true, limits: [], headers: {}}}
    - {reserve: {hits: 5}, expect: {admitted: true, unavailable: true}}
    - {report: {hits: 1}, expect: &failed {error: {kind: unavailable}}}
    - {account: {policy: default/plan, key: {client_id: $key}}, expect: *failed}
