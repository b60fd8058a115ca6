# Specs of a QuotaPolicy, with the errors of an API server (`refused`) and of a limiter (`refusedByNode`). Without an
# error the spec is accepted. If only one of them refuses a spec, `because` gives the reason.
- name: shortest
  spec: {clusterRef: {name: edge}, limits: [{name: daily, algorithm: FixedWindow, limit: 100, window: 24h}]}
- name: full
  spec: {clusterRef: {name: edge, namespace: infra}, domain: web, match: [{key: a, exact: ''}, {key: b, prefix: p}, {key: c, any: true}], countBy: [client_id, path], limits: [{name: daily, algorithm: FixedWindow, limit: 100, window: 24h}, {name: bucket, algorithm: TokenBucket, limit: 10, window: 1s, burst: 20}, {name: s, algorithm: SlidingWindow, limit: 0, window: 1ms}], overrides: [{match: [{key: k, exact: v}], limits: [{name: bucket, limit: 5, window: 3s, burst: 7}, {name: daily, limit: 1}]}], enforcement: Shadow, onUnavailable: Allow}
- name: same_key_with_different_conditions
  spec: {clusterRef: {name: edge}, match: [{key: a, prefix: x}, {key: a, any: true}], limits: [{name: daily, algorithm: FixedWindow, limit: 100, window: 24h}]}
- name: figures_at_their_bounds
  spec: {clusterRef: {name: edge}, limits: [{name: a, algorithm: TokenBucket, limit: 1000000000000000, window: 8784h, burst: 1}, {name: b, algorithm: TokenBucket, limit: 0, window: 1ms, burst: 0}, {name: nnnnnnnnnnnnnnnnnnnnnnnnnnnnnnnnnnnnnnnnnnnnnnnnnnnnnnnnnnnnnnn, algorithm: FixedWindow, limit: 0, window: 99s99m99h}]}
- name: null_for_what_is_not_given
  spec: {clusterRef: {name: edge}, match: [{key: a, exact: null, prefix: null, any: true}], limits: [{name: a, algorithm: FixedWindow, limit: 1, window: 1s, burst: null}]}
- name: durations_with_repeated_and_unsorted_units
  spec: {clusterRef: {name: edge}, limits: [{name: a, algorithm: FixedWindow, limit: 1, window: 1ms1s1m1h}, {name: b, algorithm: FixedWindow, limit: 1, window: 00001s1s}]}
- name: override_of_limit_0_with_burst_0
  spec: {clusterRef: {name: edge}, limits: [{name: daily, algorithm: FixedWindow, limit: 100, window: 24h}, {name: bucket, algorithm: TokenBucket, limit: 10, window: 1s, burst: 20}], overrides: [{match: [{key: k, exact: v}], limits: [{name: bucket, limit: 0, burst: 0}]}]}
- name: texts_of_256_bytes
  spec: {clusterRef: {name: edge}, domain: dddddddddddddddddddddddddddddddddddddddddddddddddddddddddddddddddddddddddddddddddddddddddddddddddddddddddddddddddddddddddddddddd, countBy: [cccccccccccccccccccccccccccccccccccccccccccccccccccccccccccccccccccccccccccccccccccccccccccccccccccccccccccccccccccccccccccccccccccccccccccccccccccccccccccccccccccccccccccccccccccccccccccccccccccccccccccccccccccccccccccccccccccccccccccccccccccccccccccccccc], match: [{key: kkkkkkkkkkkkkkkkkkkkkkkkkkkkkkkkkkkkkkkkkkkkkkkkkkkkkkkkkkkkkkkkkkkkkkkkkkkkkkkkkkkkkkkkkkkkkkkkkkkkkkkkkkkkkkkkkkkkkkkkkkkkkkkkkkkkkkkkkkkkkkkkkkkkkkkkkkkkkkkkkkkkkkkkkkkkkkkkkkkkkkkkkkkkkkkkkkkkkkkkkkkkkkkkkkkkkkkkkkkkkkkkkkkkkkkkkkkkkkkkkkkkkkkkkkkkkkkk, exact: ääääääääääääääääääääääääääääääääääääääääääääääääääääääääääääääääääääääääääääääääääääääääääääääääääääääääääääääääääääääääääääääää}], limits: [{name: daily, algorithm: FixedWindow, limit: 100, window: 24h}]}
- name: no_cluster
  spec: {limits: [{name: daily, algorithm: FixedWindow, limit: 100, window: 24h}]}
  refused: 'is missing; write clusterRef'
  because: 'files have no clusters to name'
- name: clusters_name_is_too_long
  spec: {clusterRef: {name: eeeeeeeeeeeeeeeeeeeeeeeeeeeeeeeeeeeeeeeee}, limits: [{name: daily, algorithm: FixedWindow, limit: 100, window: 24h}]}
  refused: 'may not be more than 40 bytes'
  because: 'files have no clusters to name'
- name: same_override_twice_in_another_order
  spec: {clusterRef: {name: edge}, limits: [{name: daily, algorithm: FixedWindow, limit: 100, window: 24h}], overrides: [{match: [{key: a, exact: x}, {key: b, any: true}], limits: [{name: daily, limit: 1}]}, {match: [{key: b, any: true}, {key: a, exact: x}], limits: [{name: daily, limit: 2}]}]}
  refusedByNode: 'spec.overrides[1].match: is the same as in spec.overrides[0]'
  because: 'comparing each override with each other costs more than an API server allows a rule'
- name: same_override_twice
  spec: {clusterRef: {name: edge}, limits: [{name: daily, algorithm: FixedWindow, limit: 100, window: 24h}], overrides: [{match: [{key: k, exact: v}], limits: [{name: daily, limit: 1}]}, {match: [{key: k, exact: v}], limits: [{name: daily, limit: 2}]}]}
  refusedByNode: 'spec.overrides[1].match: is the same as in spec.overrides[0]'
  because: 'comparing each override with each other costs more than an API server allows a rule'
- name: domain_is_empty
  spec: {clusterRef: {name: edge}, domain: '', limits: [{name: daily, algorithm: FixedWindow, limit: 100, window: 24h}]}
  refused: 'spec.domain'
  refusedByNode: 'spec.domain: is empty'
- name: domain_of_129_characters
  spec: {clusterRef: {name: edge}, domain: ddddddddddddddddddddddddddddddddddddddddddddddddddddddddddddddddddddddddddddddddddddddddddddddddddddddddddddddddddddddddddddddddd, limits: [{name: daily, algorithm: FixedWindow, limit: 100, window: 24h}]}
  refused: 'may not be more than 128'
  refusedByNode: 'spec.domain'
- name: domain_of_130_bytes_in_65_characters
  spec: {clusterRef: {name: edge}, domain: äääääääääääääääääääääääääääääääääääääääääääääääääääääääääääääääää, limits: [{name: daily, algorithm: FixedWindow, limit: 100, window: 24h}]}
  refused: 'has more than 128 bytes'
  refusedByNode: 'has 130 bytes; give at most 128'
- name: count_by_is_empty
  spec: {clusterRef: {name: edge}, countBy: [], limits: [{name: daily, algorithm: FixedWindow, limit: 100, window: 24h}]}
- name: count_by_of_9_keys
  spec: {clusterRef: {name: edge}, countBy: [a, b, c, d, e, f, g, h, i], limits: [{name: daily, algorithm: FixedWindow, limit: 100, window: 24h}]}
  refused: 'must have at most 8 items'
  refusedByNode: 'spec.countBy: has 9 entries'
- name: count_by_names_a_key_twice
  spec: {clusterRef: {name: edge}, countBy: [a, b, a], limits: [{name: daily, algorithm: FixedWindow, limit: 100, window: 24h}]}
  refused: 'a key is a duplicate'
  refusedByNode: 'spec.countBy[2]: "a" is a duplicate'
- name: count_by_has_an_empty_key
  spec: {clusterRef: {name: edge}, countBy: [''], limits: [{name: daily, algorithm: FixedWindow, limit: 100, window: 24h}]}
  refused: 'spec.countBy[0]'
  refusedByNode: 'spec.countBy[0]: is empty'
- name: count_by_key_of_258_bytes
  spec: {clusterRef: {name: edge}, countBy: [äääääääääääääääääääääääääääääääääääääääääääääääääääääääääääääääääääääääääääääääääääääääääääääääääääääääääääääääääääääääääääääääää], limits: [{name: daily, algorithm: FixedWindow, limit: 100, window: 24h}]}
  refused: 'a key has more than 256 bytes'
  refusedByNode: 'has 258 bytes'
- name: no_limits
  spec: {clusterRef: {name: edge}, limits: []}
  refused: 'spec.limits'
  refusedByNode: 'spec.limits: has 0 entries'
- name: limits_missing
  spec: {clusterRef: {name: edge}}
  refused: 'spec.limits: Required value'
  refusedByNode: 'missing field `limits`'
- name: limits_of_17
  spec: {clusterRef: {name: edge}, limits: [{name: l0, algorithm: FixedWindow, limit: 1, window: 1s}, {name: l1, algorithm: FixedWindow, limit: 1, window: 1s}, {name: l2, algorithm: FixedWindow, limit: 1, window: 1s}, {name: l3, algorithm: FixedWindow, limit: 1, window: 1s}, {name: l4, algorithm: FixedWindow, limit: 1, window: 1s}, {name: l5, algorithm: FixedWindow, limit: 1, window: 1s}, {name: l6, algorithm: FixedWindow, limit: 1, window: 1s}, {name: l7, algorithm: FixedWindow, limit: 1, window: 1s}, {name: l8, algorithm: FixedWindow, limit: 1, window: 1s}, {name: l9, algorithm: FixedWindow, limit: 1, window: 1s}, {name: l10, algorithm: FixedWindow, limit: 1, window: 1s}, {name: l11, algorithm: FixedWindow, limit: 1, window: 1s}, {name: l12, algorithm: FixedWindow, limit: 1, window: 1s}, {name: l13, algorithm: FixedWindow, limit: 1, window: 1s}, {name: l14, algorithm: FixedWindow, limit: 1, window: 1s}, {name: l15, algorithm: FixedWindow, limit: 1, window: 1s}, {name: l16, algorithm: FixedWindow, limit: 1, window: 1s}]}
  refused: 'must have at most 16 items'
  refusedByNode: 'spec.limits: has 17 entries'
