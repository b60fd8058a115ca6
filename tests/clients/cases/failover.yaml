cluster: three nodes
fault: kill the leader
cases:
- name: checks continue at the new leader
  client: &all {nodes: [leader, follower-1, follower-2]}
  steps:
  - {check: {exactlyOnce: true}, repeat: 4}
  - fault:
  - {check: {exactlyOnce: true}, repeat: 5, expect: {admitted: true}}
  - {check: {exactlyOnce: true}, expect: {admitted: true, remaining: 0}}

- name: checks continue without preferring the leader
  client: {<<: *all, preferLeader: false}
  steps:
  - {check: {exactlyOnce: true}, repeat: 4}
  - fault:
  - {check: {exactlyOnce: true}, repeat: 5, expect: {admitted: true}}
  - {check: {exactlyOnce: true}, expect: {admitted: true, remaining: 0}}

- name: a check whose answer died with the leader is charged once
  client: *all
  steps:
  - {check: {hits: 0}, repeat: 3}
  - relay: {holdAfter: 0}
  - {check: {hits: 3, exactlyOnce: true}, as: pending, background: true}
  - until: held
  - fault:
  - relay: release
  - {await: pending, expect: {admitted: true, remaining: 7}}
  - {check: {hits: 0}, expect: {remaining: 7}}

- name: a reservation is settled at the new leader
  client: *all
  steps:
  - {reserve: {hits: 6}, as: budget}
  - fault:
  - {settle: {reservation: $budget.n, hits: 2}, expect: {charged: 2, refunded: 4}}
  - {check: {hits: 0}, expect: {remaining: 8}}

- name: a client that fails open waits for the election
  client: {<<: *all, onUnavailable: allow}
  steps:
  - check: {hits: 10, exactlyOnce: true}
  - fault:
  - {check: {exactlyOnce: true}, repeat: 5, expect: {admitted: false, unavailable: false}}
  - {observed: {}, expect: {admitted: 1, denied: 5, openByClient: 0}}
