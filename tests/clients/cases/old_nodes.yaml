# These nodes reject a combined request with 400, and do not say whether they lead.
cluster: one node
release: 0.3.0
cases:
- name: rejected combined checks are sent singly and so are later ones
  steps:
  - together:
    - {check: {hits: 2, id: $key}, expect: {admitted: true, remaining: 8, headers: {ratelimit: /;r=8;/}}}
    - {check: {hits: 11, descriptors: [{client_id: $key-a}]}, expect: {admitted: false, deniedBy: default/hourly/hour}}
    - {check: {descriptors: [{client_id: $long}]}, expect: {error: {kind: refused, status: 400, message: /256/}}}
    how: combined
  - sent: {requests: 4, combined: 1}
  - {check: {}, how: crowded, expect: {admitted: true, remaining: 7}}
  - sent: {requests: 1, combined: 0}

- name: every check of a crowd is decided
  steps:
  - {crowd: {check: {}}, size: 300, as: crowd}
  - {await: crowd, expect: {admitted: 10, denied: 290, undecided: 0}}

- name: a reservation is settled
  steps:
  - {reserve: {hits: 6}, as: budget, expect: {granted: 6}}
  - {settle: {reservation: $budget.n, hits: 2}, expect: {charged: 2, refunded: 4}}
  - {check: {hits: 0}, expect: {remaining: 8}}
