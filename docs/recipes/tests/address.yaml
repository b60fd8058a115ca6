policies: [../visitors.yaml]
tests:
- name: each address gets 2 requests a minute
  domain: visitors
  steps:
  - {request: {client_id: 192.0.2.1}, times: 3, expect: {admitted: 2, deniedBy: default/visitors}}
  - {request: {client_id: 192.0.2.2}, expect: {admitted: 1}}
  - {after: 59s, request: {client_id: 192.0.2.1}, expect: {admitted: 0}}
  - {after: 1s, request: {client_id: 192.0.2.1}, expect: {admitted: 1}}
