cluster: one node
cases:
- name: a lone check has the single form
  steps:
  - {check: {}, repeat: 3}
  - sent: {requests: 3, combined: 0}

- name: concurrent checks share a request while another one stalls
  how: [combined]
  steps:
  - together: &three
    - {check: {hits: 1, descriptors: [{client_id: $key-a}]}, expect: {remaining: 9}}
    - {check: {hits: 2, descriptors: [{client_id: $key-b}]}, expect: {remaining: 8}}
    - {check: {hits: 11, descriptors: [{client_id: $key-c}]}, expect: {admitted: false}}
  - sent: {requests: 1, combined: 1, calls: 3, ids: 0}

- name: combining can be switched off
  client: {combine: false}
  how: [crowded]
  steps:
  - together: *three
  - sent: {requests: 3, combined: 0}

- name: a check that the node hands back is sent singly and charged once
  how: [combined]
  steps:
  - check:
      domain: wide
      descriptors:
        [{client_id: $key-1}, {client_id: $key-2}, {client_id: $key-3}, {client_id: $key-4},
         {client_id: $key-5}, {client_id: $key-6}, {client_id: $key-7}, {client_id: $key-8},
         {client_id: $key-9}, {client_id: $key-10}, {client_id: $key-11}, {client_id: $key-12},
         {client_id: $key-13}, {client_id: $key-14}, {client_id: $key-15}, {client_id: $key-16}]
    expect: {admitted: true, remaining: 9}
  - sent: {requests: 2, combined: 1, resends: 1}

- name: a cancelled caller returns and the others get their answers
  except: [python_sync]
  how: [combined]
  steps:
  - relay: {holdAfter: 0}
  - together:
    - {check: {descriptors: [{client_id: $key-a}]}, as: impatient}
    - {check: {hits: 2}, as: patient}
    background: true
  - until: held
  - cancel: {call: $impatient.n}
  - {await: impatient, expect: {error: {kind: cancelled}}}
  - relay: release
  - {await: patient, expect: {admitted: true, remaining: 8}}
  - sent: {requests: 1}

- name: a cancelled lone caller is not admitted and the client still works
  except: [python_sync]
  client: {onUnavailable: allow}
  steps:
  - relay: {holdAfter: 0}
  - {check: {}, as: impatient, background: true}
  - until: held
  - cancel: {call: $impatient.n}
  - {await: impatient, expect: {error: {kind: cancelled}}}
  - relay: release
  - {check: {}, expect: {remaining: 8}}
