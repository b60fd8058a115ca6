policies: [../api-keys.yaml]
tests:
- name: each key gets 3 requests a minute
  domain: keys
  steps:
  - {request: {client_id: first-key}, times: 4, expect: {admitted: 3, deniedBy: default/api-keys}}
  - {request: {client_id: second-key}, expect: {admitted: 1}}
  - {after: 59s, request: {client_id: first-key}, expect: {admitted: 0}}
  - {after: 1s, request: {client_id: first-key}, expect: {admitted: 1}}
