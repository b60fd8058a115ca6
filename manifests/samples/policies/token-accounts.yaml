# Each team of an LLM gateway has rate limits, a monthly allowance that it may exceed, and prepaid credit that starts at
# one dollar. Its account shows the use of the last two by period, and an event is written at 80 % and at 100 %.
apiVersion: quorate.dev/v1alpha1
kind: QuotaPolicy
metadata:
  name: teams
  namespace: llm
spec:
  domain: llm
  countBy: [team]
  limits:
  - {name: rpm, algorithm: TokenBucket, limit: 60, window: 1m}
  - {name: tpm, algorithm: FixedWindow, limit: 200000, window: 1m, unit: tokens}
  - {name: monthly, algorithm: CalendarWindow, limit: 5000000, period: Month, unit: tokens, soft: true}
  - {name: credit, algorithm: Balance, limit: 1000000, unit: usd-micro}
  accounts: {thresholds: [80, 100], keepPeriods: 3}
  overrides:
  - match: [{key: plan, exact: free}]
    priority: -1    # any QuotaOverride for a team wins
    limits:
    - {name: monthly, limit: 100000, soft: false}
