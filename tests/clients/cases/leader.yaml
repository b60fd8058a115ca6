cluster: three nodes
fault: transfer leadership
cases:
- name: a client finds the leader and follows it to another node
  client: {nodes: [follower-1, leader, follower-2]}
  steps:
  - {check: &read {hits: 0}, repeat: 8}
  - sent: {calls: 8, followsLeader: true}
  - fault:
  - {check: *read, repeat: 8}
  - sent: {calls: 8, followsLeader: true}

- name: a leader that is unreachable is left without a failed check
  client: {nodes: [follower-1, leader, follower-2]}
  steps:
  - {check: *read, repeat: 3}
  - relay: {stop: leader}
  - {check: {exactlyOnce: true}, repeat: 3, expect: {admitted: true}}
  - sent: {calls: 6}

- name: a leader that loses an answer is left for the next attempt
  client: {nodes: [follower-1, leader, follower-2]}
  steps:
  - {check: *read, repeat: 3}
  - relay: {lose: 1}
  - {check: {exactlyOnce: true}, expect: {admitted: true, remaining: 9}}
  - sent: {calls: 5, followsLeader: true}

- name: a check waits for its turn at the leader, alone
  client: {nodes: [follower-1, follower-2, leader], preferLeader: false}
  steps:
  - &turn {check: {waitMs: 50000}, expect: {admitted: true}}
  - {reserve: {waitMs: 50000}, expect: {remaining: 8}}
  - sent: {ids: 2, skipsLeader: false, probes: 1..100}
  - together: [*turn, *turn, *turn, *turn]
  - sent: {ids: 4, combined: 0}
