# With a timeout of at most 5 s, a client that fails open knows of an outage after 3.5 s of suspicion. A process that
# loses the CPU begins to count again, so the cases wait for a call that is not sent, and not for a time.
cluster: one node
alsoReleases: [0.4.0, 0.5.0]
mostlyWaits: true
cases:
- name: a frozen cluster is probed and checks are not sent until it answers
  client: &open {onUnavailable: allow, timeoutMs: 2000}
  steps:
  - {check: {hits: 0}, repeatUntil: {unavailable: false}}
  - relay: {freeze: leader}
  - &known {check: {}, expect: &admitted {admitted: true, unavailable: true}, repeatUntil: {wasSent: false}}
  - until: {probes: 2}
  - sent:
      probeIds: 1
      probe: {domain: hourly, descriptors: [[{key: quorate-probe, value: "1"}]], hits: 0, id: /./}
  - relay: {thaw: leader}
  - &limited {check: {hits: 11}, repeatUntil: {admitted: false, deniedBy: default/hourly/hour}}
  - {observed: {}, expect: {openByClient: $open, openByPolicy: 0, denied: 1, failed: 0}}

- name: refused connections are an outage until a probe is answered
  client: *open
  steps:
  - relay: {stop: leader}
  - {check: {}, expect: *admitted}
  - pause: 4000
  # The relay sees what the client sends only if it accepts connections.
  - relay: {freeze: leader}
  - relay: {resume: leader}
  - until: {probes: 1}
  - *known
  - relay: {thaw: leader}
  - *limited
  - {observed: {}, expect: {openByClient: $open}}

- name: reservations are admitted unsent while reports are sent and bad input is an error
  client: *open
  steps:
  - relay: {freeze: leader}
  - {reserve: {hits: 5}, expect: *admitted, repeatUntil: {wasSent: false}}
  - {reserve: {descriptors: [{client_id: $huge}]}, expect: {error: {kind: {anyOf: [invalid, refused]}}}}
  - {report: {hits: 1}, expect: {error: {kind: unavailable}}, repeatUntil: {wasSent: true}}
  - {observed: {}, expect: {openByClient: $open, admitted: 0}}

- name: a report that is decided ends the outage
  client: *open
  steps:
  - relay: {freeze: leader}
  - *known
  - relay: {freeze: probes}
  - relay: {thaw: leader}
  - {report: {hits: 1}, repeatUntil: {error: null}}
  - *limited

- name: failing open is logged with the domain and without the key
  client: *open
  steps:
  - relay: {stop: leader}
  - {check: {domain: $key, descriptors: [{client_id: secret-$key}]}, repeat: 6, expect: *admitted}
  - {warned: [$key, without a decision], lines: 1..4}
  - {warned: [secret-$key], lines: 0}

- name: a silence that is shorter than an outage is waited for
  client: {onUnavailable: allow}
  steps:
  - relay: {freeze: leader}
  - {check: {hits: 11}, as: first, background: true}
  - until: {requests: 1}
  - pause: 600
  - {check: {hits: 11}, as: second, background: true}
  - until: {probes: 4}
  - relay: {thaw: leader}
  - {await: first, expect: &denied {admitted: false, unavailable: false}}
  - {await: second, expect: *denied}

- name: a client that denies sends every check and no probe
  client: {onUnavailable: deny, timeoutMs: 1000}
  steps:
  - relay: {freeze: leader}
  - {check: {}, repeat: 2, expect: &closed {admitted: false, unavailable: true}}
  - pause: 3000
  - {check: {}, expect: *closed, repeatUntil: {wasSent: true}}
  - sent: {probes: 0}
  - {observed: {}, expect: {openByClient: 0, denied: 0, failed: 3..1000}}

- name: a client that returns errors sends every check and no probe
  client: {timeoutMs: 1000}
  steps:
  - relay: {freeze: leader}
  - {check: {}, repeat: 2, expect: &failed {error: {kind: unavailable}}}
  - pause: 3000
  - {check: {}, expect: *failed, repeatUntil: {wasSent: true}}
  - sent: {probes: 0}

- name: a tiny deadline does not get past the limit
  except: [python_sync]
  client: {onUnavailable: allow}
  steps:
  - {check: {hits: 11, deadlineMs: 1}, repeat: 30, expect: {anyOf: [*denied, &cancelled {error: {kind: cancelled}}]}}
  - relay: {holdAfter: 0}
  - {check: {hits: 11, deadlineMs: 1}, repeat: 5, expect: *cancelled}
  - {observed: {}, expect: {admitted: 0, openByClient: 0}}

- name: callers that give up early cause no outage
  except: [python_sync]
  client: {onUnavailable: allow, timeoutMs: 5000}
  steps:
  # The node answers probes, but no check before its caller has given up.
  - relay: {holdAfter: 0}
  - {check: {hits: 11, deadlineMs: 50}, expect: *cancelled, repeatUntil: {sent: {probes: 1..1000}}}
  - until: {answeredProbes: 1}
  - pause: 4000
  - {check: {hits: 11, deadlineMs: 50}, expect: *cancelled}

- name: a deadline that was long enough fails open
  except: [typescript, rust, python_sync, python_async]
  client: {onUnavailable: allow}
  steps:
  - relay: {freeze: leader}
  - {check: {deadlineMs: 2000}, expect: *admitted}

- name: a closed client stops probing
  client: *open
  steps:
  - relay: {freeze: leader}
  - {check: {}, expect: *admitted}
  - until: {probes: 2}
  - close: {}
  - pause: 500
  - sent:
  - pause: 1500
  - sent: {probes: 0..2}
