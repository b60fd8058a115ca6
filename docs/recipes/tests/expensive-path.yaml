policies: [../exports.yaml]
tests:
- name: all exports of a client share the lower limit
  domain: shop
  steps:
  - {request: {client_id: alice, path: /users/1/export}, times: 3, expect: {admitted: 2}}
  - {request: {client_id: alice, path: /Users/2//%65xport}, expect: {deniedBy: default/exports}}
  - {request: {client_id: alice, path: /users/1}, times: 100, expect: {admitted: 98, deniedBy: default/all-paths}}