- name: limit_named_twice
  spec: {clusterRef: {name: edge}, limits: [{name: daily, algorithm: FixedWindow, limit: 100, window: 24h}, {name: daily, algorithm: FixedWindow, limit: 100, window: 24h}]}
  refused: 'spec.limits[1]: Duplicate value'
  refusedByNode: 'spec.limits[1].name: "daily" is a duplicate'
- name: limit_name_capital
  spec: {clusterRef: {name: edge}, limits: [{name: Bucket, algorithm: FixedWindow, limit: 1, window: 1s}]}
  refused: 'spec.limits[0].name'
  refusedByNode: 'spec.limits[0].name'
- name: limit_name_dot
  spec: {clusterRef: {name: edge}, limits: [{name: a.b, algorithm: FixedWindow, limit: 1, window: 1s}]}
  refused: 'spec.limits[0].name'
  refusedByNode: 'spec.limits[0].name'
- name: limit_name_leading_dash
  spec: {clusterRef: {name: edge}, limits: [{name: -a, algorithm: FixedWindow, limit: 1, window: 1s}]}
  refused: 'spec.limits[0].name'
  refusedByNode: 'spec.limits[0].name'
- name: limit_name_trailing_dash
  spec: {clusterRef: {name: edge}, limits: [{name: a-, algorithm: FixedWindow, limit: 1, window: 1s}]}
  refused: 'spec.limits[0].name'
  refusedByNode: 'spec.limits[0].name'
- name: limit_name_empty
  spec: {clusterRef: {name: edge}, limits: [{name: '', algorithm: FixedWindow, limit: 1, window: 1s}]}
  refused: 'spec.limits[0].name'
  refusedByNode: 'spec.limits[0].name'
- name: limit_name_of_64_characters
  spec: {clusterRef: {name: edge}, limits: [{name: nnnnnnnnnnnnnnnnnnnnnnnnnnnnnnnnnnnnnnnnnnnnnnnnnnnnnnnnnnnnnnnn, algorithm: FixedWindow, limit: 1, window: 1s}]}
  refused: 'spec.limits[0].name'
  refusedByNode: 'spec.limits[0].name'
- name: limit_name_line_end
  spec: {clusterRef: {name: edge}, limits: [{name: "a\n", algorithm: FixedWindow, limit: 1, window: 1s}]}
  refused: 'spec.limits[0].name'
  refusedByNode: 'spec.limits[0].name'
- name: algorithm_unknown
  spec: {clusterRef: {name: edge}, limits: [{name: a, algorithm: LeakyBucket, limit: 1, window: 1s}]}
  refused: 'Unsupported value: "LeakyBucket"'
  refusedByNode: 'must be one of FixedWindow, SlidingWindow, TokenBucket'
- name: concurrency
  spec: {clusterRef: {name: edge}, limits: [{name: a, algorithm: Concurrency, limit: 20, holdTimeout: 24h}], overrides: [{match: [{key: k, exact: v}], limits: [{name: a, limit: 5}]}], overdraft: Allow, onExpiry: Refund}
- name: leased
  spec: {clusterRef: {name: edge}, limits: [{name: a, algorithm: FixedWindow, limit: 1, window: 1s}], consistency: Leased}
- name: consistency_unknown
  spec: {clusterRef: {name: edge}, limits: [{name: a, algorithm: FixedWindow, limit: 1, window: 1s}], consistency: Eventual}
  refused: 'Unsupported value: "Eventual"'
  refusedByNode: 'spec.consistency: must be one of Exact, Leased'
- name: concurrency_with_a_window
  spec: {clusterRef: {name: edge}, limits: [{name: a, algorithm: Concurrency, limit: 1, window: 1s, holdTimeout: 1s}]}
  refused: 'window is not valid for Concurrency'
  refusedByNode: 'spec.limits[0].window: is not valid for Concurrency'
- name: concurrency_without_a_timeout
  spec: {clusterRef: {name: edge}, limits: [{name: a, algorithm: Concurrency, limit: 1}]}
  refused: 'holdTimeout is missing'
  refusedByNode: 'spec.limits[0].holdTimeout: is required for Concurrency'
- name: timeout_of_25_hours
  spec: {clusterRef: {name: edge}, limits: [{name: a, algorithm: Concurrency, limit: 1, holdTimeout: 25h}]}
  refused: 'give 1s to 24h'
  refusedByNode: 'spec.limits[0].holdTimeout: 25h is out of bounds'
- name: timeout_of_a_window
  spec: {clusterRef: {name: edge}, limits: [{name: a, algorithm: FixedWindow, limit: 1, window: 1s, holdTimeout: 1s}]}
  refused: 'holdTimeout is only valid for Concurrency'
  refusedByNode: 'spec.limits[0].holdTimeout: is only valid for Concurrency'
- name: window_missing
  spec: {clusterRef: {name: edge}, limits: [{name: a, algorithm: FixedWindow, limit: 1}]}
  refused: 'window is missing'
  refusedByNode: 'spec.limits[0].window: is required for FixedWindow'
- name: window_in_an_override_of_concurrency
  spec: {clusterRef: {name: edge}, limits: [{name: a, algorithm: Concurrency, limit: 1, holdTimeout: 1s}], overrides: [{match: [{key: k, exact: v}], limits: [{name: a, window: 5s}]}]}
  refused: "an override's window is not valid for Concurrency"
  refusedByNode: 'spec.overrides[0].limits[0].window: is not valid for Concurrency'
- name: limit_negative
  spec: {clusterRef: {name: edge}, limits: [{name: a, algorithm: FixedWindow, limit: -1, window: 1s}]}
  refused: 'spec.limits[0].limit'
  refusedByNode: 'spec.limits[0].limit'
- name: limit_beyond_its_bound
  spec: {clusterRef: {name: edge}, limits: [{name: a, algorithm: FixedWindow, limit: 1000000000000001, window: 1s}]}
  refused: 'spec.limits[0].limit'
  refusedByNode: 'spec.limits[0].limit'
- name: limit_fraction
  spec: {clusterRef: {name: edge}, limits: [{name: a, algorithm: FixedWindow, limit: 1.5, window: 1s}]}
  refused: 'spec.limits[0].limit'
  refusedByNode: 'spec.limits[0].limit'
- name: limit_text
  spec: {clusterRef: {name: edge}, limits: [{name: a, algorithm: FixedWindow, limit: '1', window: 1s}]}
  refused: 'spec.limits[0].limit'
  refusedByNode: 'spec.limits[0].limit'
- name: window_of_0
  spec: {clusterRef: {name: edge}, limits: [{name: a, algorithm: FixedWindow, limit: 1, window: 0s}]}
  refused: 'spec.limits[0].window'
  refusedByNode: 'spec.limits[0].window'
- name: window_of_367_days
  spec: {clusterRef: {name: edge}, limits: [{name: a, algorithm: FixedWindow, limit: 1, window: 8808h}]}
  refused: 'spec.limits[0].window'
  refusedByNode: 'spec.limits[0].window'
- name: window_beyond_8784h
  spec: {clusterRef: {name: edge}, limits: [{name: a, algorithm: FixedWindow, limit: 1, window: 8784h1ms}]}
  refused: 'spec.limits[0].window'
  refusedByNode: 'spec.limits[0].window'
- name: window_without_unit
  spec: {clusterRef: {name: edge}, limits: [{name: a, algorithm: FixedWindow, limit: 1, window: '60'}]}
  refused: 'spec.limits[0].window'
  refusedByNode: 'spec.limits[0].window'
- name: window_as_number
  spec: {clusterRef: {name: edge}, limits: [{name: a, algorithm: FixedWindow, limit: 1, window: 60}]}
  refused: 'spec.limits[0].window'
  refusedByNode: 'spec.limits[0].window'
- name: window_in_days
  spec: {clusterRef: {name: edge}, limits: [{name: a, algorithm: FixedWindow, limit: 1, window: 1d}]}
- name: window_of_366_days
  spec: {clusterRef: {name: edge}, limits: [{name: a, algorithm: FixedWindow, limit: 1, window: 366d}]}
- name: window_of_367_days
  spec: {clusterRef: {name: edge}, limits: [{name: a, algorithm: FixedWindow, limit: 1, window: 367d}]}
  refused: 'spec.limits[0].window'
  refusedByNode: 'spec.limits[0].window'
- name: window_of_0_days
  spec: {clusterRef: {name: edge}, limits: [{name: a, algorithm: FixedWindow, limit: 1, window: 0d}]}
  refused: 'spec.limits[0].window'
  refusedByNode: 'spec.limits[0].window'
- name: window_of_52_weeks
  spec: {clusterRef: {name: edge}, limits: [{name: a, algorithm: FixedWindow, limit: 1, window: 52w}]}
- name: window_of_53_weeks
  spec: {clusterRef: {name: edge}, limits: [{name: a, algorithm: FixedWindow, limit: 1, window: 53w}]}
  refused: 'spec.limits[0].window'
  refusedByNode: 'spec.limits[0].window'
- name: window_of_days_and_hours
  spec: {clusterRef: {name: edge}, limits: [{name: a, algorithm: FixedWindow, limit: 1, window: 1d12h}]}
- name: window_of_too_many_days_and_hours
  spec: {clusterRef: {name: edge}, limits: [{name: a, algorithm: FixedWindow, limit: 1, window: 366d1h}]}
  refusedByNode: 'spec.limits[0].window'
  because: CEL cannot add days to other units
