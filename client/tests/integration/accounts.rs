//! Accounts, their corrections and their events.

use std::time::{Duration, SystemTime, UNIX_EPOCH};

use http::Method;
use quorate_client::{Call, Change, Check, Client, Error, Period, Periods, Report};

use crate::proxy::{Network, Proxy};
use crate::{Nodes, eventually, security};

/// Well-formed, but of another cluster.
pub const STALE_CURSOR: &str = "00000000000000010000000000000001";
/// It needs escaping in a query.
const TEAM: [(&str, &str); 1] = [("team", "r&d +é=1")];

const POLICIES: &str = "
apiVersion: quorate.dev/v1alpha1
kind: QuotaPolicy
metadata: {name: plan}
spec:
  domain: llm
  countBy: [team]
  limits:
  - {name: requests, algorithm: FixedWindow, limit: 10, window: 1h}
  - {name: yearly, algorithm: CalendarWindow, limit: 1000, period: Year, unit: tokens, soft: true}
  - {name: credit, algorithm: Balance, limit: 100, unit: usd}
  accounts: {thresholds: [80, 100]}
---
apiVersion: quorate.dev/v1alpha1
kind: QuotaPolicy
metadata: {name: calls}
spec:
  domain: calls
  limits: [{name: yearly, algorithm: CalendarWindow, limit: 10, period: Year}]
  accounts: {}
---
apiVersion: quorate.dev/v1alpha1
kind: QuotaPolicy
metadata: {name: short}
spec:
  domain: short
  limits: [{name: minute, algorithm: CalendarWindow, limit: 10, period: Minute}]
  accounts: {keepPeriods: 13}
";

/// A node that enforces [`POLICIES`].
pub async fn start(settings: &[(&str, &str)]) -> Nodes {
    let cluster = quorate_harness::cluster::ClusterBuilder::new(1).build().await;
    let policies = cluster.dir().join("policies.yaml");
    std::fs::write(&policies, POLICIES).unwrap();
    let nodes = Nodes::start_cluster(cluster, &[&[("POLICIES", policies.to_str().unwrap())], settings].concat()).await;
    // With tokens, the caller waits.
    let is_pending = |error: &Error| !matches!(error, Error::Refused { status: 401, .. });
    let plan = admin(&nodes).accounts("plan");
    eventually("the policies are in force", async || {
        (!plan.get(TEAM).await.is_err_and(|error| is_pending(&error))).then_some(())
    })
    .await;
    nodes
}

/// A client of the admin ports.
pub fn admin(nodes: &Nodes) -> Client {
    let urls = nodes.cluster.nodes().iter().map(|node| format!("http://{}", node.admin()));
    Client::builder().endpoints(urls).build().unwrap()
}

fn spent(unit: &str, cost: u64) -> Report {
    Report::by(TEAM).domain("llm").cost(unit, cost)
}

async fn all(mut periods: Periods) -> Vec<Period> {
    let mut all = vec![];
    while let Some(period) = periods.next().await.unwrap() {
        all.push(period);
    }
    assert_eq!(periods.next().await.unwrap(), None, "the list does not begin again");
    all
}

fn status<T: std::fmt::Debug>(result: Result<T, Error>) -> u16 {
    let error = result.unwrap_err();
    let Error::Refused { status, .. } = error else { panic!("{error}") };
    status
}

