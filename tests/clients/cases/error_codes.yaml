# The codes of tokens, missed events and outages are in the topics that cause them.
cluster: one node
how: [singly, combined]
cases:
- name: each refused check has its own code
  steps:
  - check: {hits: 3, id: $key}
  - together:
    - {check: {descriptors: [{client_id: $long}]}, expect: {error: {kind: refused, status: 400, code: invalid}}}
    - {check: {hits: 4, id: $key}, expect: {error: {kind: refused, status: 409, code: id_reused}}}
    - {check: {}, expect: {admitted: true}}

- name: other calls have codes too
  how: [plainly]
  steps:
  - {reserve: {descriptors: [{client_id: $long}]}, expect: &invalid {error: {kind: refused, code: invalid}}}
  - {report: {hits: 1, descriptors: [{client_id: $long}]}, expect: *invalid}
  - client: {nodes: [admin]}
  - {check: {}, expect: {error: {kind: refused, status: 404, code: unknown_route}}}
  - account: {policy: default/hourly, key: {client_id: $key}}
    expect: {error: {kind: refused, status: 404, code: no_accounts}}
  - {events: {namespace: default, after: not-a-cursor}, expect: *invalid}

- name: a denied reservation has no code
  how: [plainly]
  steps:
  - {reserve: {hits: 11}, expect: {error: {kind: denied, code: null}}}

- name: an unknown code is passed through
  steps:
  - relay: {code: from_a_later_release}
  - check: {descriptors: [{client_id: $long}]}
    expect: {error: {kind: refused, status: 400, message: /256/, code: from_a_later_release}}

- name: a code that is not a string is ignored
  steps:
  - relay: {code: 400}
  - check: {descriptors: [{client_id: $long}]}
    expect: {error: {kind: refused, status: 400, message: /256/, code: null}}