- name: window_as_fraction
  spec: {clusterRef: {name: edge}, limits: [{name: a, algorithm: FixedWindow, limit: 1, window: 1.5s}]}
  refused: 'spec.limits[0].window'
  refusedByNode: 'spec.limits[0].window'
- name: window_negative
  spec: {clusterRef: {name: edge}, limits: [{name: a, algorithm: FixedWindow, limit: 1, window: -1s}]}
  refused: 'spec.limits[0].window'
  refusedByNode: 'spec.limits[0].window'
- name: window_in_words
  spec: {clusterRef: {name: edge}, limits: [{name: a, algorithm: FixedWindow, limit: 1, window: 1 second}]}
  refused: 'spec.limits[0].window'
  refusedByNode: 'spec.limits[0].window'
- name: window_of_five_parts
  spec: {clusterRef: {name: edge}, limits: [{name: a, algorithm: FixedWindow, limit: 1, window: 1h1m1s1ms1h}]}
- name: window_empty
  spec: {clusterRef: {name: edge}, limits: [{name: a, algorithm: FixedWindow, limit: 1, window: ''}]}
  refused: 'spec.limits[0].window'
  refusedByNode: 'spec.limits[0].window'
- name: window_of_six_digits
  spec: {clusterRef: {name: edge}, limits: [{name: a, algorithm: FixedWindow, limit: 1, window: 100000s}]}
- name: window_line_end
  spec: {clusterRef: {name: edge}, limits: [{name: a, algorithm: FixedWindow, limit: 1, window: "1s\n"}]}
  refused: 'spec.limits[0].window'
  refusedByNode: 'spec.limits[0].window'
- name: burst_of_a_FixedWindow
  spec: {clusterRef: {name: edge}, limits: [{name: a, algorithm: FixedWindow, limit: 1, window: 1s, burst: 1}]}
  refused: 'burst is only valid for TokenBucket'
  refusedByNode: 'spec.limits[0].burst: is only valid for TokenBucket'
- name: burst_of_a_SlidingWindow
  spec: {clusterRef: {name: edge}, limits: [{name: a, algorithm: SlidingWindow, limit: 1, window: 1s, burst: 1}]}
  refused: 'burst is only valid for TokenBucket'
  refusedByNode: 'spec.limits[0].burst: is only valid for TokenBucket'
- name: burst_of_0
  spec: {clusterRef: {name: edge}, limits: [{name: a, algorithm: TokenBucket, limit: 1, window: 1s, burst: 0}]}
  refused: 'a burst of 0 would admit nothing'
  refusedByNode: '0 would admit nothing'
- name: burst_negative
  spec: {clusterRef: {name: edge}, limits: [{name: a, algorithm: TokenBucket, limit: 1, window: 1s, burst: -1}]}
  refused: 'spec.limits[0].burst'
  refusedByNode: 'spec.limits[0].burst: -1 is out of bounds'
- name: match_says_no_value
  spec: {clusterRef: {name: edge}, match: [{key: a}], limits: [{name: daily, algorithm: FixedWindow, limit: 100, window: 24h}]}
  refused: 'has no value'
  refusedByNode: 'spec.match[0]: has no value'
- name: match_says_two_values
  spec: {clusterRef: {name: edge}, match: [{key: a, exact: b, prefix: b}], limits: [{name: daily, algorithm: FixedWindow, limit: 100, window: 24h}]}
  refused: 'has more than one value'
  refusedByNode: 'spec.match[0]: has more than one value'
- name: match_says_exact_and_any
  spec: {clusterRef: {name: edge}, match: [{key: a, exact: b, any: true}], limits: [{name: daily, algorithm: FixedWindow, limit: 100, window: 24h}]}
  refused: 'has more than one value'
  refusedByNode: 'spec.match[0]: has more than one value'
- name: match_says_any_false
  spec: {clusterRef: {name: edge}, match: [{key: a, any: false}], limits: [{name: daily, algorithm: FixedWindow, limit: 100, window: 24h}]}
  refused: 'can only be true'
  refusedByNode: 'spec.match[0].any: can only be true'
- name: match_key_is_empty
  spec: {clusterRef: {name: edge}, match: [{key: '', any: true}], limits: [{name: daily, algorithm: FixedWindow, limit: 100, window: 24h}]}
  refused: 'spec.match[0].key'
  refusedByNode: 'spec.match[0].key: is empty'
- name: match_key_of_257_characters
  spec: {clusterRef: {name: edge}, match: [{key: xxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxx, any: true}], limits: [{name: daily, algorithm: FixedWindow, limit: 100, window: 24h}]}
  refused: 'spec.match[0].key'
  refusedByNode: 'spec.match[0].key'
- name: match_key_of_258_bytes
  spec: {clusterRef: {name: edge}, match: [{key: äääääääääääääääääääääääääääääääääääääääääääääääääääääääääääääääääääääääääääääääääääääääääääääääääääääääääääääääääääääääääääääääää, any: true}], limits: [{name: daily, algorithm: FixedWindow, limit: 100, window: 24h}]}
  refused: 'key has more than 256 bytes'
  refusedByNode: 'spec.match[0].key'
- name: match_exact_of_258_bytes
  spec: {clusterRef: {name: edge}, match: [{key: a, exact: äääääääääääääääääääääääääääääääääääääääääääääääääääääääääääääääääääääääääääääääääääääääääääääääääääääääääääääääääääääääääääääääää}], limits: [{name: daily, algorithm: FixedWindow, limit: 100, window: 24h}]}
  refused: 'exact has more than 256 bytes'
  refusedByNode: 'spec.match[0].exact'
- name: match_prefix_of_258_bytes
  spec: {clusterRef: {name: edge}, match: [{key: a, prefix: äääääääääääääääääääääääääääääääääääääääääääääääääääääääääääääääääääääääääääääääääääääääääääääääääääääääääääääääääääääääääääääääää}], limits: [{name: daily, algorithm: FixedWindow, limit: 100, window: 24h}]}
  refused: 'prefix has more than 256 bytes'
  refusedByNode: 'spec.match[0].prefix'
- name: match_prefix_is_empty
  spec: {clusterRef: {name: edge}, match: [{key: a, prefix: ''}], limits: [{name: daily, algorithm: FixedWindow, limit: 100, window: 24h}]}
  refused: 'spec.match[0].prefix'
  refusedByNode: 'spec.match[0].prefix: is empty'
- name: match_entry_twice
  spec: {clusterRef: {name: edge}, match: [{key: a, any: true}, {key: b, exact: a}, {key: a, any: true}], limits: [{name: daily, algorithm: FixedWindow, limit: 100, window: 24h}]}
  refused: 'an entry is a duplicate'
  refusedByNode: 'spec.match[2]: is a duplicate'
- name: match_of_17_entries
  spec: {clusterRef: {name: edge}, match: [{key: k0, any: true}, {key: k1, any: true}, {key: k2, any: true}, {key: k3, any: true}, {key: k4, any: true}, {key: k5, any: true}, {key: k6, any: true}, {key: k7, any: true}, {key: k8, any: true}, {key: k9, any: true}, {key: k10, any: true}, {key: k11, any: true}, {key: k12, any: true}, {key: k13, any: true}, {key: k14, any: true}, {key: k15, any: true}, {key: k16, any: true}], limits: [{name: daily, algorithm: FixedWindow, limit: 100, window: 24h}]}
  refused: 'must have at most 16 items'
  refusedByNode: 'spec.match: has 17 entries'
- name: match_unknown_field
  spec: {clusterRef: {name: edge}, match: [{key: a, regex: b}], limits: [{name: daily, algorithm: FixedWindow, limit: 100, window: 24h}]}
  refused: 'unknown field'
  refusedByNode: 'regex: is not a known field'
- name: override_says_no_value
  spec: {clusterRef: {name: edge}, limits: [{name: daily, algorithm: FixedWindow, limit: 100, window: 24h}, {name: bucket, algorithm: TokenBucket, limit: 10, window: 1s, burst: 20}], overrides: [{match: [{key: a}], limits: [{name: daily, limit: 1}]}]}
  refused: 'has no value'
  refusedByNode: 'spec.overrides[0].match[0]: has no value'
- name: override_says_two_values
  spec: {clusterRef: {name: edge}, limits: [{name: daily, algorithm: FixedWindow, limit: 100, window: 24h}, {name: bucket, algorithm: TokenBucket, limit: 10, window: 1s, burst: 20}], overrides: [{match: [{key: a, exact: b, prefix: b}], limits: [{name: daily, limit: 1}]}]}
  refused: 'has more than one value'
  refusedByNode: 'spec.overrides[0].match[0]: has more than one value'
- name: override_says_exact_and_any
  spec: {clusterRef: {name: edge}, limits: [{name: daily, algorithm: FixedWindow, limit: 100, window: 24h}, {name: bucket, algorithm: TokenBucket, limit: 10, window: 1s, burst: 20}], overrides: [{match: [{key: a, exact: b, any: true}], limits: [{name: daily, limit: 1}]}]}
  refused: 'has more than one value'
  refusedByNode: 'spec.overrides[0].match[0]: has more than one value'
- name: override_says_any_false
  spec: {clusterRef: {name: edge}, limits: [{name: daily, algorithm: FixedWindow, limit: 100, window: 24h}, {name: bucket, algorithm: TokenBucket, limit: 10, window: 1s, burst: 20}], overrides: [{match: [{key: a, any: false}], limits: [{name: daily, limit: 1}]}]}
  refused: 'can only be true'
  refusedByNode: 'spec.overrides[0].match[0].any: can only be true'
- name: override_key_is_empty
  spec: {clusterRef: {name: edge}, limits: [{name: daily, algorithm: FixedWindow, limit: 100, window: 24h}, {name: bucket, algorithm: TokenBucket, limit: 10, window: 1s, burst: 20}], overrides: [{match: [{key: '', any: true}], limits: [{name: daily, limit: 1}]}]}
  refused: 'spec.overrides[0].match[0].key'
  refusedByNode: 'spec.overrides[0].match[0].key: is empty'
