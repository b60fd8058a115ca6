# Each fault lasts longer than the client's timeout, so the first try at a refund or settlement fails too.
cluster: one node
mostlyWaits: true
cases:
- name: a reservation that a frozen node grants late is refunded
  client: {onUnavailable: allow, timeoutMs: 2000}
  steps:
  - nonce:
  - relay: {freeze: leader}
  - {reserve: {hits: 6}, expect: {admitted: true, unavailable: true}, repeatUntil: {wasSent: true}}
  - pause: 3000
  - relay: {thaw: leader}
  - until: {settlements: 1}
  - {check: {hits: 0}, repeatUntil: {remaining: 10}}

- name: a reservation without a nonce is not granted late
  client: {timeoutMs: 2000}
  steps:
  - relay: {freeze: leader}
  - {reserve: {hits: 6}, repeatUntil: {error: {kind: unavailable, mayHaveHappened: true}}}
  - relay: {thaw: leader}
  - until: {staleNonces: 2}
  - {check: {hits: 0}, repeatUntil: {remaining: 10}}
  - sent: {nonces: 0, settlements: 0}

- name: a reservation that has failed is refunded with its costs after an outage
  client: {timeoutMs: 2000}
  steps:
  - relay: {holdAfter: 0}
  - {reserve: {domain: llm, costs: {usd: 60}}, repeatUntil: {error: {kind: unavailable, mayHaveHappened: true}}}
  - until: held
  - relay: {stop: leader}
  - relay: release
  - pause: 3000
  - relay: {resume: leader}
  - until: {settlements: 1}
  - check: {domain: llm, hits: 0, costs: {usd: 0}}
    repeatUntil: {limits: [{name: requests, remaining: 10}, {name: yearly}, {name: credit, remaining: 100}]}

- name: a quiet settlement arrives after an outage
  client: {timeoutMs: 2000}
  steps:
  - {reserve: {hits: 6}, as: budget, repeatUntil: {admitted: true}}
  - relay: {stop: leader}
  - {settle: {reservation: $budget.n, hits: 2, quietly: true}, background: true}
  - pause: 3000
  - relay: {resume: leader}
  - {check: {hits: 0}, repeatUntil: {remaining: 8}}
