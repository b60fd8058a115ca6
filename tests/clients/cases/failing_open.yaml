# The policy of the domain `open` admits when no decision is made. `spare` is a cluster of its own that still decides,
# so to a client of both, follower-2 is a follower that is cut off from the majority.
cluster: three nodes and a spare
alsoReleases: [0.4.0, 0.5.0]
fault: lose the quorum
cases:
- name: a policy that fails open is observed and logged
  client: {nodes: [follower-2], onUnavailable: deny}
  steps:
  - policy: {domain: $key, onUnavailable: Allow, limits: [{name: hour, algorithm: FixedWindow, limit: 10, window: 1h}]}
  - {check: {domain: $key}, repeatUntil: {limits: [{name: hour}]}}
  - fault:
  - {check: {domain: $key, descriptors: [{client_id: secret-$key}]}, expect: &admitted {admitted: true, unavailable: true}}
  - {observed: {}, expect: {openByPolicy: $open, openByClient: 0, failed: 0}}
  - warned: [$key, without a decision]
  - {warned: [secret-$key], lines: 0}

- name: an exactly-once check gets the answer of a policy that fails open
  except: [0.4.0]
  client: {nodes: [follower-2], onUnavailable: deny, timeoutMs: 2500}
  steps:
  - fault:
  - {check: {domain: open, exactlyOnce: true}, repeatUntil: *admitted}
  - sent: {timeoutMs: 1..2499}

- name: a node answers within the timeout that the client announces
  except: [0.4.0]
  client: {nodes: [follower-2], timeoutMs: 1000}
  steps:
  - fault:
  - {check: {}, expect: {error: {kind: unavailable}}, repeatUntil: {error: {code: deadline_exceeded}}}

- name: an isolated follower lifts no limit for an exactly-once check
  client: {nodes: [spare, follower-2], preferLeader: false}
  steps:
  - fault:
  - relay: {first: follower-2}
  - check: {domain: open, hits: 1001, exactlyOnce: true}
    expect: &denied {admitted: false, unavailable: false, deniedBy: default/open/hour}
  - sent: {at: {follower-2: 1, spare: 1..9}, ids: 1}
  - {observed: {}, expect: {denied: 1, openByPolicy: 0}}

- name: an isolated follower admits a plain check and is then avoided
  client: {nodes: [spare, follower-2], preferLeader: false}
  steps:
  - fault:
  - relay: {first: follower-2}
  - {check: {domain: open, hits: 1001}, expect: *admitted}
  - {check: {domain: open, hits: 1001}, expect: *denied}
  - sent: {at: {follower-2: 1, spare: 1}}

- name: the policy's answer is kept if no other node decides
  client: {nodes: [spare, follower-2], preferLeader: false, onUnavailable: deny, timeoutMs: 30000}
  steps:
  - fault:
  - relay: {first: follower-2}
  - relay: {freeze: spare}
  - {check: {domain: open, exactlyOnce: true}, as: kept, background: true}
  - until: {requests: 2}
  - relay: {stop: spare}
  - {await: kept, expect: *admitted}
  - {observed: {}, expect: {openByPolicy: 1, failed: 0}}

- name: the policy's answer does not count before or after an unconfirmed denial
  except: [0.4.0, 0.5.0]
  client: &both {nodes: [spare, follower-2], preferLeader: false, onUnavailable: allow, timeoutMs: 5000}
  steps:
  - fault:
  - relay: {refuse: {spare: denial_unconfirmed}}
  - relay: {first: follower-2}
  - &undecided
    check: {domain: open, exactlyOnce: true}
    expect: {anyOf: [{error: {kind: unavailable, mayHaveHappened: true}}, {admitted: false, unavailable: true}]}
  - client: *both
  - relay: {first: spare}
  - *undecided

- name: a lost quorum is an outage although a node responds
  client: {nodes: [follower-2], onUnavailable: allow, timeoutMs: 5000}
  steps:
  - {check: {}, repeatUntil: {unavailable: false}}
  - fault:
  - {check: {}, expect: *admitted, repeatUntil: {wasSent: false}}
  - until: {probes: 1}
  - {observed: {}, expect: {openByClient: $open, openByPolicy: 0}}

- name: a full disk is no outage
  except: [0.4.0]
  client: {nodes: [follower-2], onUnavailable: allow}
  steps:
  - fault:
  - relay: {code: disk_full}
  - {check: {}, expect: *admitted}
  # A client may probe while the check waits, but this answer ends its suspicion. Otherwise six more probes would follow.
  - pause: 500
  - sent:
  - pause: 1500
  - sent: {probes: 0..2}
