# The relay delivers the first attempt of a call late: after its retry was denied, or after the minute for which its id is kept.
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

- name: a check is not charged after its retry was denied
  client: *two
  steps:
  - &use_up {reserve: {hits: 10}, as: all, expect: {admitted: true, remaining: 0}}
  - sent:
  - relay: {first: follower-1}
  - relay: {freeze: follower-1}
  - {check: {exactlyOnce: true}, expect: {admitted: false, unavailable: false}}
  - &give_back {settle: {reservation: $all.n, hits: 0}}
  - relay: {thaw: follower-1}
  - until: {staleNonces: 1}
  - &uncharged {check: {hits: 0}, expect: {remaining: 10}}

- name: a denied request can be sent again with its id
  client: *two
  steps:
  - *use_up
  - relay: {lose: 1}
  - {check: {id: $key}, expect: {admitted: false, unavailable: false}}
  - *give_back
  - {check: {id: $key}, expect: {admitted: true, remaining: 9}}

- name: a reservation is not charged after its retry was denied
  client: *two
  steps:
  - *use_up
  - sent:
  - relay: {first: follower-1}
  - relay: {freeze: follower-1}
  - {reserve: {hits: 5}, expect: {error: {kind: denied, decision: {unavailable: false}}}}
  - *give_back
  - relay: {thaw: follower-1}
  - until: {staleNonces: 1}
  - *uncharged

- name: an unconfirmed denial is retried
  client: {<<: *two, onUnavailable: allow}
  steps:
  - relay: {first: follower-1}
  - relay: {refuse: {follower-1: denial_unconfirmed}}
  - {check: {exactlyOnce: true}, expect: {admitted: true, unavailable: false, remaining: 9}}

# The timeout is long enough for the outage to become known.
- name: the client admits no call after an unconfirmed denial
  client: &open {nodes: [leader], onUnavailable: allow, timeoutMs: 5000}
  steps:
  - relay: {refuse: {leader: denial_unconfirmed}}
  - check: {exactlyOnce: true}
    expect: &undecided {anyOf: [{error: {kind: unavailable, mayHaveHappened: true}}, {admitted: false, unavailable: true}]}
  - client: *open
  - {check: {waitMs: 100}, expect: *undecided}
  - client: *open
  - reserve: {}
    expect: {anyOf: [{error: {kind: unavailable, mayHaveHappened: true}}, {error: {kind: denied, decision: {unavailable: true}}}]}
