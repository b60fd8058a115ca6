cluster: one node
how: [singly, combined]
cases:
- name: hits are counted until the limit
  steps:
  - check: {}
    expect:
      admitted: true
      granted: 1
      remaining: 9
      deniedBy: null
      retryAfter: null
      unavailable: false
      unusedCosts: []
      limits:
      - {policy: default/hourly, name: hour, limit: 10, remaining: 9, resetSeconds: 3400..3600, resetAt: null,
         used: null, unit: null, soft: false, skipped: false}
  - check: {hits: 9}
    expect: {admitted: true, granted: 9, remaining: 0}
  - check: {}
    expect: {admitted: false, granted: 0, remaining: 0, deniedBy: default/hourly/hour, unavailable: false}
  - sent: {calls: 3, ids: 0}

- name: an admission has the quota headers and no others
  steps:
  - check: {}
    expect:
      headers:
        ratelimit-policy: '"default/hourly/hour";q=10;w=3600'
        ratelimit: '/^"default/hourly/hour";r=9;t=3[456]\d\d$/'
        retry-after: null
        quorate-role: null
        x-ratelimit-decision: null
        content-type: null

- name: a denial has a retry time unless waiting does not help
  steps:
  - check: {hits: 8}
  - check: {hits: 3}
    expect:
      admitted: false
      retryAfter: 3400..3600
      headers: {retry-after: '/^3[456]\d\d$/', ratelimit: '/;r=2;t=3[456]\d\d$/', ratelimit-policy: /;q=10;/}
  - check: {hits: 11}
    expect: {admitted: false, retryAfter: null, headers: {retry-after: null, ratelimit: '"default/hourly/hour";r=2'}}

- name: a partial check gets what is left
  steps:
  - check: {hits: 25, partial: true}
    expect: {admitted: true, granted: 10, remaining: 0}
  - check: {hits: 25, partial: true}
    expect: {admitted: false, granted: 0, retryAfter: 3400..3600}

- name: negative hits refund and 0 hits only read
  steps:
  - check: {hits: 10}
  - check: {hits: -4}
    expect: {admitted: true, remaining: 4}
  - check: {hits: 0}
    expect: {admitted: true, granted: 0, remaining: 4}

- name: an id is charged once
  steps:
  - check: {hits: 3, id: $key}
    repeat: 2
    expect: {admitted: true, granted: 3, remaining: 7}
  - check: {hits: 0}
    expect: {remaining: 7}

- name: concurrent checks with one id are charged once
  steps:
  - together:
    - {check: {hits: 3, id: $key}, expect: {admitted: true, remaining: 7}}
    - {check: {hits: 3, id: $key}, expect: {admitted: true, remaining: 7}}
  - check: {hits: 0}
    expect: {remaining: 7}

- name: each exactly-once check has its own id
  steps:
  - {check: {exactlyOnce: true}, expect: {remaining: 9}}
  - {check: {exactlyOnce: true}, expect: {remaining: 8}}
  - sent: {calls: 2, ids: 2}

- name: a check can replace the limit
  steps:
  - check: {hits: 12, limit: {hits: 15, windowMs: 3600000}}
    expect: {admitted: true, limits: [{limit: 15, remaining: 3}]}

- name: several descriptors are charged all or nothing
  steps:
  - check: {hits: 6, descriptors: [{client_id: $key-a}]}
  - check: {hits: 3, descriptors: &both [{client_id: $key-a}, {client_id: $key-b}]}
    expect: {admitted: true, remaining: 1, limits: [{remaining: 1}, {remaining: 7}]}
  - check: {hits: 3, descriptors: *both}
    expect: {admitted: false, limits: [{remaining: 1}, {remaining: 7}]}

- name: values that JSON escapes stay distinct
  steps:
  - together:
    - {check: {hits: 1, descriptors: [{client_id: "$key \"\\\n"}]}, expect: {remaining: 9}}
    - {check: {hits: 2, descriptors: [{client_id: "$key é<&>\u2028"}]}, expect: {remaining: 8}}
    - {check: {hits: 3, descriptors: [{client_id: "$key \U0001F600"}]}, expect: {remaining: 7}}
    - {check: {hits: 4, descriptors: [{client_id: "$key \U0001F601"}]}, expect: {remaining: 6}}

- name: an override sets the limit or exempts the client
  steps:
  - check: {descriptors: [{client_id: $key, plan: gold}]}
    expect: {limits: [{limit: 500, remaining: 499}]}
  - check: {hits: 5000, descriptors: [{client_id: $key, plan: own}]}
    expect: {admitted: true, granted: 5000, limits: [], remaining: null, headers: {}}

- name: a check that no policy matches is admitted
  steps:
  - check: {domain: nobody}
    expect: {admitted: true, limits: [], remaining: null, unavailable: false, headers: {}}

- name: costs are charged by unit
  steps:
  - check: {domain: llm, costs: {tokens: 1500, usd: 98, tokns: 1}}
    expect:
      admitted: true
      remaining: 9
      unusedCosts: [tokns]
      limits:
      - {name: requests, unit: null, used: null, soft: false}
      - {name: yearly, unit: tokens, used: 1500, remaining: 0, soft: true}
      - {name: credit, unit: usd, used: 98, remaining: 2, soft: false}
  - check: {domain: llm, costs: {usd: 3}}
    expect: {admitted: false, deniedBy: default/plan/credit, retryAfter: null}

- name: the largest cost is exact
  steps:
  - check: {domain: llm, costs: {tokens: 999999999999999}}
    expect: {admitted: true, limits: [{used: null}, {used: 999999999999999}, {used: 0}]}

- name: a calendar limit has its end and an account skips refunds
  steps:
  - check: {domain: calls}
    expect: {limits: [{resetAt: $nextYear, used: 1, skipped: false}]}
  - check: {domain: calls, hits: -1}
    expect: {limits: [{used: 1, skipped: true}]}
