policies: [../logins.yaml]
tests:
- name: five tries, then a quarter of an hour
  domain: login
  steps:
  - {request: {user: bob}, times: 6, expect: {admitted: 5, deniedBy: default/logins}}
  - {request: {user: alice}, expect: {admitted: 1}}
  - {after: 14m59s, request: {user: bob}, expect: {admitted: 0}}
  - {after: 1s, request: {user: bob}, expect: {admitted: 1}}
