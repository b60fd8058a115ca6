//! `ratelimiter top`: the members of a cluster and its heaviest clients, again and again.

#![allow(clippy::doc_markdown, reason = "these docs are the texts of --help")]

use std::collections::BTreeMap;
use std::fmt::Write as _;
use std::io::{IsTerminal as _, stdout};
use std::time::{Duration, Instant};

use quorate_api::http::ClusterAnswer;
use quorate_api::usage::{UnmatchedRequests, UsageAnswer};

use super::admin_client::{ServerArgs, read};
use super::columns::columns;
use super::explain::blocked_for;
use super::output::print_screen;
use super::status::{DATA_PORT, describe, why_not_ready};
use super::{Failure, check_output, client_name};

const INTERVAL: Duration = Duration::from_secs(2);
/// Lists longer than this do not fit on a screen.
const POLICIES_MAX: usize = 8;
const CLIENTS_MAX: usize = 5;
const UNMATCHED_MAX: usize = 5;

#[derive(clap::Args, Clone, Debug)]
pub struct TopArgs {
    #[command(flatten)]
    pub server: ServerArgs,
    /// Print once and exit, as when the output is not a terminal
    #[arg(long)]
    pub once: bool,
}

pub(super) async fn run(args: &TopArgs) -> Result<(), Failure> {
    let server = args.server.server(DATA_PORT)?;
    let is_live = !args.once && stdout().is_terminal();
    let mut before = None;
    loop {
        let answers = async {
            let cluster = server.get("/v1/cluster").await?;
            let usage = server.get("/v1/usage").await?;
            let not_ready = why_not_ready(&server).await.ok().flatten();
            let cluster: ClusterAnswer = read(&server, cluster)?;
            let usage: UsageAnswer = read(&server, usage)?;
            Ok::<_, Failure>((describe(&cluster, not_ready.as_deref()), usage))
        };
        let (text, now) = match server.with_progress(answers).await {
            Ok((cluster, usage)) => {
                let rates = rates(before.as_ref(), &usage);
                (
                    cluster + "\n" + &clients(&usage, &rates) + &unmatched(&usage.unmatched),
                    Some((Instant::now(), usage)),
                )
            }
            // A node that restarts is back soon.
            Err(Failure::Failed(error)) if is_live => (format!("{error}\n"), None),
            Err(error) => return Err(error),
        };
        if !is_live {
            print!("{text}");
            return Ok(());
        }
        print_screen(&format!("{text}\nevery {} s; Ctrl+C ends\n", INTERVAL.as_secs()));
        check_output()?;
        before = now;
        tokio::time::sleep(INTERVAL).await;
    }
}

/// Hits per second of each policy since the last answer.
fn rates(before: Option<&(Instant, UsageAnswer)>, now: &UsageAnswer) -> BTreeMap<String, u64> {
    // What a member has counted would seem to be new, if it did not report the last time.
    let Some((at, before)) = before.filter(|(_, before)| before.reporting == now.reporting) else {
        return BTreeMap::new();
    };
    let hits = |name: &str| before.policies.iter().find(|policy| policy.policy == name).map(|policy| policy.hits);
    let millis = at.elapsed().as_millis().max(1);
    let rate = |more: u64| u64::try_from(u128::from(more) * 1000 / millis).unwrap_or(u64::MAX);
    // Old hits are forgotten every few minutes; then there is no rate.
    let known = now.policies.iter().filter_map(|policy| {
        let more = policy.hits.checked_sub(hits(&policy.policy)?)?;
        Some((policy.policy.clone(), rate(more)))
    });
    known.collect()
}

fn clients(usage: &UsageAnswer, rates: &BTreeMap<String, u64>) -> String {
    if usage.policies.is_empty() {
        return "No policy was used in the last 10 minutes.\n".to_owned();
    }
    let mut rows =
        vec![["POLICY AND CLIENTS", "ADMITTED", "DENIED", "NEAR LIMIT", "PER SECOND"].map(str::to_owned).to_vec()];
    for policy in usage.policies.iter().take(POLICIES_MAX) {
        let rate = rates.get(&policy.policy).map_or_else(|| "-".to_owned(), u64::to_string);
        let admitted = policy.hits - policy.denied;
        let name = match policy.domain.as_str() {
            // Older nodes do not report it.
            "" | quorate_api::spec::DEFAULT_DOMAIN => policy.policy.clone(),
            domain => format!("{} (domain {domain})", policy.policy),
        };
        let note = if policy.shadow { "shadow: denials are only reported" } else { "" };
        rows.push(vec![name, admitted.to_string(), policy.denied.to_string(), String::new(), rate, note.to_owned()]);
        let blocked = policy.clients.iter().skip(CLIENTS_MAX).filter(|client| client.blocked_seconds.is_some());
        for client in policy.clients.iter().take(CLIENTS_MAX).chain(blocked.take(CLIENTS_MAX)) {
            let would_be = if policy.shadow { "would be " } else { "" };
            let certain = |hits: u64| if policy.error == 0 { hits.to_string() } else { format!(">= {hits}") };
            rows.push(vec![
                format!("  {}", client_name(&client.client)),
                certain(client.admitted_min(policy.error)),
                certain(client.denied),
                certain(client.near_limit),
                String::new(),
                client.blocked_seconds.map_or_default(|it| format!("{would_be}{}", blocked_for(it))),
            ]);
        }
    }
    let mut text = columns(&rows);
    let more = usage.policies.len().saturating_sub(POLICIES_MAX) + usage.policies_omitted;
    if more > 0 {
        let _ = writeln!(text, "… and {more} more policies");
    }
    if usage.policies.iter().take(POLICIES_MAX).any(|policy| policy.error > 0) {
        let _ = writeln!(text, ">= marks lower bounds: these policies have too many clients to count each");
    }
    let minutes = usage.seconds.div_ceil(60);
    let _ = write!(text, "in the last {minutes} min, from {} of {} members", usage.reporting, usage.members);
    if usage.restarted > 0 {
        let _ = write!(text, "; {} restarted and lost earlier counts", usage.restarted);
    }
    text + "\n"
}

