# Run with: ratelimiter test manifests/samples/tests/*.yaml
policies: [../policies]
tests:
- name: each client gets 600 requests a minute
  steps:
  - {request: {client_id: alice}, times: 601, expect: {admitted: 600, deniedBy: default/per-client}}
  - {request: {client_id: bob}, expect: {admitted: 1}}
  - {after: 1m, request: {client_id: alice}, expect: {admitted: 1}}

- name: a burst of 20 searches refills at 10 a second
  domain: search
  steps:
  - {request: {client_id: alice}, times: 30, expect: {admitted: 20, deniedBy: shop/search}}
  - {after: 500ms, request: {client_id: alice}, times: 30, expect: {admitted: 5}}
  - {request: {client_id: partner}, times: 300, expect: {admitted: 200}}

- name: a trial ends after 100 searches, until the next day
  domain: search
  steps:
  - {after: 2s, request: {client_id: trial-1}, hits: 20, expect: {admitted: 1}}
  - {after: 2s, request: {client_id: trial-1}, hits: 20, expect: {admitted: 1}}
  - {after: 2s, request: {client_id: trial-1}, hits: 20, expect: {admitted: 1}}
  - {after: 2s, request: {client_id: trial-1}, hits: 20, expect: {admitted: 1}}
  - {after: 2s, request: {client_id: trial-1}, hits: 20, expect: {admitted: 1}}
  - {after: 1h, request: {client_id: trial-1}, expect: {admitted: 0}}
  - {after: 23h, request: {client_id: trial-1}, expect: {admitted: 1}}

- name: only the uploads of acme are limited, for each bucket
  domain: uploads
  steps:
  - {request: {client_id: acme, bucket: photos}, times: 31, expect: {admitted: 30, deniedBy: shop/acme-uploads}}
  - {request: {client_id: acme, bucket: videos}, expect: {admitted: 1}}
  - {request: {client_id: alice, bucket: photos}, expect: {unmatched: true}}

- name: a free team gets 100,000 tokens a month
  domain: llm
  steps:
  - {request: {team: red, plan: free}, costs: {tokens: 50000}, times: 3, expect: {admitted: 2}}
  - {after: 30d, request: {team: red, plan: free}, costs: {tokens: 1}, expect: {admitted: 0}}
  - {after: 1d, request: {team: red, plan: free}, costs: {tokens: 1}, expect: {admitted: 1}}

- name: credit never refills by itself
  domain: llm
  steps:
  - {request: {team: red}, costs: {usd-micro: 500000}, times: 3, expect: {admitted: 2}}
  - {after: 365d, request: {team: red}, costs: {usd-micro: 1}, expect: {deniedBy: llm/teams}}