- name: override_key_of_257_characters
  spec: {clusterRef: {name: edge}, limits: [{name: daily, algorithm: FixedWindow, limit: 100, window: 24h}, {name: bucket, algorithm: TokenBucket, limit: 10, window: 1s, burst: 20}], overrides: [{match: [{key: xxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxx, any: true}], limits: [{name: daily, limit: 1}]}]}
  refused: 'spec.overrides[0].match[0].key'
  refusedByNode: 'spec.overrides[0].match[0].key'
- name: override_key_of_258_bytes
  spec: {clusterRef: {name: edge}, limits: [{name: daily, algorithm: FixedWindow, limit: 100, window: 24h}, {name: bucket, algorithm: TokenBucket, limit: 10, window: 1s, burst: 20}], overrides: [{match: [{key: äääääääääääääääääääääääääääääääääääääääääääääääääääääääääääääääääääääääääääääääääääääääääääääääääääääääääääääääääääääääääääääääää, any: true}], limits: [{name: daily, limit: 1}]}]}
  refused: 'key has more than 256 bytes'
  refusedByNode: 'spec.overrides[0].match[0].key'
- name: override_exact_of_258_bytes
  spec: {clusterRef: {name: edge}, limits: [{name: daily, algorithm: FixedWindow, limit: 100, window: 24h}, {name: bucket, algorithm: TokenBucket, limit: 10, window: 1s, burst: 20}], overrides: [{match: [{key: a, exact: äääääääääääääääääääääääääääääääääääääääääääääääääääääääääääääääääääääääääääääääääääääääääääääääääääääääääääääääääääääääääääääääää}], limits: [{name: daily, limit: 1}]}]}
  refused: 'exact has more than 256 bytes'
  refusedByNode: 'spec.overrides[0].match[0].exact'
- name: override_prefix_of_258_bytes
  spec: {clusterRef: {name: edge}, limits: [{name: daily, algorithm: FixedWindow, limit: 100, window: 24h}, {name: bucket, algorithm: TokenBucket, limit: 10, window: 1s, burst: 20}], overrides: [{match: [{key: a, prefix: äääääääääääääääääääääääääääääääääääääääääääääääääääääääääääääääääääääääääääääääääääääääääääääääääääääääääääääääääääääääääääääääää}], limits: [{name: daily, limit: 1}]}]}
  refused: 'prefix has more than 256 bytes'
  refusedByNode: 'spec.overrides[0].match[0].prefix'
- name: override_prefix_is_empty
  spec: {clusterRef: {name: edge}, limits: [{name: daily, algorithm: FixedWindow, limit: 100, window: 24h}, {name: bucket, algorithm: TokenBucket, limit: 10, window: 1s, burst: 20}], overrides: [{match: [{key: a, prefix: ''}], limits: [{name: daily, limit: 1}]}]}
  refused: 'spec.overrides[0].match[0].prefix'
  refusedByNode: 'spec.overrides[0].match[0].prefix: is empty'
- name: override_entry_twice
  spec: {clusterRef: {name: edge}, limits: [{name: daily, algorithm: FixedWindow, limit: 100, window: 24h}, {name: bucket, algorithm: TokenBucket, limit: 10, window: 1s, burst: 20}], overrides: [{match: [{key: a, any: true}, {key: b, exact: a}, {key: a, any: true}], limits: [{name: daily, limit: 1}]}]}
  refused: 'an entry is a duplicate'
  refusedByNode: 'spec.overrides[0].match[2]: is a duplicate'
- name: override_of_17_entries
  spec: {clusterRef: {name: edge}, limits: [{name: daily, algorithm: FixedWindow, limit: 100, window: 24h}, {name: bucket, algorithm: TokenBucket, limit: 10, window: 1s, burst: 20}], overrides: [{match: [{key: k0, any: true}, {key: k1, any: true}, {key: k2, any: true}, {key: k3, any: true}, {key: k4, any: true}, {key: k5, any: true}, {key: k6, any: true}, {key: k7, any: true}, {key: k8, any: true}, {key: k9, any: true}, {key: k10, any: true}, {key: k11, any: true}, {key: k12, any: true}, {key: k13, any: true}, {key: k14, any: true}, {key: k15, any: true}, {key: k16, any: true}], limits: [{name: daily, limit: 1}]}]}
  refused: 'must have at most 16 items'
  refusedByNode: 'spec.overrides[0].match: has 17 entries'
- name: override_unknown_field
  spec: {clusterRef: {name: edge}, limits: [{name: daily, algorithm: FixedWindow, limit: 100, window: 24h}, {name: bucket, algorithm: TokenBucket, limit: 10, window: 1s, burst: 20}], overrides: [{match: [{key: a, regex: b}], limits: [{name: daily, limit: 1}]}]}
  refused: 'unknown field'
  refusedByNode: 'regex: is not a known field'
- name: override_without_match
  spec: {clusterRef: {name: edge}, limits: [{name: daily, algorithm: FixedWindow, limit: 100, window: 24h}], overrides: [{match: [], limits: [{name: daily, limit: 1}]}]}
  refused: 'spec.overrides[0].match'
  refusedByNode: 'spec.overrides[0].match: is empty'
- name: override_without_limits
  spec: {clusterRef: {name: edge}, limits: [{name: daily, algorithm: FixedWindow, limit: 100, window: 24h}, {name: bucket, algorithm: TokenBucket, limit: 10, window: 1s, burst: 20}], overrides: [{match: [{key: k, exact: v}], limits: []}]}
  refused: 'spec.overrides[0].limits'
  refusedByNode: 'spec.overrides[0].limits: is empty'
- name: override_of_a_limit_that_is_not_there
  spec: {clusterRef: {name: edge}, limits: [{name: daily, algorithm: FixedWindow, limit: 100, window: 24h}, {name: bucket, algorithm: TokenBucket, limit: 10, window: 1s, burst: 20}], overrides: [{match: [{key: k, exact: v}], limits: [{name: hourly, limit: 1}]}]}
  refused: 'an override''s limit is not a limit of this policy'
  refusedByNode: '"hourly" is not a limit of this policy'
- name: override_that_changes_nothing
  spec: {clusterRef: {name: edge}, limits: [{name: daily, algorithm: FixedWindow, limit: 100, window: 24h}, {name: bucket, algorithm: TokenBucket, limit: 10, window: 1s, burst: 20}], overrides: [{match: [{key: k, exact: v}], limits: [{name: daily}]}]}
  refused: 'changes nothing; give limit, window, burst, timeZone, startsOn or soft'
  refusedByNode: 'changes nothing'
- name: override_that_names_a_limit_twice
  spec: {clusterRef: {name: edge}, limits: [{name: daily, algorithm: FixedWindow, limit: 100, window: 24h}, {name: bucket, algorithm: TokenBucket, limit: 10, window: 1s, burst: 20}], overrides: [{match: [{key: k, exact: v}], limits: [{name: daily, limit: 1}, {name: daily, limit: 2}]}]}
  refused: 'spec.overrides[0].limits[1]: Duplicate value'
  refusedByNode: 'is a duplicate'
- name: override_burst_of_a_fixed_window
  spec: {clusterRef: {name: edge}, limits: [{name: daily, algorithm: FixedWindow, limit: 100, window: 24h}, {name: bucket, algorithm: TokenBucket, limit: 10, window: 1s, burst: 20}], overrides: [{match: [{key: k, exact: v}], limits: [{name: daily, burst: 1}]}]}
  refused: 'an override''s burst is only valid for TokenBucket'
  refusedByNode: 'is only valid for TokenBucket'
- name: override_burst_of_0
  spec: {clusterRef: {name: edge}, limits: [{name: daily, algorithm: FixedWindow, limit: 100, window: 24h}, {name: bucket, algorithm: TokenBucket, limit: 10, window: 1s, burst: 20}], overrides: [{match: [{key: k, exact: v}], limits: [{name: bucket, burst: 0}]}]}
  refused: 'a burst of 0 would admit nothing'
  refusedByNode: '0 would admit nothing'
- name: override_burst_of_0_with_a_limit_of_its_own
  spec: {clusterRef: {name: edge}, limits: [{name: daily, algorithm: FixedWindow, limit: 100, window: 24h}, {name: bucket, algorithm: TokenBucket, limit: 10, window: 1s, burst: 20}], overrides: [{match: [{key: k, exact: v}], limits: [{name: bucket, limit: 5, burst: 0}]}]}
  refused: 'a burst of 0 would admit nothing'
  refusedByNode: '0 would admit nothing'
- name: override_limit_negative
  spec: {clusterRef: {name: edge}, limits: [{name: daily, algorithm: FixedWindow, limit: 100, window: 24h}, {name: bucket, algorithm: TokenBucket, limit: 10, window: 1s, burst: 20}], overrides: [{match: [{key: k, exact: v}], limits: [{name: daily, limit: -1}]}]}
  refused: 'spec.overrides[0].limits[0].limit'
  refusedByNode: 'spec.overrides[0].limits[0].limit: -1'
- name: override_window_of_0
  spec: {clusterRef: {name: edge}, limits: [{name: daily, algorithm: FixedWindow, limit: 100, window: 24h}, {name: bucket, algorithm: TokenBucket, limit: 10, window: 1s, burst: 20}], overrides: [{match: [{key: k, exact: v}], limits: [{name: daily, window: 0s}]}]}
  refused: 'spec.overrides[0].limits[0].window'
  refusedByNode: '0s is too short'
- name: override_window_of_367_days
  spec: {clusterRef: {name: edge}, limits: [{name: daily, algorithm: FixedWindow, limit: 100, window: 24h}, {name: bucket, algorithm: TokenBucket, limit: 10, window: 1s, burst: 20}], overrides: [{match: [{key: k, exact: v}], limits: [{name: daily, window: 8808h}]}]}
  refused: 'spec.overrides[0].limits[0].window'
  refusedByNode: 'is too long'
