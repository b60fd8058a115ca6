cluster: one node
cases:
- name: a report is charged beyond the limit and once for an id
  steps:
  - {report: {domain: llm, costs: {usd: 60}}, repeat: 2, expect: {admitted: true}}
  - report: {domain: llm, costs: {usd: 60}, id: $key}
    repeat: 2
    expect: {admitted: true, limits: [{remaining: 10}, {used: 0}, {used: 180, remaining: 0}]}
  - {check: {domain: llm}, expect: {admitted: false, deniedBy: default/plan/credit}}
  - {report: {domain: llm, costs: {usd: 61}, id: $key}, expect: {error: {kind: refused, status: 409}}}

- name: an account has a period for each limit
  steps:
  # The name needs escaping in a query.
  - report: {domain: llm, descriptors: [&team {client_id: "r&d +é=$key"}], costs: {tokens: 1200, usd: 30}}
  - reserve: {domain: llm, descriptors: [*team], costs: {usd: 5}}
  - client: {nodes: [admin]}
  - account: {policy: default/plan, key: *team}
    expect:
      periods:
      - {client: *team, name: yearly, unit: tokens, start: $thisYear, end: $nextYear, limit: 1000, granted: 0,
         used: 1200, reserved: 0, overage: 200, remaining: 0, final: false}
      - {client: *team, name: credit, unit: usd, end: null, limit: 100, granted: 0,
         used: 30, reserved: 5, overage: 0, remaining: 65, final: false}

- name: an unknown customer has no periods and an unknown policy is rejected
  client: {nodes: [admin]}
  steps:
  - {account: {policy: default/plan, key: {client_id: $key}}, expect: {periods: []}}
  - {account: {policy: other/plan, key: {client_id: $key}}, expect: {error: {kind: refused, status: 404}}}

- name: an open data port serves neither accounts nor events
  steps:
  - account: {policy: default/plan, key: {client_id: $key}}
    expect: &elsewhere {error: {kind: refused, status: 404, message: /admin port/}}
  - {events: {namespace: default}, expect: *elsewhere}

- name: events are awaited and continue at a cursor
  steps:
  - policy: &own
      domain: $key
      countBy: [client_id]
      limits: [{name: yearly, algorithm: CalendarWindow, limit: 100, period: Year}]
      accounts: {thresholds: [80, 100]}
  - client: {nodes: [admin]}
  - {events: {namespace: $key}, as: first, background: true}
  - until: {requests: 1}
  - client: {}
  - report: {domain: $key, hits: 85}
  - await: first
    expect: {events: [{id: /./, policy: $key/own, threshold: 80, period: {client: {client_id: $key}, used: 85}}]}
  - report: {domain: $key, hits: 15}
  - client: {nodes: [admin]}
  # A reader continues after a lost answer.
  - relay: {lose: 1}
  - {events: {namespace: $key, after: $first.cursor}, expect: {events: [{threshold: 100, period: {used: 100}}]}}

- name: a cursor of another cluster names the oldest one
  steps:
  - policy: *own
  - report: {domain: $key, hits: 100}
  - client: {nodes: [admin]}
  - events: {namespace: $key, after: "00000000000000010000000000000001"}
    as: missed
    expect: {error: {kind: missedEvents, oldest: /./, code: missed_events}}
  - {events: {namespace: $key, after: $missed.oldest}, expect: {events: [{threshold: 80}, {threshold: 100}]}}
