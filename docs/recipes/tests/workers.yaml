policies: [../geocoder.yaml]
tests:
- name: only the geocoder is limited to 10 calls a second
  domain: outbound
  steps:
  - {request: {client_id: geocoder}, times: 11, expect: {admitted: 10}}
  - {after: 1s, request: {client_id: geocoder}, times: 11, expect: {admitted: 10}}
  - {request: {client_id: weather}, expect: {unmatched: true}}