- name: enforcement_unknown
  spec: {clusterRef: {name: edge}, limits: [{name: daily, algorithm: FixedWindow, limit: 100, window: 24h}], enforcement: 'Off'}
  refused: 'Unsupported value: "Off"'
  refusedByNode: 'must be one of Enforce, Shadow, Disabled'
- name: on_unavailable_unknown
  spec: {clusterRef: {name: edge}, limits: [{name: daily, algorithm: FixedWindow, limit: 100, window: 24h}], onUnavailable: Maybe}
  refused: 'Unsupported value: "Maybe"'
  refusedByNode: 'must be one of Deny, Allow'
- name: unknown_field
  spec: {clusterRef: {name: edge}, limit: 1, limits: [{name: daily, algorithm: FixedWindow, limit: 100, window: 24h}]}
  refused: 'unknown field'
  refusedByNode: 'limit: is not a known field'
- name: burst_beyond_its_bound
  spec: {clusterRef: {name: edge}, limits: [{name: a, algorithm: TokenBucket, limit: 1, window: 1s, burst: 1000000000000001}]}
  refused: 'spec.limits[0].burst'
  refusedByNode: 'spec.limits[0].burst: 1000000000000001 is out of bounds'
- name: override_limit_beyond_its_bound
  spec: {clusterRef: {name: edge}, limits: [{name: a, algorithm: FixedWindow, limit: 1, window: 1s}], overrides: [{match: [{key: k, exact: v}], limits: [{name: a, limit: 1000000000000001}]}]}
  refused: 'spec.overrides[0].limits[0].limit'
  refusedByNode: 'spec.overrides[0].limits[0].limit: 1000000000000001 is out of bounds'
- name: override_burst_beyond_its_bound
  spec: {clusterRef: {name: edge}, limits: [{name: a, algorithm: TokenBucket, limit: 1, window: 1s}], overrides: [{match: [{key: k, exact: v}], limits: [{name: a, burst: 1000000000000001}]}]}
  refused: 'spec.overrides[0].limits[0].burst'
  refusedByNode: 'spec.overrides[0].limits[0].burst: 1000000000000001 is out of bounds'
- name: override_burst_negative
  spec: {clusterRef: {name: edge}, limits: [{name: a, algorithm: TokenBucket, limit: 1, window: 1s}], overrides: [{match: [{key: k, exact: v}], limits: [{name: a, limit: 0, burst: -1}]}]}
  refused: 'spec.overrides[0].limits[0].burst'
  refusedByNode: 'spec.overrides[0].limits[0].burst: -1 is out of bounds'
- name: override_window_in_years
  spec: {clusterRef: {name: edge}, limits: [{name: a, algorithm: FixedWindow, limit: 1, window: 1s}], overrides: [{match: [{key: k, exact: v}], limits: [{name: a, window: 1y}]}]}
  refused: 'spec.overrides[0].limits[0].window'
  refusedByNode: 'spec.overrides[0].limits[0].window: "1y" is not a duration'
- name: calendar_windows
  spec: {clusterRef: {name: edge}, limits: [{name: a, algorithm: CalendarWindow, limit: 100, period: Minute}, {name: b, algorithm: CalendarWindow, limit: 100, period: Week, startsOn: 7}, {name: c, algorithm: CalendarWindow, limit: 100, period: Month, timeZone: Europe/Berlin, startsOn: 31}, {name: d, algorithm: CalendarWindow, limit: 100, period: Year, timeZone: null}], overrides: [{match: [{key: k, exact: v}], limits: [{name: c, timeZone: UTC, startsOn: 15}, {name: b, startsOn: 3}]}]}
- name: calendar_without_period
  spec: {clusterRef: {name: edge}, limits: [{name: c, algorithm: CalendarWindow, limit: 100}]}
  refused: 'period is missing'
  refusedByNode: 'spec.limits[0].period: is required for CalendarWindow'
- name: calendar_with_window
  spec: {clusterRef: {name: edge}, limits: [{name: c, algorithm: CalendarWindow, limit: 100, period: Day, window: 24h}]}
  refused: 'window is not valid for CalendarWindow'
  refusedByNode: 'spec.limits[0].window: is not valid for CalendarWindow'
- name: calendar_with_unknown_period
  spec: {clusterRef: {name: edge}, limits: [{name: c, algorithm: CalendarWindow, limit: 100, period: Quarter}]}
  refused: 'Unsupported value: "Quarter"'
  refusedByNode: 'must be one of Minute, Hour, Day, Week, Month, Year'
- name: period_of_a_fixed_window
  spec: {clusterRef: {name: edge}, limits: [{name: daily, algorithm: FixedWindow, limit: 100, window: 24h, period: Day}]}
  refused: 'only valid for CalendarWindow'
  refusedByNode: 'spec.limits[0].period: is only valid for CalendarWindow'
- name: time_zone_is_unknown
  spec: {clusterRef: {name: edge}, limits: [{name: c, algorithm: CalendarWindow, limit: 100, period: Day, timeZone: Europe/Atlantis}]}
  refused: 'is not a known time zone'
  refusedByNode: '"Europe/Atlantis" is not a known time zone'
- name: time_zone_is_that_of_the_api_server
  spec: {clusterRef: {name: edge}, limits: [{name: c, algorithm: CalendarWindow, limit: 100, period: Day, timeZone: Local}]}
  refused: 'is not a known time zone'
  refusedByNode: '"Local" is not a known time zone'
- name: time_zone_is_a_file_of_the_api_server
  spec: {clusterRef: {name: edge}, limits: [{name: c, algorithm: CalendarWindow, limit: 100, period: Day, timeZone: posix/Europe/Berlin}]}
  refused: 'is not a known time zone'
  refusedByNode: 'is not a known time zone'
- name: time_zone_is_an_offset
  spec: {clusterRef: {name: edge}, limits: [{name: c, algorithm: CalendarWindow, limit: 100, period: Day, timeZone: '+01:00'}]}
  refused: 'spec.limits[0].timeZone'
  refusedByNode: 'is not a known time zone'
- name: month_starts_on_32
  spec: {clusterRef: {name: edge}, limits: [{name: c, algorithm: CalendarWindow, limit: 100, period: Month, startsOn: 32}]}
  refused: 'spec.limits[0].startsOn'
  refusedByNode: 'startsOn: 32 is out of bounds; give 1 to 31'
- name: week_starts_on_8
  spec: {clusterRef: {name: edge}, limits: [{name: c, algorithm: CalendarWindow, limit: 100, period: Week, startsOn: 8}]}
  refused: 'give 1 (Monday) to 7 (Sunday)'
  refusedByNode: 'give 1 (Monday) to 7 (Sunday)'
- name: day_starts_on_1
  spec: {clusterRef: {name: edge}, limits: [{name: c, algorithm: CalendarWindow, limit: 100, period: Day, startsOn: 1}]}
  refused: 'only valid for the periods Week and Month'
  refusedByNode: 'only valid for the periods Week and Month'
- name: override_of_a_calendars_window
  spec: {clusterRef: {name: edge}, limits: [{name: c, algorithm: CalendarWindow, limit: 100, period: Month}], overrides: [{match: [{key: k, exact: v}], limits: [{name: c, window: 1h}]}]}
  refused: 'an override''s window is not valid for CalendarWindow'
  refusedByNode: 'window: is not valid for CalendarWindow'
- name: override_with_unknown_time_zone
  spec: {clusterRef: {name: edge}, limits: [{name: c, algorithm: CalendarWindow, limit: 100, period: Month}], overrides: [{match: [{key: k, exact: v}], limits: [{name: c, timeZone: Europe/Atlantis}]}]}
  refused: 'is not a known time zone'
  refusedByNode: 'is not a known time zone'
- name: override_of_a_fixed_windows_time_zone
  spec: {clusterRef: {name: edge}, limits: [{name: daily, algorithm: FixedWindow, limit: 100, window: 24h}], overrides: [{match: [{key: k, exact: v}], limits: [{name: daily, timeZone: UTC}]}]}
  refused: 'only valid for CalendarWindow'
  refusedByNode: 'only valid for CalendarWindow'
- name: override_starts_a_week_on_8
  spec: {clusterRef: {name: edge}, limits: [{name: c, algorithm: CalendarWindow, limit: 100, period: Week}], overrides: [{match: [{key: k, exact: v}], limits: [{name: c, startsOn: 8}]}]}
  refused: 'startsOn does not fit the period'
  refusedByNode: 'startsOn: 8 is out of bounds'
- name: override_exempts
  spec: {clusterRef: {name: edge}, limits: [{name: daily, algorithm: FixedWindow, limit: 100, window: 24h}], overrides: [{match: [{key: k, exact: v}], exempt: true}]}
- name: override_exempts_and_has_limits
  spec: {clusterRef: {name: edge}, limits: [{name: daily, algorithm: FixedWindow, limit: 100, window: 24h}], overrides: [{match: [{key: k, exact: v}], exempt: true, limits: [{name: daily, limit: 1}]}]}
  refused: 'cannot be combined with limits'
  refusedByNode: 'cannot be combined with limits'
- name: override_neither_exempts_nor_has_limits
  spec: {clusterRef: {name: edge}, limits: [{name: daily, algorithm: FixedWindow, limit: 100, window: 24h}], overrides: [{match: [{key: k, exact: v}], exempt: false}]}
  refused: 'or write exempt: true'
  refusedByNode: 'or write exempt: true'
- name: all_kinds_of_conditions
  spec: {clusterRef: {name: edge}, limits: [{name: daily, algorithm: FixedWindow, limit: 100, window: 24h}], match: [{key: a, in: [pro, team]}, {key: b, suffix: .example.com, not: false}, {key: c, cidr: [10.0.0.0/8, 'fd00::/8', 192.0.2.1], not: true}]}
