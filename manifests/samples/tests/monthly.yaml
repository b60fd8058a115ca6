policies: [../monthly.yaml]
tests:
- name: two requests, until the month ends
  start: 2028-02-29T23:59:59Z
  domain: api
  steps:
  - {request: {client_id: alice}, times: 3, expect: {admitted: 2, deniedBy: shop/free}}
  - {after: 1s, request: {client_id: alice}, times: 3, expect: {admitted: 2}}
