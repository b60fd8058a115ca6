# The relay delivers the first attempt of a call after the cluster has forgotten its id, which takes a minute.
cluster: three nodes
mostlyWaits: true
cases:
- name: a client asks once for a nonce
  steps:
  - {check: {}, expect: {remaining: 9}}
  - sent: {nonces: 0, staleNonces: 0}
  - {check: {exactlyOnce: true}, expect: {admitted: true, remaining: 8}}
  - sent: {calls: 1, nonces: 1, staleNonces: 1}

- name: a late check is not charged again
  client: &two {nodes: [follower-1, leader], timeoutMs: 10000}
  steps:
  - &learn {check: {exactlyOnce: true}, expect: {remaining: 9}}
  - sent:
  - relay: {first: follower-1}
  - relay: {freeze: follower-1}
  - {check: {exactlyOnce: true}, expect: {admitted: true, remaining: 8}}
  - pause: 62000
  - relay: {thaw: follower-1}
  - until: {staleNonces: 1}
  - &charged_once {check: {hits: 0}, expect: {remaining: 8}}

- name: a late report is not charged again
  client: *two
  steps:
  - *learn
  - sent:
  - relay: {first: follower-1}
  - relay: {freeze: follower-1}
  - {report: {hits: 1}, expect: {remaining: 8}}
  - pause: 62000
  - relay: {thaw: follower-1}
  - until: {staleNonces: 1}
  - *charged_once

- name: a late reservation is not charged again
  client: *two
  steps:
  - *learn
  - sent:
  - relay: {first: follower-1}
  - relay: {freeze: follower-1}
  - {reserve: {hits: 5}, as: reservation, expect: {admitted: true, remaining: 4}}
  - {settle: {reservation: $reservation.n, hits: 1}}
  - pause: 62000
  - relay: {thaw: follower-1}
  - until: {staleNonces: 1}
  - *charged_once
