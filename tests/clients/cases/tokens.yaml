# $token has the roles decide, hold and read in the domains hourly and llm.
cluster: tokens
how: [singly, combined]
cases:
- name: a token is sent with every kind of call
  client: {token: $token}
  how: [plainly]
  steps:
  - {check: {}, expect: {remaining: 9}}
  - {reserve: {hits: 5}, as: budget}
  - {settle: {reservation: $budget.n, hits: 1}, expect: {refunded: 4}}
  - report: {domain: llm, costs: {usd: 90}}
  - {account: {policy: default/plan, key: {client_id: $key}}, expect: {periods: [{name: yearly}, {used: 90}]}}
  - events: {namespace: default}

- name: a forbidden domain fails no other check
  client: {token: $token}
  steps:
  - together:
    - {check: {domain: thousand}, expect: {error: {kind: refused, status: 403, code: forbidden}}}
    - {check: {}, expect: {admitted: true, remaining: 9}}

- name: a missing token is rejected even if the client fails open
  client: {onUnavailable: allow}
  othersMayFail: true
  steps:
  - {check: {}, expect: {error: {kind: refused, status: 401, code: unauthenticated}}}

- name: an unknown token is rejected
  client: {token: unknown}
  othersMayFail: true
  steps:
  - {check: {}, expect: {error: {kind: refused, status: 401, code: unauthenticated}}}

- name: a wrong token is refused again when an outage has ended
  client: {token: unknown-$key, onUnavailable: allow, timeoutMs: 1000}
  how: [plainly]
  steps:
  - relay: {freeze: leader}
  - {check: {}, expect: {admitted: true, unavailable: true}, repeatUntil: {wasSent: false}}
  - relay: {thaw: leader}
  - {check: {}, repeatUntil: {error: {kind: refused, status: 401}}}
  - {warned: [unknown-$key], lines: 0}