- name: match_says_in_and_suffix
  spec: {clusterRef: {name: edge}, limits: [{name: daily, algorithm: FixedWindow, limit: 100, window: 24h}], match: [{key: a, in: [x], suffix: x}]}
  refused: 'has more than one value'
  refusedByNode: 'has more than one value'
- name: match_says_only_not
  spec: {clusterRef: {name: edge}, limits: [{name: daily, algorithm: FixedWindow, limit: 100, window: 24h}], match: [{key: a, not: true}]}
  refused: 'has no value'
  refusedByNode: 'has no value'
- name: match_in_is_empty
  spec: {clusterRef: {name: edge}, limits: [{name: daily, algorithm: FixedWindow, limit: 100, window: 24h}], match: [{key: a, in: []}]}
  refused: 'spec.match[0].in'
  refusedByNode: 'spec.match[0].in: has 0 entries'
- name: match_in_of_258_bytes
  spec: {clusterRef: {name: edge}, limits: [{name: daily, algorithm: FixedWindow, limit: 100, window: 24h}], match: [{key: a, in: [äääääääääääääääääääääääääääääääääääääääääääääääääääääääääääääääääääääääääääääääääääääääääääääääääääääääääääääääääääääääääääääääää]}]}
  refusedByNode: 'has 258 bytes'
  because: 'checking each entry costs more than an API server allows a rule'
- name: match_suffix_of_258_bytes
  spec: {clusterRef: {name: edge}, limits: [{name: daily, algorithm: FixedWindow, limit: 100, window: 24h}], match: [{key: a, suffix: äääääääääääääääääääääääääääääääääääääääääääääääääääääääääääääääääääääääääääääääääääääääääääääääääääääääääääääääääääääääääääääääää}]}
  refused: 'suffix has more than 256 bytes'
  refusedByNode: 'has 258 bytes'
- name: cidr_is_a_name
  spec: {clusterRef: {name: edge}, limits: [{name: daily, algorithm: FixedWindow, limit: 100, window: 24h}], match: [{key: a, cidr: [office]}]}
  refused: 'spec.match[0].cidr[0]'
  refusedByNode: 'spec.match[0].cidr[0]: "office"'
- name: cidr_of_33_bits
  spec: {clusterRef: {name: edge}, limits: [{name: daily, algorithm: FixedWindow, limit: 100, window: 24h}], match: [{key: a, cidr: [10.0.0.0/33]}]}
  refused: 'is not a valid network'
  refusedByNode: 'spec.match[0].cidr[0]: "10.0.0.0/33"'
- name: cidr_with_host_bits
  spec: {clusterRef: {name: edge}, limits: [{name: daily, algorithm: FixedWindow, limit: 100, window: 24h}], match: [{key: a, cidr: [10.0.0.1/8]}]}
  refusedByNode: 'spec.match[0].cidr[0]: "10.0.0.1/8"'
  because: 'isCIDR accepts host bits'
- name: override_cidr_of_33_bits
  spec: {clusterRef: {name: edge}, limits: [{name: daily, algorithm: FixedWindow, limit: 100, window: 24h}], overrides: [{match: [{key: a, cidr: [10.0.0.0/33]}], exempt: true}]}
  refusedByNode: 'spec.overrides[0].match[0].cidr[0]'
  because: 'checking each entry costs more than an API server allows a rule'
- name: addresses
  spec: {clusterRef: {name: edge}, limits: [{name: daily, algorithm: FixedWindow, limit: 100, window: 24h}], countBy: [a, b], addresses: [{key: a}, {key: b, ipv4Prefix: 24, ipv6Prefix: 128}]}
- name: address_is_not_counted
  spec: {clusterRef: {name: edge}, limits: [{name: daily, algorithm: FixedWindow, limit: 100, window: 24h}], addresses: [{key: a}]}
  refused: 'is not in countBy'
  refusedByNode: '"a" is not in countBy'
- name: address_twice
  spec: {clusterRef: {name: edge}, limits: [{name: daily, algorithm: FixedWindow, limit: 100, window: 24h}], addresses: [{key: client_id}, {key: client_id}]}
  refused: 'spec.addresses[1]: Duplicate value'
  refusedByNode: 'is a duplicate'
- name: address_of_33_bits
  spec: {clusterRef: {name: edge}, limits: [{name: daily, algorithm: FixedWindow, limit: 100, window: 24h}], addresses: [{key: client_id, ipv4Prefix: 33}]}
  refused: 'spec.addresses[0].ipv4Prefix'
  refusedByNode: '33 is out of bounds; give 0 to 32'
- name: use_kept_for_366_days
  spec: {clusterRef: {name: edge}, limits: [{name: a, algorithm: FixedWindow, limit: 1, window: 1h}], keepUseFor: 366d}
- name: use_kept_for_no_time
  spec: {clusterRef: {name: edge}, limits: [{name: a, algorithm: FixedWindow, limit: 1, window: 1h}], keepUseFor: 0s}
- name: use_kept_for_367_days
  spec: {clusterRef: {name: edge}, limits: [{name: a, algorithm: FixedWindow, limit: 1, window: 1h}], keepUseFor: 367d}
  refused: 'spec.keepUseFor'
  refusedByNode: 'spec.keepUseFor'
- name: use_kept_beyond_8784h
  spec: {clusterRef: {name: edge}, limits: [{name: a, algorithm: FixedWindow, limit: 1, window: 1h}], keepUseFor: 8784h1ms}
  refused: 'spec.keepUseFor'
  refusedByNode: 'spec.keepUseFor'
- name: use_kept_without_unit
  spec: {clusterRef: {name: edge}, limits: [{name: a, algorithm: FixedWindow, limit: 1, window: 1h}], keepUseFor: '35'}
  refused: 'spec.keepUseFor'
  refusedByNode: 'spec.keepUseFor'
- name: accounts_with_all_fields
  spec: {clusterRef: {name: edge}, limits: [{name: f, algorithm: FixedWindow, limit: 5, window: 1m, unit: Tokens_v1.5}, {name: m, algorithm: CalendarWindow, limit: 5, period: Month, unit: tokens, soft: true}, {name: b, algorithm: Balance, limit: 0, unit: usd-micro, soft: true}], accounts: {thresholds: [1000, 1, 80], keepPeriods: 13}, overrides: [{match: [{key: k, exact: v}], priority: -2147483648, limits: [{name: m, soft: false}, {name: b, limit: 9, soft: true}, {name: f, soft: false}]}]}
- name: accounts_with_defaults
  spec: {clusterRef: {name: edge}, limits: [{name: m, algorithm: CalendarWindow, limit: 5, period: Month}], accounts: {}}
- name: accounts_without_a_limit_for_them
  spec: {clusterRef: {name: edge}, limits: [{name: f, algorithm: FixedWindow, limit: 5, window: 1m}], accounts: {}}
  refused: 'needs a CalendarWindow or Balance limit'
  refusedByNode: 'needs a CalendarWindow or Balance limit'
- name: balance_without_accounts
  spec: {clusterRef: {name: edge}, limits: [{name: b, algorithm: Balance, limit: 0}]}
  refused: 'is required for a Balance'
  refusedByNode: 'is required for a Balance'
- name: overflow_with_the_longest_grace
  spec: {clusterRef: {name: edge}, limits: [{name: m, algorithm: CalendarWindow, limit: 5, period: Month, overflowTo: b, unit: u}, {name: b, algorithm: Balance, limit: 0, unit: u, soft: true}], accounts: {grace: 7d}}
- name: overflow_of_hits_without_grace
  spec: {clusterRef: {name: edge}, limits: [{name: b, algorithm: Balance, limit: 0}, {name: m, algorithm: CalendarWindow, limit: 5, period: Month, overflowTo: b}], accounts: {grace: 0s}}
- name: overflow_to_another_unit
  spec: {clusterRef: {name: edge}, limits: [{name: m, algorithm: CalendarWindow, limit: 5, period: Month, overflowTo: b, unit: u}, {name: b, algorithm: Balance, limit: 0}], accounts: {}}
  refused: 'overflowTo names no Balance of this policy with the same unit'
  refusedByNode: 'give both the same unit'
- name: overflow_to_nothing
  spec: {clusterRef: {name: edge}, limits: [{name: m, algorithm: CalendarWindow, limit: 5, period: Month, overflowTo: b}], accounts: {}}
  refused: 'overflowTo names no Balance of this policy with the same unit'
  refusedByNode: 'is not a limit of this policy'
- name: overflow_to_a_window
  spec: {clusterRef: {name: edge}, limits: [{name: m, algorithm: CalendarWindow, limit: 5, period: Month, overflowTo: b}, {name: b, algorithm: CalendarWindow, limit: 5, period: Year}], accounts: {}}
  refused: 'overflowTo names no Balance of this policy with the same unit'
  refusedByNode: 'name a Balance'
- name: overflow_in_a_chain
  spec: {clusterRef: {name: edge}, limits: [{name: m, algorithm: CalendarWindow, limit: 5, period: Month, overflowTo: b}, {name: b, algorithm: Balance, limit: 0, overflowTo: c}, {name: c, algorithm: Balance, limit: 0}], accounts: {}}
  refused: 'is only valid for CalendarWindow'
  refusedByNode: 'is only valid for CalendarWindow'
- name: overflow_of_a_soft_limit
  spec: {clusterRef: {name: edge}, limits: [{name: m, algorithm: CalendarWindow, limit: 5, period: Month, overflowTo: b, soft: true}, {name: b, algorithm: Balance, limit: 0}], accounts: {}}
  refused: 'a limit with overflowTo cannot be soft'
  refusedByNode: 'a limit with overflowTo cannot be soft'
- name: overflow_of_a_limit_that_an_override_makes_soft
  spec: {clusterRef: {name: edge}, limits: [{name: m, algorithm: CalendarWindow, limit: 5, period: Month, overflowTo: b}, {name: b, algorithm: Balance, limit: 0}], accounts: {}, overrides: [{match: [{key: a, exact: b}], limits: [{name: m, soft: true}]}]}
  refused: 'a limit with overflowTo cannot be soft'
  refusedByNode: 'a limit with overflowTo cannot be soft'
