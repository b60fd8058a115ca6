# A search must pass two limits: 10 a second with bursts of 20, and 10,000 a day. Trial clients get fewer searches a
# day, and one partner gets more of both.
apiVersion: quorate.dev/v1alpha1
kind: QuotaPolicy
metadata:
  name: search
  namespace: shop
spec:
  domain: search
  countBy: [client_id]
  keepUseFor: 1d    # deleting the policy by mistake resets no client
  limits:
  - {name: burst, algorithm: TokenBucket, limit: 10, window: 1s, burst: 20}
  - {name: daily, algorithm: FixedWindow, limit: 10000, window: 24h}
  overrides:
  - match: [{key: client_id, prefix: trial-}]
    limits:
    - {name: daily, limit: 100}
  - match: [{key: client_id, exact: partner}]
    limits:
    - {name: burst, limit: 100, burst: 200}     # without `burst`, the capacity would be 100
    - {name: daily, limit: 1000000}
