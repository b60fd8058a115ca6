policies: [../kubernetes/policy.yaml, ../kubernetes/override.yaml]
tests:
- name: the override of acme leaves its burst unchanged
  steps:
  - {request: {client_id: alice}, times: 21, expect: {admitted: 20, deniedBy: default/search}}
  - {request: {client_id: acme}, times: 21, expect: {admitted: 20, deniedBy: default/search}}
