cluster: three nodes
fault: kill the leader
# Otherwise the checks of a fast library would time out while a slow one is still starting its own.
clusterPerLibrary: true
cases:
- name: of 10000 concurrent checks exactly 1000 are admitted while the leader is killed
  client: {nodes: [leader, follower-1, follower-2], timeoutMs: 120000}
  steps:
  - {check: {hits: 0}, repeat: 3}
  # The leader dies with half of the quota left, with checks that it has charged but not answered, and with others on
  # their way.
  - relay: {holdAfter: 400}
  - crowd: {check: {domain: thousand, exactlyOnce: true}}
    size: 10000
    as: crowd
  - until: held
  - fault:
  - relay: release
  - {await: crowd, expect: {admitted: 1000, denied: 9000, undecided: 0}}
  - sent: {ids: 10000, combined: 1..10000}
  - {check: {domain: thousand, hits: 0}, expect: {remaining: 0}}
