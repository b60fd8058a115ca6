# The cluster decides, but the relay lets no request reach a node. That node is overdue after 500 ms.
cluster: three nodes
mostlyWaits: true
cases:
- name: new checks avoid a frozen leader until it answers again
  client: {nodes: &all [follower-1, leader, follower-2]}
  steps:
  - &at_leader {check: {hits: 0}, repeatUntil: {sent: {answeredByLeader: 1..1000}}}
  - sent:
  - relay: {first: leader}
  - relay: {freeze: leader}
  - {check: {}, as: stuck, background: true}
  - until: {requests: 1}
  - pause: 600
  - {check: {}, repeat: 6, expect: {admitted: true}}
  - until: {healthChecks: 1}
  - sent: {calls: 7, at: {leader: 1}, probes: 0}
  - relay: {thaw: leader}
  - {await: stuck, expect: {admitted: true, remaining: 3}}
  - *at_leader

- name: a client that fails open gets decisions while one node is frozen
  client: {nodes: *all, onUnavailable: allow, preferLeader: false}
  steps:
  - relay: {first: follower-1}
  - relay: {freeze: follower-1}
  - {check: {}, background: true}
  - until: {requests: 1}
  - pause: 600
  - {check: {hits: 11}, repeat: 6, expect: {admitted: false, unavailable: false}}
  - sent: {at: {follower-1: 1}}

- name: a node that outlasts a caller's deadline is avoided until a health check is answered
  except: [python_sync]
  client: {nodes: *all}
  steps:
  - relay: {first: leader}
  - relay: {freeze: leader}
  - {check: {deadlineMs: 3000}, expect: &cancelled {error: {kind: cancelled}}}
  - until: {requests: 1}
  - pause: 600
  - {check: {}, repeat: 6, expect: {admitted: true}}
  - sent: {at: {leader: 1}}
  - relay: {thaw: leader}
  - *at_leader

- name: a cancelled check leaves a frozen node without preferring the leader
  except: [python_sync]
  client: {nodes: [leader, follower-1], preferLeader: false}
  steps:
  - relay: {first: follower-1}
  - relay: {freeze: follower-1}
  - {check: {}, as: impatient, background: true}
  - until: {requests: 1}
  - cancel: {call: $impatient.n}
  - {await: impatient, expect: *cancelled}
  - pause: 600
  - {check: {}, repeat: 6, expect: {admitted: true}}
  - sent: {at: {follower-1: 1}}

- name: a wait for events does not make its node overdue
  client: {nodes: [admin, follower-1]}
  steps:
  - relay: {first: admin}
  - {events: {namespace: $key}, background: true}
  - until: {requests: 1}
  - pause: 600
  - {account: {policy: default/plan, key: {client_id: $key}}, repeatUntil: {error: null}}
  - sent: {healthChecks: 0}

- name: one node that answers a probe ends an outage
  client: {nodes: *all, onUnavailable: allow, timeoutMs: 2000}
  steps:
  - relay: {freeze: leader}
  - relay: {freeze: follower-1}
  - relay: {freeze: follower-2}
  - {check: {}, expect: {admitted: true, unavailable: true}, repeatUntil: {wasSent: false}}
  - until: {probedNodes: 3}
  - relay: {thaw: follower-2}
  - {check: {hits: 11}, repeatUntil: {admitted: false, unavailable: false}}