/// The requests that no policy has limited, after an empty line.
fn unmatched(all: &[UnmatchedRequests]) -> String {
    if all.is_empty() {
        return String::new();
    }
    let mut rows = vec![["UNMATCHED IN DOMAIN", "KEYS", "REQUESTS"].map(str::to_owned).to_vec()];
    let row = |it: &UnmatchedRequests| vec![it.domain.clone(), it.keys.join(", "), it.requests.to_string()];
    rows.extend(all.iter().take(UNMATCHED_MAX).map(row));
    let mut text = format!("\n{}", columns(&rows));
    if all.len() > UNMATCHED_MAX {
        let _ = writeln!(text, "… and {} more", all.len() - UNMATCHED_MAX);
    }
    text + "no policy limits unmatched requests; `explain` shows why\n"
}

#[cfg(test)]
mod tests {
    use quorate_api::usage::{ClientUsage, PolicyUsage};

    use super::*;

    fn usage(hits: u64) -> UsageAnswer {
        let client = ClientUsage {
            client: [("client_id".to_owned(), "a".to_owned())].into(),
            hits,
            denied: 2,
            near_limit: 9,
            blocked_seconds: None,
        };
        let policy = "shop/p".to_owned();
        let domain = "default".to_owned();
        let policy = PolicyUsage { policy, hits, denied: 2, error: 1, clients: vec![client], domain, shadow: false };
        UsageAnswer {
            seconds: 600,
            members: 3,
            reporting: 2,
            restarted: 1,
            policies: vec![policy],
            policies_omitted: 7,
            hits,
            denied: 2,
            unmatched: Vec::new(),
            latency: Vec::new(),
        }
    }

    #[test]
    fn clients_follow_their_policy_with_its_rate() {
        let rates = [("shop/p".to_owned(), 40)].into();
        let expected = "\
POLICY AND CLIENTS  ADMITTED  DENIED  NEAR LIMIT  PER SECOND
shop/p                    98       2                      40
  client_id=a          >= 97    >= 2        >= 9
… and 7 more policies
>= marks lower bounds: these policies have too many clients to count each
in the last 10 min, from 2 of 3 members; 1 restarted and lost earlier counts
";
        assert_eq!(clients(&usage(100), &rates), expected);
        let mut elsewhere = usage(100);
        elsewhere.policies[0].domain = "web".to_owned();
        assert!(clients(&elsewhere, &rates).contains("\nshop/p (domain web)  "));
    }

    #[test]
    fn blocked_client_is_shown_after_heavier_ones_and_shadow_is_marked() {
        let mut usage = usage(100);
        usage.policies[0].clients = vec![usage.policies[0].clients[0].clone(); 8];
        usage.policies[0].clients[7].blocked_seconds = Some(700);
        let text = clients(&usage, &BTreeMap::new());
        assert!(text.matches("client_id=a").count() == 6 && text.contains("  blocked for 12 min\n"), "{text}");
        usage.policies[0].shadow = true;
        let text = clients(&usage, &BTreeMap::new());
        assert!(text.contains("-  shadow: denials are only reported\n"), "{text}");
        assert!(text.contains("  would be blocked for 12 min\n"), "{text}");
    }

    #[test]
    fn unmatched_requests_are_few_and_stay_on_their_lines() {
        let entry = UnmatchedRequests { domain: "a\n".to_owned(), keys: vec!["\u{1b}".to_owned()], requests: 3 };
        let text = unmatched(&vec![entry; 7]);
        assert_eq!(text.matches("a\\u{a}               \\u{1b}         3\n").count(), 5, "{text}");
        assert!(text.contains("\n… and 2 more\n") && unmatched(&[]).is_empty(), "{text}");
    }

    #[test]
    fn rate_is_unknown_at_first_and_after_hits_were_forgotten() {
        let before = (Instant::now().checked_sub(Duration::from_secs(1)).unwrap(), usage(100));
        assert!((190..=200).contains(&rates(Some(&before), &usage(300))["shop/p"]));
        assert!(rates(Some(&before), &usage(50)).is_empty() && rates(None, &usage(50)).is_empty());
    }
}