#[tokio::test(flavor = "multi_thread")]
async fn account_is_read_adjusted_once_and_deleted() {
    let nodes = start(&[]).await;
    let (client, plan) = (nodes.client(), admin(&nodes).accounts("default/plan"));
    client.report(spent("tokens", 1200).cost("usd", 30)).await.unwrap();
    let _reservation = client.reserve(Check::by(TEAM).domain("llm").cost("usd", 5)).await.unwrap();
    for is_repeated in [false, true] {
        let adjusted = plan.adjust("pay-1", TEAM, "credit", Change::Grant(50)).await.unwrap();
        assert_eq!((adjusted.is_repeated, adjusted.period.unwrap().remaining()), (is_repeated, 115));
    }
    assert_eq!(status(plan.adjust("pay-1", TEAM, "credit", Change::Grant(51)).await), 409);

    assert_eq!(plan.get(TEAM).await.unwrap().period("credit").unwrap().granted, 50);

    plan.adjust("ticket-2", TEAM, "yearly", Change::Used(7)).await.unwrap();
    let account = plan.get(TEAM).await.unwrap();
    let changes: Vec<_> = account.adjustments.iter().map(|it| (&*it.id, &*it.name, it.change)).collect();
    assert_eq!(changes, [("ticket-2", "yearly", Change::Used(7)), ("pay-1", "credit", Change::Grant(50))]);
    assert_eq!(account.periods[0].used, 7);

    assert_eq!([plan.delete(TEAM).await.unwrap(), plan.delete(TEAM).await.unwrap()], [true, false]);
    assert_eq!(plan.adjust("pay-1", TEAM, "credit", Change::Grant(50)).await.unwrap().period, None);
    assert_eq!(plan.get(TEAM).await.unwrap().periods, []);
    assert!(matches!(plan.get::<&str, &str>([]).await, Err(Error::Invalid(_))));
}

#[tokio::test(flavor = "multi_thread")]
async fn list_has_each_period_once_and_continues_after_an_error() {
    let nodes = start(&[("UI", "true")]).await;
    for team in 1..=7 {
        nodes.client().report(Report::by([("team", team.to_string())]).domain("llm").cost("usd", team)).await.unwrap();
    }
    let proxy = Proxy::new(&nodes).await;
    let plan = Client::new(&proxy.url).unwrap().accounts("plan");
    let mut periods = plan.periods().name("credit").page_size(1);
    let first = periods.next().await.unwrap().unwrap();
    proxy.set(Network::LosesAnswers);
    assert!(matches!(periods.next().await, Err(Error::Unavailable { .. })));
    proxy.set(Network::Works);
    let mut used: Vec<_> = all(periods).await.iter().chain([&first]).map(|period| period.used).collect();
    used.sort_unstable();
    assert_eq!(used, [1, 2, 3, 4, 5, 6, 7]);

    assert_eq!(all(plan.periods().page_size(3)).await.len(), 14);
    assert_eq!(all(plan.periods().of([("team", "3")]).name("credit")).await[0].used, 3);
    let (now, never) = (SystemTime::now(), UNIX_EPOCH + Duration::from_secs(1 << 60));
    assert_eq!(all(plan.periods().ended_after(UNIX_EPOCH).ended_by(never)).await, []);
    assert_eq!(status(plan.periods().ended_after(now).ended_by(UNIX_EPOCH).next().await), 400);
    assert_eq!(status(plan.delete([("team", "3")]).await), 404, "without tokens the data port only reads");
}

#[tokio::test(flavor = "multi_thread")]
async fn list_is_complete_only_once_it_is_read_and_a_download_has_the_header() {
    let nodes = start(&[]).await;
    let admin = admin(&nodes);
    let mut periods = admin.accounts("plan").periods().ended_by(UNIX_EPOCH + Duration::from_hours(24));
    assert_eq!(periods.is_complete(), None);
    assert_eq!((periods.next().await.unwrap(), periods.is_complete()), (None, Some(true)));

    let mut endless = admin.accounts("plan").periods().ended_after(UNIX_EPOCH).complete();
    assert!(matches!(endless.next().await, Err(Error::Invalid(_))));

    let export = Call::new(Method::GET, "/v1/accounts/default/plan?format=csv&endedBy=2500-01-01T00:00:00Z");
    assert_eq!(admin.download(&export).await.unwrap().headers()["quorate-complete"], "false");
}

