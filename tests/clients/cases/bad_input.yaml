# When a check is combined, the runner also verifies the answers of the other checks in its request.
cluster: one node
how: [singly, combined]
cases:
- name: a value that is too long is rejected
  steps:
  - check: {descriptors: [{client_id: $long}]}
    expect: {error: {kind: refused, status: 400, message: /256/}}

- name: hits out of bounds are rejected even if the client fails open
  client: {onUnavailable: allow}
  steps:
  - check: {hits: 2000000000}
    expect: {error: {kind: refused, status: 400, message: "/hits: 2000000000 is out of bounds/"}}
  - sent: {calls: 1}

- name: an id that is too long is rejected and not repeated
  steps:
  - check: {id: $long}
    expect: {error: {kind: refused, status: 400}}
  - sent: {calls: 1}

- name: a partial check with costs is rejected
  steps:
  - check: {domain: llm, partial: true, costs: {usd: 1}}
    expect: {error: {kind: refused, status: 400}}

- name: an id of another check is a conflict
  steps:
  - check: {hits: 3, id: $key}
  - check: {hits: 4, id: $key}
    expect: {error: {kind: refused, status: 409, message: /another request/}}
  - check: {hits: 0}
    expect: {remaining: 7}

- name: a check that is too large to combine is rejected alone
  how: [singly, crowded]
  steps:
  - check: {descriptors: [{client_id: $huge}]}
    expect: {error: {anyOf: [{kind: refused, status: 400}, {kind: invalid}]}}

- name: bad checks fail no other
  steps:
  - check: {descriptors: [{client_id: $key-a}], id: $key}
  - together:
    - {check: {descriptors: [{client_id: $long}]}, expect: {error: {kind: refused, status: 400}}}
    - {check: {hits: 2}, expect: {admitted: true, remaining: 8}}
    - {check: {id: $key}, expect: {error: {kind: refused, status: 409}}}
    - {check: {hits: 11, descriptors: [{client_id: $key-b}]}, expect: {admitted: false, remaining: 10}}
  - check: {hits: 0}
    expect: {remaining: 8}
