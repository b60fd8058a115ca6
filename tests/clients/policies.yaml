# The policies of all clusters. The runner adds apiVersion and kind.
every release:
- metadata: {name: hourly}
  spec:
    domain: hourly
    limits: [{name: hour, algorithm: FixedWindow, limit: 10, window: 1h}]
    overrides:
    - {match: [{key: plan, exact: own}], exempt: true}
    - {match: [{key: plan, exact: gold}], limits: [{name: hour, limit: 500}]}
- metadata: {name: thousand}
  spec:
    domain: thousand
    limits: &thousand [{name: hour, algorithm: FixedWindow, limit: 1000, window: 1h}]
# For the checks that the runner adds to have those of a case combined.
- metadata: {name: others}
  spec: {domain: others, limits: *thousand}
- metadata: {name: open}
  spec: {domain: open, onUnavailable: Allow, limits: *thousand}
# For load that no limit denies.
- metadata: {name: busy}
  spec:
    domain: busy
    limits: &million [{name: hour, algorithm: FixedWindow, limit: 1000000, window: 1h}]
- metadata: {name: busy-open}
  spec: {domain: busy-open, onUnavailable: Allow, limits: *million}
- metadata: {name: slots}
  spec:
    domain: slots
    limits: [{name: running, algorithm: Concurrency, limit: 1, holdTimeout: 1h}]

since 0.4:
- metadata: {name: plan}
  spec:
    domain: llm
    countBy: [client_id]
    limits:
    - {name: requests, algorithm: FixedWindow, limit: 10, window: 1h}
    - {name: yearly, algorithm: CalendarWindow, limit: 1000, period: Year, unit: tokens, soft: true}
    - {name: credit, algorithm: Balance, limit: 100, unit: usd}
    accounts: {thresholds: [80, 100]}
- metadata: {name: calls}
  spec:
    domain: calls
    limits: [{name: yearly, algorithm: CalendarWindow, limit: 10, period: Year}]
    accounts: {}
# With 16 descriptors, a check has 640 counters in this domain. A node hands it back from a combined request.
- metadata: {name: wide-1}
  spec: &wide
    domain: wide
    limits:
    - {name: a, algorithm: FixedWindow, limit: 10, window: 1h}
    - {name: b, algorithm: FixedWindow, limit: 10, window: 2h}
    - {name: c, algorithm: FixedWindow, limit: 10, window: 3h}
    - {name: d, algorithm: FixedWindow, limit: 10, window: 4h}
    - {name: e, algorithm: FixedWindow, limit: 10, window: 5h}
    - {name: f, algorithm: FixedWindow, limit: 10, window: 6h}
    - {name: g, algorithm: FixedWindow, limit: 10, window: 7h}
    - {name: h, algorithm: FixedWindow, limit: 10, window: 8h}
- {metadata: {name: wide-2}, spec: *wide}
- {metadata: {name: wide-3}, spec: *wide}
- {metadata: {name: wide-4}, spec: *wide}
- {metadata: {name: wide-5}, spec: *wide}