/// It waits for the end of a minute.
#[tokio::test(flavor = "multi_thread")]
async fn nightly_ended_period_is_listed_in_the_span_of_its_end() {
    if !quorate_harness::cluster::is_nightly() {
        return;
    }
    let nodes = start(&[]).await;
    let short = admin(&nodes).accounts("short");
    let decision = nodes.client().report(Report::client("a").domain("short").hits(3)).await.unwrap();
    let (end, instant) = (decision.limits[0].reset_at.unwrap(), Duration::from_millis(1));
    tokio::time::sleep(decision.limits[0].reset).await;
    let span = || short.periods().ended_after(end - instant).ended_by(end);
    let period = eventually("the period ends", async || all(span()).await.pop()).await;
    assert_eq!((period.used, period.end, period.is_final), (3, Some(end), true));
    assert_eq!(all(short.periods().ended_after(end)).await, []);
    assert_eq!(all(short.periods().ended_by(end - instant)).await, []);
}

#[tokio::test(flavor = "multi_thread")]
async fn data_port_with_tokens_counts_a_repeated_adjustment_once() {
    let folder = tempfile::tempdir().unwrap();
    let (line, shown) = security::run(folder.path(), &["token", "billing", "read,adjust"]);
    let (tokens, token) = (folder.path().join("tokens"), shown.lines().find(|line| line.len() == 64).unwrap());
    std::fs::write(&tokens, line).unwrap();
    let nodes = start(&[("TOKENS_FILE", tokens.to_str().unwrap())]).await;
    let proxy = Proxy::new(&nodes).await;
    let client = Client::builder().endpoint(&proxy.url).token(token).deadline(Duration::from_secs(20));
    let plan = client.build().unwrap().accounts("plan");
    eventually("the policy is in force", async || plan.get(TEAM).await.ok()).await;

    proxy.set(Network::LosesAnswers);
    let before = proxy.answers();
    let repair = async {
        eventually("two answers are lost", async || (proxy.answers() >= before + 2).then_some(())).await;
        proxy.set(Network::Works);
    };
    let (adjusted, ()) = tokio::join!(plan.adjust("pay-1", TEAM, "credit", Change::Grant(50)), repair);
    assert_eq!(adjusted.unwrap().period.unwrap().granted, 50);
    assert_eq!(plan.get(TEAM).await.unwrap().adjustments[0].by, "billing");

    proxy.set(Network::LosesAnswers);
    let before = proxy.answers();
    assert!(matches!(plan.delete(TEAM).await, Err(Error::Unavailable { may_have_happened: true, .. })));
    assert_eq!(proxy.answers(), before + 1, "a deletion is not repeated");
}

#[tokio::test(flavor = "multi_thread")]
async fn reader_of_events_advances_its_cursor_unless_it_is_stale() {
    let nodes = start(&[]).await;
    let (client, admin) = (nodes.client(), admin(&nodes));
    assert!(matches!(admin.events("default/plan").next().await, Err(Error::Invalid(_))));
    let mut events = admin.events("default");
    client.report(spent("tokens", 850)).await.unwrap();
    let first = events.next().await.unwrap();
    assert_eq!(admin.events("default").next().await.unwrap(), first, "an event is the same each time it is read");
    let idle = events.wait(Duration::from_millis(50)).next().await.unwrap();
    assert_eq!((idle.events, idle.cursor), (vec![], first.cursor));

    let mut stale = admin.events("default").after(STALE_CURSOR);
    assert!(stale.next().await.is_err());
    assert!(matches!(stale.next().await, Err(Error::MissedEvents { .. })), "the gap must not pass in silence");
}

/// The client's deadline passes during the repeated wait.
#[tokio::test(flavor = "multi_thread")]
async fn wait_for_events_whose_answer_was_lost_is_no_error() {
    let nodes = start(&[("UI", "true")]).await;
    let proxy = Proxy::new(&nodes).await;
    let client = Client::builder().endpoint(&proxy.url).deadline(Duration::from_secs(2)).build().unwrap();
    let mut events = client.events("default").wait(Duration::from_secs(3));
    proxy.set(Network::LosesAnswers);
    let repair = async {
        eventually("an answer is lost", async || (proxy.answers() >= 1).then_some(())).await;
        proxy.set(Network::Works);
    };
    let (batch, ()) = tokio::join!(events.next(), repair);
    assert_eq!(batch.unwrap().events, []);
}
