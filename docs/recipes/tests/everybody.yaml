policies: [../reports.yaml]
tests:
- name: no client can take the whole shared limit
  domain: reports
  steps:
  - {request: {client_id: alice}, times: 3, expect: {admitted: 2, deniedBy: default/reports-per-client}}
  - {request: {client_id: bob}, times: 2, expect: {admitted: 1, deniedBy: default/reports}}