- name: two_overflows_to_one_balance
  spec: {clusterRef: {name: edge}, limits: [{name: m, algorithm: CalendarWindow, limit: 5, period: Month, overflowTo: b}, {name: n, algorithm: CalendarWindow, limit: 5, period: Month, overflowTo: b}, {name: b, algorithm: Balance, limit: 0}], accounts: {}}
  refused: 'give each a Balance of its own'
  refusedByNode: 'give each a Balance of its own'
- name: grace_of_one_period
  spec: {clusterRef: {name: edge}, limits: [{name: d, algorithm: CalendarWindow, limit: 5, period: Day}], accounts: {grace: 1d}}
- name: grace_of_more_than_a_week
  spec: {clusterRef: {name: edge}, limits: [{name: d, algorithm: CalendarWindow, limit: 5, period: Month}], accounts: {grace: 169h}}
  refused: 'give at most 168h'
  refusedByNode: 'give at most 168h'
- name: grace_of_more_than_a_period
  spec: {clusterRef: {name: edge}, limits: [{name: d, algorithm: CalendarWindow, limit: 5, period: Hour}], accounts: {grace: 61m}}
  refused: 'is longer than the period Hour of a limit'
  refusedByNode: 'is longer than the period Hour of a limit'
- name: balance_with_a_window
  spec: {clusterRef: {name: edge}, limits: [{name: b, algorithm: Balance, limit: 0, window: 1h}], accounts: {}}
  refused: 'is not valid for Balance'
  refusedByNode: 'is not valid for Balance'
- name: balance_with_a_period
  spec: {clusterRef: {name: edge}, limits: [{name: b, algorithm: Balance, limit: 0, period: Day}], accounts: {}}
  refused: 'only valid for CalendarWindow'
  refusedByNode: 'only valid for CalendarWindow'
- name: threshold_of_0
  spec: {clusterRef: {name: edge}, limits: [{name: b, algorithm: Balance, limit: 0}], accounts: {thresholds: [0]}}
  refused: 'spec.accounts.thresholds[0]'
  refusedByNode: 'spec.accounts.thresholds[0]'
- name: threshold_of_1001
  spec: {clusterRef: {name: edge}, limits: [{name: b, algorithm: Balance, limit: 0}], accounts: {thresholds: [1001]}}
  refused: 'spec.accounts.thresholds[0]'
  refusedByNode: 'spec.accounts.thresholds[0]'
- name: threshold_twice
  spec: {clusterRef: {name: edge}, limits: [{name: b, algorithm: Balance, limit: 0}], accounts: {thresholds: [80, 80]}}
  refused: 'spec.accounts.thresholds[1]: Duplicate value'
  refusedByNode: '80 is a duplicate'
- name: nine_thresholds
  spec: {clusterRef: {name: edge}, limits: [{name: b, algorithm: Balance, limit: 0}], accounts: {thresholds: [1, 2, 3, 4, 5, 6, 7, 8, 9]}}
  refused: 'must have at most 8 items'
  refusedByNode: 'give at most 8'
- name: no_period_is_kept
  spec: {clusterRef: {name: edge}, limits: [{name: b, algorithm: Balance, limit: 0}], accounts: {keepPeriods: 0}}
  refused: 'spec.accounts.keepPeriods'
  refusedByNode: 'spec.accounts.keepPeriods'
- name: fourteen_periods_are_kept
  spec: {clusterRef: {name: edge}, limits: [{name: b, algorithm: Balance, limit: 0}], accounts: {keepPeriods: 14}}
  refused: 'spec.accounts.keepPeriods'
  refusedByNode: 'spec.accounts.keepPeriods'
- name: unit_of_63_bytes
  spec: {clusterRef: {name: edge}, limits: [{name: f, algorithm: FixedWindow, limit: 5, window: 1m, unit: uuuuuuuuuuuuuuuuuuuuuuuuuuuuuuuuuuuuuuuuuuuuuuuuuuuuuuuuuuuuuuu}]}
- name: unit_of_64_bytes
  spec: {clusterRef: {name: edge}, limits: [{name: f, algorithm: FixedWindow, limit: 5, window: 1m, unit: uuuuuuuuuuuuuuuuuuuuuuuuuuuuuuuuuuuuuuuuuuuuuuuuuuuuuuuuuuuuuuuu}]}
  refused: 'spec.limits[0].unit'
  refusedByNode: 'spec.limits[0].unit'
- name: unit_is_empty
  spec: {clusterRef: {name: edge}, limits: [{name: f, algorithm: FixedWindow, limit: 5, window: 1m, unit: ''}]}
  refused: 'spec.limits[0].unit'
  refusedByNode: 'spec.limits[0].unit'
- name: unit_with_a_slash
  spec: {clusterRef: {name: edge}, limits: [{name: f, algorithm: FixedWindow, limit: 5, window: 1m, unit: usd/1000}]}
  refused: 'spec.limits[0].unit'
  refusedByNode: 'spec.limits[0].unit'
- name: unit_of_slots
  spec: {clusterRef: {name: edge}, limits: [{name: c, algorithm: Concurrency, limit: 1, holdTimeout: 1m, unit: u}]}
  refused: 'is not valid for Concurrency'
  refusedByNode: 'is not valid for Concurrency'
- name: soft_fixed_window
  spec: {clusterRef: {name: edge}, limits: [{name: f, algorithm: FixedWindow, limit: 5, window: 1m, soft: true}]}
  refused: 'is only valid for CalendarWindow and Balance'
  refusedByNode: 'is only valid for CalendarWindow and Balance'
- name: override_makes_a_fixed_window_soft
  spec: {clusterRef: {name: edge}, limits: [{name: f, algorithm: FixedWindow, limit: 5, window: 1m}, {name: m, algorithm: CalendarWindow, limit: 5, period: Month}], overrides: [{match: [{key: k, exact: v}], limits: [{name: f, soft: true}]}]}
  refused: 'is only valid for CalendarWindow and Balance'
  refusedByNode: 'is only valid for CalendarWindow and Balance'
- name: override_gives_a_balance_a_window
  spec: {clusterRef: {name: edge}, limits: [{name: b, algorithm: Balance, limit: 0}], accounts: {}, overrides: [{match: [{key: k, exact: v}], limits: [{name: b, window: 1h}]}]}
  refused: 'is not valid for Balance'
  refusedByNode: 'is not valid for Balance'
- name: priority_beyond_32_bits
  spec: {clusterRef: {name: edge}, limits: [{name: f, algorithm: FixedWindow, limit: 5, window: 1m}], overrides: [{match: [{key: k, exact: v}], exempt: true, priority: 2147483648}]}
  refused: 'spec.overrides[0].priority'
  refusedByNode: 'spec.overrides[0].priority'
- name: same_conditions_with_another_priority
  spec: {clusterRef: {name: edge}, limits: [{name: f, algorithm: FixedWindow, limit: 5, window: 1m}], overrides: [{match: [{key: k, exact: v}], exempt: true}, {match: [{key: k, exact: v}], exempt: true, priority: 1}]}
- name: leased_with_a_priority_and_nothing_soft
  spec: {clusterRef: {name: edge}, limits: [{name: m, algorithm: CalendarWindow, limit: 5, period: Month, soft: false}], consistency: Leased, overrides: [{match: [{key: k, exact: v}], priority: 1, limits: [{name: m, soft: false}]}]}
- name: leased_with_a_unit
  spec: {clusterRef: {name: edge}, limits: [{name: f, algorithm: FixedWindow, limit: 5, window: 1m, unit: u}], consistency: Leased}
  refused: 'Leased cannot be combined with'
  refusedByNode: 'Leased cannot be combined with'
- name: leased_with_a_soft_limit
  spec: {clusterRef: {name: edge}, limits: [{name: m, algorithm: CalendarWindow, limit: 5, period: Month, soft: true}], consistency: Leased}
  refused: 'Leased cannot be combined with'
  refusedByNode: 'Leased cannot be combined with'
- name: leased_with_a_soft_override
  spec: {clusterRef: {name: edge}, limits: [{name: m, algorithm: CalendarWindow, limit: 5, period: Month}], consistency: Leased, overrides: [{match: [{key: k, exact: v}], limits: [{name: m, soft: true}]}]}
  refused: 'Leased cannot be combined with'
  refusedByNode: 'Leased cannot be combined with'
- name: leased_with_accounts
  spec: {clusterRef: {name: edge}, limits: [{name: b, algorithm: Balance, limit: 0}], consistency: Leased, accounts: {}}
  refused: 'Leased cannot be combined with'
  refusedByNode: 'Leased cannot be combined with'
- name: limits_without_names
  spec: {clusterRef: {name: edge}, limits: [{limit: 5, window: 1m}], overrides: [{match: [{key: k, exact: v}], limits: [{limit: 9}]}]}
- name: null_for_defaults
  spec: {clusterRef: {name: edge}, countBy: null, limits: [{limit: 5, window: 1m, name: null, algorithm: null, blockFor: null}], overrides: [{match: [{key: k, exact: v}], limits: [{name: null, limit: 9, blockFor: null}]}]}
- name: two_limits_without_names
  spec: {clusterRef: {name: edge}, limits: [{limit: 5, window: 1m}, {limit: 9, window: 1h}]}
  refused: 'spec.limits[1]: Duplicate value'
  refusedByNode: 'give each limit its own name'
- name: override_without_a_name_of_a_named_limit
  spec: {clusterRef: {name: edge}, limits: [{limit: 5, window: 1m, name: a}], overrides: [{match: [{key: k, exact: v}], limits: [{limit: 9}]}]}
  refused: 'is not a limit of this policy'
  refusedByNode: 'is not a limit of this policy'
