policies: [../orders.yaml]
tests:
- name: each client gets 2 requests a minute
  domain: orders
  steps:
  - {request: {client_id: alice}, times: 3, expect: {admitted: 2, deniedBy: default/orders}}
  - {request: {client_id: bob}, expect: {admitted: 1}}
  - {after: 59s, request: {client_id: alice}, expect: {admitted: 0}}
  - {after: 1s, request: {client_id: alice}, expect: {admitted: 1}}
