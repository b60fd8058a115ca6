// The load test of the /bucket API: one new client sends 3 requests per second for 34 s and 5 per second for 10 s, all within
// one window of 60 s. 100 of its about 150 requests are admitted and the others denied.
//
//   k6 run tests/k6/bucket.js                                  # against nginx of compose.yaml
//   k6 run -e BASE_URL=http://localhost:20001 tests/k6/bucket.js
import http from 'k6/http';
import { check } from 'k6';
import { Counter } from 'k6/metrics';

const base = __ENV.BASE_URL || 'http://localhost:9999';
const success200 = new Counter('success200');
const status429 = new Counter('status429');
const other = new Counter('other');

const rate = (rate, duration, startTime) => ({
  executor: 'constant-arrival-rate', rate, timeUnit: '1s', duration, startTime, preAllocatedVUs: 10, maxVUs: 50,
});

export const options = {
  scenarios: { within: rate(3, '34s', '0s'), beyond: rate(5, '10s', '34s') },
  thresholds: { success200: ['count>=100'], status429: ['count>=50'] },
};

export function setup() {
  const body = JSON.stringify({ name: `k6-${Date.now()}-${Math.random()}` });
  const response = http.post(`${base}/bucket`, body, { headers: { 'Content-Type': 'application/json' } });
  if (response.status !== 201) {
    throw new Error(`POST /bucket: ${response.status} ${response.body}`);
  }
  return response.json('id');
}

export default function (id) {
  const response = http.get(`${base}/example`, { headers: { 'X-Api-Id': id } });
  success200.add(response.status === 200 ? 1 : 0);
  status429.add(response.status === 429 ? 1 : 0);
  other.add(response.status === 200 || response.status === 429 ? 0 : 1);
  check(response, {
    'the body contains the decision': () => response.status === 200
      ? response.json('message') === 'Hello World'
      : response.status === 429 && response.json('error') === 'Rate limit exceeded',
  });
}

// Also writes the counts to the file that SUMMARY names, for the tests.
export function handleSummary(data) {
  const count = (name) => (data.metrics[name] ? data.metrics[name].values.count : 0);
  const counts = { success200: count('success200'), status429: count('status429'), other: count('other') };
  const summary = { stdout: `${JSON.stringify(counts)}\n` };
  if (__ENV.SUMMARY) {
    summary[__ENV.SUMMARY] = JSON.stringify({ ...counts, checks: data.metrics.checks.values.rate });
  }
  return summary;
}
