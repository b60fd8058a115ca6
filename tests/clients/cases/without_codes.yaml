cluster: one node
release: 0.4.0
how: [singly, combined]
cases:
- name: a refusal has its status and text but no code
  steps:
  - check: {descriptors: [{client_id: $long}]}
    expect: {error: {kind: refused, status: 400, message: /256/, code: null}}
