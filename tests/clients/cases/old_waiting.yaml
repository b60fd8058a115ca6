# These nodes do not know the `wait` of a check.
cluster: one node
release: 0.5.0
cases:
- name: a waiting check is refused even if the client fails open
  client: {onUnavailable: allow}
  steps:
  - {check: {waitMs: 600000}, expect: {error: {kind: refused, status: 400, message: /wait/}}}
  - {check: {hits: 0}, expect: {remaining: 10}}
