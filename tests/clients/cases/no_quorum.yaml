# The node that is left waits 3 s for a decision, and then answers 503 or as its policies say.
cluster: three nodes
fault: lose the quorum
how: [singly, combined]
cases:
- name: by default a check is an error
  client: {nodes: [follower-2]}
  othersMayFail: true
  steps:
  - fault:
  - {check: {}, expect: &unknown {error: {kind: unavailable, mayHaveHappened: true, code: deadline_exceeded}}}
  - sent: {calls: 1}

- name: a client that fails closed denies
  client: {nodes: [follower-2], onUnavailable: deny}
  othersMayFail: true
  steps:
  - fault:
  - {check: {}, expect: {admitted: false, unavailable: true, limits: []}}

- name: a client that fails open admits
  client: {nodes: [follower-2], onUnavailable: allow}
  othersMayFail: true
  steps:
  - fault:
  - {check: {}, expect: {admitted: true, unavailable: true, limits: []}}

- name: a decision that says why it failed open has the code
  except: [go, rust]
  client: {nodes: [follower-2], onUnavailable: allow}
  othersMayFail: true
  steps:
  - fault:
  - {check: {}, expect: {admitted: true, unavailable: true, errorCode: deadline_exceeded}}

- name: a policy that fails open admits only its own checks
  client: {nodes: [follower-2], onUnavailable: deny}
  othersMayFail: true
  steps:
  - fault:
  - together:
    - {check: {domain: open}, expect: {admitted: true, unavailable: true, limits: []}}
    - {check: {}, expect: {admitted: false, unavailable: true}}
  - sent: {calls: 2}

- name: a check that fails closed is handed back so that it delays no other
  client: {nodes: [follower-2], onUnavailable: deny}
  othersMayFail: true
  how: [combined]
  steps:
  - fault:
  # After this check, the node knows that its leader is silent.
  - {check: {domain: open}, how: plainly}
  - together:
    - {check: {domain: open}, expect: {admitted: true, unavailable: true}}
    - {check: {}, expect: {admitted: false, unavailable: true}}
  - sent: {calls: 3, resends: 1}

- name: a report fails even if client and policy fail open
  client: {nodes: [follower-2], onUnavailable: allow, timeoutMs: 5000}
  how: [plainly]
  steps:
  - fault:
  - {report: {domain: open, hits: 1}, expect: {error: {kind: unavailable, mayHaveHappened: true}}}

- name: an uncertain code outlasts attempts that get no response
  client: {nodes: [follower-2, closed], timeoutMs: 20000}
  how: [plainly]
  steps:
  - fault:
  - {report: {hits: 1}, as: report, background: true}
  # The client repeats the report after the node's first error.
  - until: {requests: 2}
  - relay: {stop: follower-2}
  - {await: report, expect: *unknown}

- name: an uncertain code outlasts one that promises no change
  client: {nodes: [follower-2, closed], timeoutMs: 20000}
  how: [plainly]
  steps:
  - fault:
  - {report: {hits: 1}, as: report, background: true}
  - until: {requests: 2}
  - relay: {code: not_joined}
  - until: {requests: 3}
  - relay: {stop: follower-2}
  - {await: report, expect: *unknown}
