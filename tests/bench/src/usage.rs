//! Reads from the metrics of the nodes what they did during a measurement.

use std::collections::BTreeMap;
use std::time::{Duration, Instant};

use quorate_harness::client::Client;
use quorate_harness::cluster::{Cluster, TIMEOUT, pause};

use crate::rows::RequestKind;

/// Nodes that make no decision for this long have none left.
const SETTLED: Duration = Duration::from_millis(50);

/// What the nodes have done since their start.
#[derive(Clone, Debug, Default, PartialEq)]
pub struct Usage {
    /// The number of decisions for each verdict.
    verdicts: BTreeMap<String, u64>,
    /// The number of flushes of each node's log.
    flushes: Vec<u64>,
    /// The time of all these flushes.
    flush_seconds: f64,
    /// The highest Raft term. It grows with each election.
    pub terms: u64,
}

impl Usage {
    pub async fn of(cluster: &Cluster) -> Result<Self, String> {
        let mut usage = Self::default();
        for node in cluster.nodes() {
            // This port needs no token.
            let response = Client::new(node.health()).get("/metrics").await.map_err(|error| error.to_string())?;
            usage.add(&response.expect_status(200).text())?;
        }
        Ok(usage)
    }

    /// The same once the nodes have decided the requests that an ended load has left in flight.
    pub async fn settled(cluster: &Cluster) -> Result<Self, String> {
        let (began, mut last) = (Instant::now(), Self::of(cluster).await?);
        while began.elapsed() < TIMEOUT {
            pause(SETTLED).await;
            let now = Self::of(cluster).await?;
            if now.verdicts == last.verdicts {
                return Ok(now);
            }
            last = now;
        }
        Err("the nodes still make decisions after the load has ended; what else sends requests?".to_owned())
    }

    fn add(&mut self, metrics: &str) -> Result<(), String> {
        for line in metrics.lines().filter(|line| line.starts_with("quorate_decisions_total{")) {
            let verdict = line.split("verdict=\"").nth(1).and_then(|rest| rest.split('"').next());
            let count = line.rsplit(' ').next().and_then(|count| count.parse::<u64>().ok());
            let (Some(verdict), Some(count)) = (verdict, count) else {
                return Err(format!("unexpected metric: {line}"));
            };
            // A request that matches no policy is admitted too, but must not count as a measured decision.
            let verdict = if line.contains("policy=\"none\"") { "unmatched" } else { verdict };
            *self.verdicts.entry(verdict.to_owned()).or_default() += count;
        }
        let value = |name: &str| {
            let value =
                metrics.lines().find_map(|line| line.strip_prefix(name)?.strip_prefix(' ')?.parse::<f64>().ok());
            value.ok_or_else(|| format!("{name} is missing"))
        };
        self.flushes.push(value("quorate_storage_flushes_total")? as u64);
        self.flush_seconds += value("quorate_storage_flush_seconds_sum")?;
        self.terms = self.terms.max(value("quorate_raft_term")? as u64);
        Ok(())
    }

    /// The difference from an earlier reading.
    pub fn since(&self, before: &Self) -> Self {
        let earlier = |verdict: &String| before.verdicts.get(verdict).copied().unwrap_or(0);
        Self {
            verdicts: self.verdicts.iter().map(|(name, count)| (name.clone(), count - earlier(name))).collect(),
            flushes: self.flushes.iter().zip(&before.flushes).map(|(now, then)| now - then).collect(),
            flush_seconds: self.flush_seconds - before.flush_seconds,
            terms: self.terms - before.terms,
        }
    }

    pub fn count(&self, verdict: &str) -> u64 {
        self.verdicts.get(verdict).copied().unwrap_or(0)
    }

    pub fn mean_flush_ms(&self) -> f64 {
        1000.0 * self.flush_seconds / self.flushes.iter().sum::<u64>() as f64
    }

    /// Compares the count of the load generators with the counts of the nodes.
    pub fn check(&self, kind: RequestKind, requests: u64) -> Result<(), String> {
        if !kind.is_logged() {
            return Ok(());
        }
        let expected = if kind == RequestKind::Denied { "denied" } else { "admitted" };
        let decisions = requests * kind.decisions();
        if self.count(expected) < decisions {
            return Err(format!("the nodes {expected} {} of {decisions} requests", self.count(expected)));
        }
        if let Some((verdict, count)) =
            self.verdicts.iter().find(|(verdict, count)| *verdict != expected && **count > 0)
        {
            return Err(format!("{count} requests were {verdict}"));
        }
        let majority = self.flushes.len() / 2 + 1;
        if self.flushes.iter().filter(|flushes| **flushes > 0).count() < majority {
            return Err(format!("no majority flushed its log; flushes of each node: {:?}", self.flushes));
        }
        Ok(())
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const METRICS: &str = "\
# HELP quorate_decisions_total Requests.
quorate_decisions_total{door=\"http\",limit=\"daily\",policy=\"bench/huge\",verdict=\"admitted\"} 7
quorate_decisions_total{door=\"http\",limit=\"daily\",policy=\"bench/huge\",verdict=\"denied\"} 2
quorate_decisions_total{door=\"http\",limit=\"none\",policy=\"none\",verdict=\"admitted\"} 3
quorate_storage_flushes_total 11
quorate_storage_flush_seconds_sum 0.033
quorate_raft_term 2
";

    #[test]
    fn metrics_of_all_nodes_are_summed() {
        let mut before = Usage::default();
        before.add(METRICS).unwrap();
        let mut after = before.clone();
        after.add(METRICS).unwrap();
        assert_eq!((after.count("admitted"), after.count("denied"), after.count("unmatched")), (14, 4, 6));
        assert_eq!(after.flushes, [11, 11]);
        assert!((after.mean_flush_ms() - 3.0).abs() < 1e-9);
        assert_eq!(after.since(&before).count("admitted"), 7);
        assert_eq!(after.since(&before).flushes, [0]);
    }

    #[test]
    fn metrics_without_a_flush_count_are_refused() {
        assert!(Usage::default().add("quorate_counters 1\n").is_err());
    }

    #[test]
    fn row_is_refused_unless_all_requests_were_admitted_and_flushed() {
        let check = |admitted, denied, flushes: [u64; 3]| {
            let verdicts = [("admitted".to_owned(), admitted), ("denied".to_owned(), denied)].into();
            Usage { verdicts, flushes: flushes.into(), ..Usage::default() }.check(RequestKind::Increment, 10)
        };
        assert_eq!(check(10, 0, [3, 2, 0]), Ok(()));
        assert_eq!(check(12, 0, [3, 2, 2]), Ok(()), "wrk does not count requests in flight at its end");
        assert_eq!(check(9, 0, [3, 2, 1]).unwrap_err(), "the nodes admitted 9 of 10 requests");
        assert_eq!(check(10, 1, [3, 2, 1]).unwrap_err(), "1 requests were denied");
        assert_eq!(
            check(10, 0, [3, 0, 0]).unwrap_err(),
            "no majority flushed its log; flushes of each node: [3, 0, 0]"
        );
    }
}
