cluster: one node
cases:
- name: what was counted is charged and the rest refunded
  steps:
  - {reserve: {hits: 6}, as: budget, expect: {admitted: true, granted: 6, remaining: 4}}
  - {check: {hits: 0}, expect: {remaining: 4}}
  - {settle: {reservation: $budget.n, hits: 2}, expect: {charged: 2, refunded: 4, overdrawn: 0}}
  - {check: {hits: 0}, expect: {remaining: 8}}

- name: more than was reserved is charged
  steps:
  - {reserve: {hits: 5}, as: budget}
  - {settle: {reservation: $budget.n, hits: 7}, expect: {charged: 7, refunded: 0, overdrawn: 0}}
  - {check: {hits: 0}, expect: {remaining: 3}}

- name: more than was reserved is charged beyond the limit
  steps:
  - {reserve: {hits: 5}, as: budget}
  - {settle: {reservation: $budget.n, hits: 13}, expect: {charged: 13, refunded: 0, overdrawn: 3}}
  - {check: {}, expect: {admitted: false}}

- name: a reservation that counted nothing is refunded
  steps:
  - {reserve: {hits: 6}, as: budget}
  - {settle: {reservation: $budget.n}, expect: {charged: 0, refunded: 6}}
  - {check: {hits: 0}, expect: {remaining: 10}}

- name: a reservation beyond the quota is denied or partial
  steps:
  - reserve: {hits: 6}
  - reserve: {hits: 5}
    expect:
      error:
        kind: denied
        decision: {admitted: false, remaining: 4, deniedBy: default/hourly/hour, retryAfter: 5}
  - {reserve: {hits: 5, partial: true}, expect: {granted: 4}}

- name: an invalid reservation is rejected
  steps:
  - {reserve: {descriptors: [{client_id: $long}]}, expect: {error: {kind: refused, status: 400}}}

- name: an exempt client overdraws nothing
  steps:
  - reserve: {hits: 5000, descriptors: [{client_id: $key, plan: own}]}
    as: budget
    expect: {granted: 5000, remaining: null}
  - {settle: {reservation: $budget.n, hits: 7000}, expect: {overdrawn: 0}}

- name: a slot is free again after the settlement
  steps:
  - {reserve: {domain: slots}, as: first}
  - {reserve: {domain: slots}, expect: {error: {kind: denied, decision: {deniedBy: default/slots/running}}}}
  - settle: {reservation: $first.n}
  - {reserve: {domain: slots}, expect: {admitted: true}}

- name: counted costs are charged and the hit stays
  steps:
  - {reserve: {domain: llm, costs: {tokens: 400}}, as: budget}
  - settle: {reservation: $budget.n, costs: {tokens: 150, usd: 130, eur: 1}}
    expect:
      charged: 1
      refunded: 0
      costs:
        tokens: {charged: 150, refunded: 250, overdrawn: 0}
        usd: {charged: 130, refunded: 0, overdrawn: 30}
        eur: null
  - {check: &read {domain: llm, hits: 0}, expect: {limits: [{remaining: 9}, {used: 150}, {used: 130}]}}

- name: a unit that was not counted stays charged
  steps:
  - {reserve: &estimate {domain: llm, hits: 5, costs: {tokens: 400, usd: 40}}, as: budget}
  - {check: *read, expect: {limits: [{remaining: 5}, {used: 400}, {used: 40}]}}
  - settle: {reservation: $budget.n, hits: 2, costs: {usd: 0}}
  - {check: *read, expect: {limits: [{remaining: 8}, {used: 400}, {used: 0}]}}

- name: all costs stay charged if only hits were counted
  steps:
  - {reserve: *estimate, as: budget}
  - settle: {reservation: $budget.n, hits: 3}
  - {check: *read, expect: {limits: [{remaining: 7}, {used: 400}, {used: 40}]}}

- name: all costs stay charged if only a misspelled unit was counted
  steps:
  - {reserve: {domain: llm, costs: {tokens: 400, usd: 40}}, as: budget}
  - settle: {reservation: $budget.n, costs: {token: 170}}
  - {check: *read, expect: {limits: [{remaining: 9}, {used: 400}, {used: 40}]}}

- name: all costs are refunded if nothing was counted
  steps:
  - {reserve: {domain: llm, costs: {tokens: 400, usd: 40}}, as: budget}
  - settle: {reservation: $budget.n}
  - {check: *read, expect: {limits: [{remaining: 9}, {used: 0}, {used: 0}]}}

- name: a discarded settlement warns of a misspelled unit and of what stays charged
  steps:
  - policy: &own
      domain: $key
      limits: [{name: hour, algorithm: FixedWindow, limit: 10000, window: 1h, unit: $unit-a}]
  - {reserve: &large {domain: $key, costs: {$unit-a: 4000}}, as: budget}
  - settle: {reservation: $budget.n, costs: {$unit-b: 170}, quietly: true}
  - warned: [$unit-a]
  - warned: [$unit-b]
  - {check: {domain: $key, hits: 0}, expect: {limits: [{remaining: 6000}]}}

- name: a discarded settlement does not hide an amount that is out of bounds
  # Python raises an error when the amount is counted.
  except: [python_sync, python_async]
  steps:
  - policy: *own
  - {reserve: *large, as: budget}
  - settle: {reservation: $budget.n, costs: {$unit-a: 2000000000000000}, quietly: true}
  - warned: [$unit-a]