- name: period_without_an_algorithm
  spec: {clusterRef: {name: edge}, limits: [{limit: 5, period: Day}]}
  refused: 'write algorithm: CalendarWindow'
  refusedByNode: 'write algorithm: CalendarWindow'
- name: burst_without_an_algorithm
  spec: {clusterRef: {name: edge}, limits: [{limit: 5, window: 1m, burst: 9}]}
  refused: 'write algorithm: TokenBucket'
  refusedByNode: 'write algorithm: TokenBucket'
- name: timeout_without_an_algorithm
  spec: {clusterRef: {name: edge}, limits: [{limit: 5, holdTimeout: 1m}]}
  refused: 'write algorithm: Concurrency'
  refusedByNode: 'write algorithm: Concurrency'
- name: count_by_is_empty_with_accounts
  spec: {clusterRef: {name: edge}, countBy: [], limits: [{name: m, algorithm: CalendarWindow, limit: 5, period: Month}], accounts: {}}
  refused: 'countBy: [] cannot be combined with accounts'
  refusedByNode: 'countBy: [] cannot be combined with accounts'
- name: blocks_at_their_bounds
  spec: {clusterRef: {name: edge}, limits: [{name: a, limit: 5, window: 1ms, blockFor: 1ms}, {name: b, algorithm: FixedWindow, limit: 5, window: 24h, blockFor: 1d}, {name: c, algorithm: TokenBucket, limit: 5, window: 1w, blockFor: 168h}, {name: d, limit: 5, window: 52w, blockFor: 366d}, {name: e, limit: 5, window: 12h1d, blockFor: 1d12h}]}
- name: block_of_0s_in_a_window_of_10m
  spec: {clusterRef: {name: edge}, limits: [{limit: 5, window: 10m, blockFor: 0s}]}
  refused: 'is shorter than window'
  refusedByNode: 'is shorter than window'
- name: block_of_1s1ms_in_a_window_of_1s2ms
  spec: {clusterRef: {name: edge}, limits: [{limit: 5, window: 1s2ms, blockFor: 1s1ms}]}
  refused: 'is shorter than window'
  refusedByNode: 'is shorter than window'
- name: block_of_23h_in_a_window_of_1d
  spec: {clusterRef: {name: edge}, limits: [{limit: 5, window: 1d, blockFor: 23h}]}
  refused: 'is shorter than window'
  refusedByNode: 'is shorter than window'
- name: block_of_1w_in_a_window_of_8d
  spec: {clusterRef: {name: edge}, limits: [{limit: 5, window: 8d, blockFor: 1w}]}
  refused: 'is shorter than window'
  refusedByNode: 'is shorter than window'
- name: block_shorter_than_days_and_hours
  spec: {clusterRef: {name: edge}, limits: [{limit: 5, window: 1d1h, blockFor: 1d}]}
  refusedByNode: 'is shorter than window'
  because: CEL cannot add days to other units
- name: block_of_367_days
  spec: {clusterRef: {name: edge}, limits: [{limit: 5, window: 1m, blockFor: 367d}]}
  refused: 'is too long; give at most 8784h'
  refusedByNode: 'is too long; give at most 8784h'
- name: block_of_a_calendar_window
  spec: {clusterRef: {name: edge}, limits: [{limit: 5, algorithm: CalendarWindow, period: Day, blockFor: 1d}]}
  refused: 'blockFor is only valid for'
  refusedByNode: 'blockFor is only valid for'
- name: block_of_concurrency
  spec: {clusterRef: {name: edge}, limits: [{limit: 5, algorithm: Concurrency, holdTimeout: 1m, blockFor: 1d}]}
  refused: 'blockFor is only valid for'
  refusedByNode: 'blockFor is only valid for'
- name: block_with_a_unit
  spec: {clusterRef: {name: edge}, limits: [{limit: 5, window: 10m, blockFor: 15m, unit: u}]}
  refused: 'blockFor cannot be combined with unit'
  refusedByNode: 'blockFor cannot be combined with unit'
- name: block_with_leases
  spec: {clusterRef: {name: edge}, limits: [{limit: 5, window: 10m, blockFor: 15m}], consistency: Leased}
  refused: 'blockFor cannot be combined with consistency: Leased'
  refusedByNode: 'blockFor cannot be combined with consistency: Leased'
- name: block_with_overdraft
  spec: {clusterRef: {name: edge}, limits: [{limit: 5, window: 10m, blockFor: 15m}], overdraft: Allow}
  refused: 'blockFor cannot be combined with overdraft: Allow'
  refusedByNode: 'blockFor cannot be combined with overdraft: Allow'
- name: block_with_a_shared_counter
  spec: {clusterRef: {name: edge}, limits: [{limit: 5, window: 10m, blockFor: 15m}], countBy: []}
  refused: 'blockFor cannot be combined with countBy: []'
  refusedByNode: 'blockFor cannot be combined with countBy: []'
- name: block_with_accounts
  spec: {clusterRef: {name: edge}, limits: [{limit: 5, window: 10m, blockFor: 15m}, {name: m, algorithm: CalendarWindow, limit: 5, period: Month}], accounts: {}}
  refused: 'blockFor cannot be combined with accounts'
  refusedByNode: 'blockFor cannot be combined with accounts'
- name: block_in_an_override
  spec: {clusterRef: {name: edge}, limits: [{limit: 5, window: 10m, blockFor: 15m}], overrides: [{match: [{key: k, exact: v}], limits: [{blockFor: 1h}]}]}
  refused: 'blockFor cannot be changed by an override'
  refusedByNode: 'blockFor cannot be changed by an override'
- name: block_shorter_than_the_window_of_an_override
  spec: {clusterRef: {name: edge}, limits: [{limit: 5, window: 10m, blockFor: 15m}], overrides: [{match: [{key: k, exact: v}], limits: [{window: 16m}]}]}
- name: templates
  spec: {clusterRef: {name: edge}, match: [{key: k0, template: '/'}, {key: k1, template: '/**'}, {key: k2, template: '/Users/{user_id}/*/export'}, {key: k3, template: '//ä/a:b/**/'}], countBy: [], limits: [{limit: 5, window: 1m}]}
- name: template_is_empty
  spec: {clusterRef: {name: edge}, match: [{key: path, template: ''}], limits: [{limit: 5, window: 1m}]}
  refused: 'must start with /'
  refusedByNode: 'must start with /'
- name: template_is_relative
  spec: {clusterRef: {name: edge}, match: [{key: path, template: 'users/*'}], limits: [{limit: 5, window: 1m}]}
  refused: 'must start with /'
  refusedByNode: 'must start with /'
- name: template_of_257_bytes
  spec: {clusterRef: {name: edge}, match: [{key: path, template: '/ääääääääääääääääääääääääääääääääääääääääääääääääääääääääääääääääääääääääääääääääääääääääääääääääääääääääääääääääääääääääääääääää'}], limits: [{limit: 5, window: 1m}]}
  refused: 'has more than 256 bytes'
  refusedByNode: 'has more than 256 bytes'
- name: template_with_a_query
  spec: {clusterRef: {name: edge}, match: [{key: path, template: '/a?b=c'}], limits: [{limit: 5, window: 1m}]}
  refused: 'must not contain ? or #'
  refusedByNode: 'must not contain ? or #'
- name: template_with_an_escape
  spec: {clusterRef: {name: edge}, match: [{key: path, template: '/a%20b'}], limits: [{limit: 5, window: 1m}]}
  refused: 'must not contain %'
  refusedByNode: 'must not contain %'
- name: template_with_a_colon
  spec: {clusterRef: {name: edge}, match: [{key: path, template: '/users/:id'}], limits: [{limit: 5, window: 1m}]}
  refused: 'write {id} instead of :id'
  refusedByNode: 'write {id} instead of :id'
- name: template_with_a_part_of_a_segment
  spec: {clusterRef: {name: edge}, match: [{key: path, template: '/files/*.pdf'}], limits: [{limit: 5, window: 1m}]}
  refused: 'uses * or braces wrongly'
  refusedByNode: 'uses * or braces wrongly'
- name: template_with_an_inner_rest
  spec: {clusterRef: {name: edge}, match: [{key: path, template: '/**/export'}], limits: [{limit: 5, window: 1m}]}
  refused: 'uses * or braces wrongly'
  refusedByNode: 'uses * or braces wrongly'
- name: template_with_a_named_rest
  spec: {clusterRef: {name: edge}, match: [{key: path, template: '/files/{path...}'}], limits: [{limit: 5, window: 1m}]}
  refused: 'uses * or braces wrongly'
  refusedByNode: 'uses * or braces wrongly'
- name: template_and_prefix
  spec: {clusterRef: {name: edge}, match: [{key: path, template: '/a', prefix: /a}], limits: [{limit: 5, window: 1m}]}
  refused: 'has more than one value'
  refusedByNode: 'has more than one value'
- name: template_is_negated
  spec: {clusterRef: {name: edge}, match: [{key: path, template: '/a', not: true}], limits: [{limit: 5, window: 1m}]}
  refused: 'template cannot be combined with not'
  refusedByNode: 'template cannot be combined with not'
- name: template_key_is_counted
  spec: {clusterRef: {name: edge}, match: [{key: path, template: '/a'}], countBy: [user, path], limits: [{limit: 5, window: 1m}]}
  refused: 'the key of a template cannot be in countBy'
  refusedByNode: 'the key of a template cannot be in countBy'
- name: template_with_accounts
  spec: {clusterRef: {name: edge}, match: [{key: path, template: '/a'}], limits: [{name: m, algorithm: CalendarWindow, limit: 5, period: Month}], accounts: {}}
  refused: 'template cannot be combined with accounts'
  refusedByNode: 'template cannot be combined with accounts'
- name: template_in_an_override
  spec: {clusterRef: {name: edge}, limits: [{limit: 5, window: 1m}], overrides: [{match: [{key: path, template: '/a'}], exempt: true}]}
  refused: 'template is not valid in an override'
  refusedByNode: 'template is not valid in an override'
