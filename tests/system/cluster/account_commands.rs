//! The commands that read and adjust accounts, of `ratelimiter` and of `kubectl quorate`.

use std::collections::BTreeSet;
use std::fmt::Display;
use std::fs;
use std::os::unix::fs::PermissionsExt as _;
use std::process::Stdio;

use quorate_harness::certificates::new_token;
use quorate_harness::client::check_body;
use quorate_harness::cluster::{Cluster, ClusterBuilder, Node, TIMEOUT, binary, eventually};
use quorate_harness::files::target_folder;
use serde_json::{Value, json};
use tokio::io::{AsyncBufRead, AsyncBufReadExt as _, AsyncReadExt as _, AsyncWriteExt as _, BufReader};
use tokio::net::{TcpListener, TcpStream};
use tokio::process::{Child, Command};
use tokio::time::timeout;

mod credit;
mod mistakes;
mod statements;

const INCOMPLETE: &str = "\r\n\"INCOMPLETE: this export broke off\r\n";
/// A valid cursor of no cluster.
const STALE: &str = "00000000000000010000000000000001";

/// Each team has a soft limit of 1000 tokens, and a balance of 100 cents. No period ends during a test.
fn teams() -> Value {
    json!({
        "apiVersion": "quorate.dev/v1alpha1",
        "kind": "QuotaPolicy",
        "metadata": {"namespace": "llm", "name": "teams"},
        "spec": {
            "match": [{"key": "team", "any": true}],
            "countBy": ["team"],
            "limits": [
                {"name": "credit", "algorithm": "Balance", "limit": 100, "unit": "cents"},
                {"name": "tokens", "algorithm": "Balance", "limit": 1000, "unit": "tokens", "soft": true},
            ],
            "accounts": {"thresholds": [80]},
        },
    })
}

async fn with_teams(builder: ClusterBuilder) -> Cluster {
    let cluster = builder.start().await;
    let put = async || cluster.node(0).admin_client().put_policy(&teams()).await;
    eventually(TIMEOUT, "the cluster accepts accounts", put).await;
    cluster
}

fn spending(team: &str, tokens: u64) -> Value {
    let mut body = check_body(&[("team", team)], 0);
    body["costs"] = json!({"tokens": tokens, "cents": 1});
    body
}

/// Charges these tokens and one cent, once, also while the cluster elects a leader.
async fn spend(node: &Node, team: &str, tokens: u64) {
    let mut body = spending(team, tokens);
    body["id"] = json!(format!("{:032x}", rand::random::<u128>()));
    eventually(TIMEOUT, "the report is recorded", async || match node.client().post("/v1/report", &body).await {
        Ok(answer) if answer.status == 200 => Ok(()),
        other => Err(format!("{other:?}")),
    })
    .await;
}

#[derive(Debug)]
pub(crate) struct Ended {
    code: i32,
    pub(crate) out: String,
    pub(crate) err: String,
}

impl Ended {
    /// The output of a command that must have succeeded, with single spaces between its columns.
    pub(crate) fn lines(&self) -> Vec<String> {
        assert_eq!(self.code, 0, "{self:?}");
        self.out.lines().map(|line| line.split_whitespace().collect::<Vec<_>>().join(" ")).collect()
    }

    pub(crate) fn json(&self) -> Value {
        assert_eq!(self.code, 0, "{self:?}");
        serde_json::from_str(&self.out).unwrap()
    }

    /// The value that a message recommends for a flag.
    fn advice(&self, flag: &str) -> String {
        self.err.split_whitespace().skip_while(|word| *word != flag).nth(1).expect(&self.err).to_owned()
    }

    #[track_caller]
    pub(crate) fn assert_fails(&self, code: i32, words: &str) {
        assert!(self.code == code && self.err.contains(words), "{self:?}");
    }
}

/// Arguments are separated by spaces.
pub(crate) fn spawn(mut command: Command, arguments: &str) -> Child {
    command.args(arguments.split(' ')).stdout(Stdio::piped()).stderr(Stdio::piped());
    command.kill_on_drop(true).spawn().unwrap()
}

pub(crate) async fn ended(child: Child) -> Ended {
    let output = child.wait_with_output().await.unwrap();
    let [out, err] = [output.stdout, output.stderr].map(|text| String::from_utf8(text).unwrap());
    Ended { code: output.status.code().unwrap(), out, err }
}

fn ratelimiter(servers: impl Display) -> Command {
    let mut command = Command::new(binary());
    command.env("QUORATE_SERVER", servers.to_string());
    command
}

pub(crate) async fn run(node: &Node, arguments: &str) -> Ended {
    ended(spawn(ratelimiter(node.admin()), arguments)).await
}

async fn next_line(from: &mut (impl AsyncBufRead + Unpin)) -> String {
    let mut line = String::new();
    assert!(timeout(TIMEOUT, from.read_line(&mut line)).await.unwrap().unwrap() > 0, "the output has ended");
    line
}

fn team_of(event: &str) -> Value {
    serde_json::from_str::<Value>(event).unwrap()["data"]["client"]["team"].take()
}

#[tokio::test(flavor = "multi_thread")]
async fn table_has_the_nearest_accounts_first_and_filters_them() {
    let cluster = with_teams(ClusterBuilder::new(1)).await;
    let node = cluster.node(0);
    assert!(run(node, "accounts llm/teams").await.lines()[0].starts_with("No periods."));
    for (team, tokens) in [("ads", 500), ("search", 1200), ("research", 999)] {
        spend(node, team, tokens).await;
    }
    let expected = "\
CLIENT         LIMIT   USED  RESERVED  LEFT    OF    %  UNIT    END    NOTE
team=search    tokens  1200         0     0  1000  120  tokens  never  overage 200
team=research  tokens   999         0     1  1000   99  tokens  never
team=ads       tokens   500         0   500  1000   50  tokens  never
";
    assert_eq!(ended(spawn(ratelimiter(node.data()), "accounts llm/teams --name tokens --top 3")).await.out, expected);
    let cut = run(node, "accounts llm/teams --top 2").await.lines();
    assert!(cut.len() == 4 && cut[3].starts_with("… only the 2 nearest"), "{cut:?}");
    let found = run(node, "accounts llm/teams --search SEARCH --name credit").await.lines();
    assert_eq!(found[1..], ["research", "search"].map(|team| format!("team={team} credit 1 0 99 100 1 cents never")));
    assert!(run(node, "accounts llm/teams --ended").await.lines()[0].starts_with("No ended periods match."));
    assert!(run(node, "accounts llm/teams --search x").await.lines()[0].starts_with("No periods match."));

    let (march, april) = ("2027-03-01T00:00:00Z", "2027-04-01T00:00:00+02:00");
    for (arguments, code, words) in [
        ("teams", 1, "there is no policy \"default/teams\" with accounts"),
        ("llm/team -o csv", 1, "there is no policy \"llm/team\" with accounts"),
        ("llm/teams search", 2, "does not count by the key \"client_id\"; give team=VALUE"),
        ("llm/teams --name x -o json", 2, "give credit or tokens"),
        ("llm/teams --ended-by 2027-04-01", 2, "give a time with its offset"),
        (&format!("llm/teams --ended-after {april} --ended-by {march}"), 2, "--ended-after is not before"),
    ] {
        let refused = run(node, &format!("accounts {arguments}")).await;
        refused.assert_fails(code, words);
        assert_eq!(refused.out, "");
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn exports_have_every_period_once_and_names_stay_text() {
    let cluster = with_teams(ClusterBuilder::new(1)).await;
    let node = cluster.node(0);
    // With two limits each, these fill more than one page.
    for first in (0..600).step_by(100) {
        let checks: Vec<_> = (first..first + 100).map(|team| spending(&format!("t{team}"), team + 1)).collect();
        node.client().post("/v1/check", &json!({"checks": checks})).await.unwrap().expect_status(200);
    }
    let names = ["=1+1", "<script>", "\u{1b}[2J\u{9b}\u{202e}\nx", "a&b#c,\"d\"%41"];
    for name in names {
        spend(node, name, 900).await;
    }
    let json = run(node, "accounts llm/teams -o json").await;
    let periods = json.json()["periods"].as_array().unwrap().clone();
    let of_tokens = periods.iter().filter(|period| period["name"] == "tokens");
    let used: BTreeSet<_> = of_tokens
        .map(|period| (period["client"]["team"].as_str().unwrap().to_owned(), period["used"].as_u64().unwrap()))
        .collect();
    let expected = (0..600).map(|team| (format!("t{team}"), team + 1)).chain(names.map(|name| (name.to_owned(), 900)));
    assert_eq!((periods.len(), used), (1208, expected.collect()));

    let csv = run(node, "accounts llm/teams -o csv").await;
    assert_eq!(csv.out, node.client().get("/v1/accounts/llm/teams?format=csv").await.unwrap().text());
    assert!(csv.lines().len() == 1209 && csv.out.contains("\r\n\"'=1+1\",tokens,"), "{csv:?}");
    let (table, events) = (run(node, "accounts llm/teams --top 4").await, run(node, "events llm").await);
    for shown in [&table, &events] {
        assert!(shown.out.contains(r"team=\u{1b}[2J\u{9b}\u{202e}\u{a}x "), "{shown:?}");
    }
    for shown in [json, csv, table, events, run(node, "events llm -o json").await] {
        assert!(!shown.out.contains(['\u{1b}', '\u{9b}', '\u{202e}']), "{shown:?}");
    }
    for name in names {
        let one = run(node, &format!("accounts llm/teams team={name} --name tokens -o json")).await.json();
        assert_eq!((&one["periods"][0]["client"]["team"], &one["adjustments"]), (&json!(name), &json!([])));
    }
}

/// Accepts a request in place of a node, and sends the beginning of a response. Also returns the request's path.
async fn respond(listener: &TcpListener, headers: &str, body: &str) -> (TcpStream, String) {
    let mut stream = BufReader::new(timeout(TIMEOUT, listener.accept()).await.unwrap().unwrap().0);
    let path = next_line(&mut stream).await.split(' ').nth(1).unwrap().to_owned();
    while next_line(&mut stream).await != "\r\n" {}
    stream.write_all(format!("HTTP/1.1 {headers}\r\nconnection: close\r\n\r\n{body}").as_bytes()).await.unwrap();
    (stream.into_inner(), path)
}

fn period(start: &str, end: &str, is_final: bool) -> Value {
    json!({"client": {"team": "a"}, "name": "monthly", "unit": null, "start": start, "end": end, "limit": 10,
           "granted": -15, "used": 2, "reserved": 1, "overage": 7, "final": is_final})
}

#[tokio::test(flavor = "multi_thread")]
async fn export_that_stalls_reports_progress_and_broken_off_is_invalid() {
    let cluster = ClusterBuilder::new(1).build().await;
    let listener = TcpListener::bind(cluster.node(0).data()).await.unwrap();
    let export = |format: &str| spawn(ratelimiter(cluster.node(0).data()), &format!("accounts p -o {format}"));

    let mut csv = export("csv");
    let rows = "client.team,used,final\r\na,1,true\r\nb,2,true\r\n";
    let chunk = format!("{:x}\r\n{rows}\r\n", rows.len());
    let (stream, _) = respond(&listener, "200 OK\r\ntransfer-encoding: chunked", &chunk).await;
    let mut errors = BufReader::new(csv.stderr.take().unwrap());
    while !next_line(&mut errors).await.ends_with(": 2 periods…\n") {}
    drop(stream);
    let mut csv = ended(csv).await;
    errors.read_to_string(&mut csv.err).await.unwrap();
    csv.assert_fails(1, "the export is incomplete after 2 periods");
    assert_eq!(csv.out, format!("client.team,used,final\r\na,1,true\r\nb,2{INCOMPLETE}"));

    let json = export("json");
    let page = |next: &str| json!({"periods": [period("then", "now", true)], "next": next}).to_string();
    respond(&listener, "200 OK", &page("one")).await;
    respond(&listener, "503 Service Unavailable", "").await;
    assert_eq!(respond(&listener, "200 OK", &page("two")).await.1, "/v1/accounts/default/p?after=one");
    respond(&listener, "404 Not Found", r#"{"error": "no policy"}"#).await;
    let json = ended(json).await;
    json.assert_fails(1, "the export is incomplete after 2 periods: 404 Not Found: no policy");
    assert!(serde_json::from_str::<Value>(&json.out).unwrap_err().is_eof(), "{json:?}");
}

#[tokio::test(flavor = "multi_thread")]
async fn period_that_ends_while_one_client_is_read_is_shown_once() {
    let cluster = ClusterBuilder::new(1).build().await;
    let listener = TcpListener::bind(cluster.node(0).data()).await.unwrap();
    let table = spawn(ratelimiter(cluster.node(0).data()), "accounts p team=a");
    let page = |periods: &[Value]| json!({"periods": periods, "next": null, "adjustments": []}).to_string();
    for _ in 0..2 {
        respond(&listener, "200 OK", &page(&[period("2027-02", "2027-03", false)])).await;
    }
    let over = [period("2027-01", "2027-02", true), period("2027-02", "2027-03", true)];
    let (_, path) = respond(&listener, "200 OK", &page(&over)).await;
    assert_eq!(path, "/v1/accounts/default/p?key.team=a&endedAfter=1970-01-01T00%3A00%3A00Z");
    let row = |end| format!("team=a monthly 2 1 0 -5 - hits {end} overage 7; granted -15; final");
    assert_eq!(ended(table).await.lines()[1..], [row("2027-03"), row("2027-02")]);
}

#[tokio::test(flavor = "multi_thread")]
async fn adjustment_counts_once_for_its_id_and_an_account_can_be_deleted() {
    let cluster = with_teams(ClusterBuilder::new(1)).await;
    let node = cluster.node(0);
    let adjust = async |flags: &str| run(node, &format!("adjust llm/teams team=a {flags}")).await;
    let first = adjust("--name credit --grant 50").await;
    let (id, row) = (first.advice("--id"), "team=a credit 0 0 150 150 0 cents never granted 50");
    assert_eq!(first.lines()[2], row);
    let again = adjust(&format!("--name credit --grant 50 --id {id}")).await.lines();
    assert!(again[0].starts_with("nothing was changed") && again[2] == row, "{again:?}");
    adjust(&format!("--name credit --grant 51 --id {id}")).await.assert_fails(1, "used for another adjustment");
    assert_eq!(adjust("--name credit --grant -20 --id refund -o json").await.json()["granted"], 30);
    assert_eq!(
        adjust("--name credit --used 65").await.lines()[2],
        "team=a credit 65 0 65 130 50 cents never granted 30"
    );
    let page = run(node, "accounts llm/teams team=a").await.lines();
    let changes = &page[page.len() - 3..];
    assert!(changes[0].contains(" credit used = 65 ") && changes[2].ends_with(&id), "{page:?}");
    assert!(changes[1].contains(" credit grant -20 ") && changes[1].ends_with(" refund"), "{page:?}");

    for flags in ["--name credit", "--grant 1", "--name credit --grant 1 --used 1", "--delete --name credit"] {
        adjust(flags).await.assert_fails(2, "Usage: ratelimiter adjust");
    }
    for flag in ["--grant", "--used"] {
        adjust(&format!("--name credit {flag} 20.50")).await.assert_fails(2, "give a whole number");
    }
    adjust("--name debit --grant 1").await.assert_fails(2, "give credit or tokens");
    let deleted = adjust("--delete").await.lines();
    assert_eq!(deleted[0], "deleted the account of team=a in llm/teams");
    assert_eq!(deleted[2], "team=a credit 65 0 65 130 50 cents never granted 30");
    assert_eq!(adjust("--delete").await.lines(), ["nothing was deleted: team=a has no account in llm/teams"]);
    node.kill();
    adjust("--name credit --grant 1 --id lost").await.assert_fails(1, "Repeat it with --id lost");
}

#[tokio::test(flavor = "multi_thread")]
async fn only_a_token_with_the_role_adjusts_on_the_data_port() {
    let cluster = ClusterBuilder::new(1).set("TOKENS_FILE", "{dir}/tokens").build().await;
    let (node, dir) = (cluster.node(0), cluster.dir());
    let lines = ["adjust", "read"].map(|role| {
        let (token, line) = new_token(role, role);
        fs::write(dir.join(role), token).unwrap();
        line
    });
    fs::write(dir.join("tokens"), lines.concat()).unwrap();
    fs::write(dir.join("teams.json"), teams().to_string()).unwrap();
    node.set("POLICIES", dir.join("teams.json").to_str().unwrap());
    cluster.start_nodes(..).await;
    let with = async |role: &str, arguments: &str| {
        let arguments = format!("{arguments} --token-file {}", dir.join(role).display());
        ended(spawn(ratelimiter(node.data()), &arguments)).await
    };
    eventually(TIMEOUT, "the policy is in force", async || match with("read", "accounts llm/teams").await {
        Ended { code: 0, .. } => Ok(()),
        other => Err(other.err),
    })
    .await;
    let grant = "adjust llm/teams team=a --name credit --grant 5 -o json";
    with("read", grant).await.assert_fails(1, "role");
    assert_eq!(with("adjust", grant).await.json()["granted"], 5);
    assert_eq!(with("read", "accounts llm/teams team=a -o json").await.json()["adjustments"][0]["by"], "adjust");
}

/// What the runbook recommends for too many accounts.
#[tokio::test(flavor = "multi_thread")]
async fn share_of_accounts_is_full_deletion_and_a_higher_maximum_make_room() {
    let cluster = with_teams(ClusterBuilder::new(1).set("COUNTERS_MAX", "1000")).await;
    let node = cluster.node(0);
    let is_decided = async |team: usize| {
        node.client().post("/v1/check", &spending(&format!("t{team:03}"), 1)).await.unwrap().status == 200
    };
    let mut teams = 0;
    while is_decided(teams).await {
        teams += 1;
        assert!(teams < 500, "an account counts for more than one counter");
    }
    let metrics = node.client().get("/metrics").await.unwrap().text();
    let ratio =
        metrics.lines().find_map(|it| it.strip_prefix("quorate_accounts_share_used_ratio{policy=\"llm/teams\"} "));
    assert!(ratio.unwrap().parse::<f64>().unwrap() > 0.95, "{ratio:?}");
    run(node, "adjust llm/teams team=new --name credit --grant 1").await.assert_fails(1, "used up its share");
    assert!(is_decided(0).await, "a client with an account");
    assert_eq!(run(node, "accounts llm/teams --name credit -o csv").await.lines().len(), teams + 1);

    run(node, "adjust llm/teams team=t000 --delete").await.lines();
    assert_eq!((is_decided(teams).await, is_decided(teams + 1).await), (true, false));
    run(node, r#"call PUT /v1/settings {"countersMax":2000}"#).await.lines();
    assert!(is_decided(teams + 1).await);
}

#[tokio::test(flavor = "multi_thread")]
async fn events_continue_after_their_cursor_and_a_gap_is_reported() {
    let cluster = with_teams(ClusterBuilder::new(1)).await;
    let (node, file) = (cluster.node(0), cluster.dir().join("cursor"));
    let with_file = format!("events llm -o json --cursor-file {}", file.display());
    let empty = run(node, "events llm").await;
    assert!(empty.lines().is_empty());
    spend(node, "a", 800).await;
    let first = run(node, &format!("events llm --after {}", empty.advice("--after"))).await;
    assert!(first.out.ends_with("Z  llm/teams  team=a  tokens reached 80 %: 800 of 1000 tokens used\n"), "{first:?}");
    assert_eq!(team_of(&run(node, &with_file).await.out), "a");
    spend(node, "b", 800).await;
    assert_eq!(team_of(&run(node, &format!("events llm -o json --after {}", first.advice("--after"))).await.out), "b");

    let mut unread = ratelimiter(node.data());
    unread.args(with_file.split(' ')).stdout(fs::File::create("/dev/full").unwrap()).stderr(Stdio::null());
    assert_eq!(unread.status().await.unwrap().code(), Some(1));
    assert_eq!(team_of(&run(node, &with_file).await.out), "b", "the cursor has not passed what nobody has read");
    assert!(run(node, &with_file).await.lines().is_empty());

    fs::write(&file, STALE).unwrap();
    let missed = run(node, &with_file).await;
    missed.assert_fails(3, "events may have been missed");
    assert_eq!(missed.out.lines().map(team_of).collect::<Vec<_>>(), ["a", "b"]);
    assert!(run(node, &with_file).await.lines().is_empty());
    fs::write(&file, "my notes").unwrap();
    run(node, &with_file).await.assert_fails(2, "does not contain a cursor");
    run(node, "events llm --follow --after 7").await.assert_fails(2, "cursor");
}

/// `kubectl quorate`, with a `kubectl` for which each node is a ready pod in the namespace `llm`. If the file `cut` exists,
/// `kubectl exec` passes on only 300 bytes, and succeeds.
pub(crate) fn plugin(cluster: &Cluster) -> Command {
    let (dir, ready) = (cluster.dir().display(), json!({"conditions": [{"type": "Ready", "status": "True"}]}));
    let pod = |node: &Node| json!({"metadata": {"name": node.admin(), "namespace": "llm"}, "status": ready});
    let pods = json!({"items": cluster.nodes().iter().map(pod).collect::<Vec<_>>()});
    let (kubectl, program) = (cluster.dir().join("kubectl"), binary());
    let script = format!(
        r#"#!/bin/sh
[ "$1" = get ] && echo '{pods}' && exit
export QUORATE_SERVER=$2
until [ $1 = /ratelimiter ]; do shift; done
shift
[ -e '{dir}/cut' ] || exec '{0}' "$@"
'{0}' "$@" 2>/dev/null | head -c 300
"#,
        program.display()
    );
    if !kubectl.exists() {
        // A file that this process has open for writing could be inherited by another test's child, and then not be run.
        let source = cluster.dir().join("kubectl.sh");
        fs::write(&source, script).unwrap();
        assert!(std::process::Command::new("cp").args([&source, &kubectl]).status().unwrap().success());
        fs::set_permissions(&kubectl, fs::Permissions::from_mode(0o755)).unwrap();
    }
    let mut command = Command::new(target_folder().join("debug/kubectl-quorate"));
    command.env("PATH", format!("{dir}:{}", std::env::var("PATH").unwrap()));
    command
}

#[tokio::test(flavor = "multi_thread")]
async fn followers_print_each_event_once_while_every_node_is_killed_in_turn() {
    let cluster = with_teams(ClusterBuilder::new(3)).await;
    let servers: Vec<_> = cluster.addresses().iter().map(ToString::to_string).collect();
    let mut followers = [
        spawn(ratelimiter(servers.join(",")), "events llm --follow -o json"),
        spawn(plugin(&cluster), "events edge --follow -o json"),
    ];
    let mut outputs = followers.each_mut().map(|child| BufReader::new(child.stdout.take().unwrap()));
    let mut expect_event = async |node: &Node, team: &str| {
        spend(node, team, 800).await;
        for output in &mut outputs {
            assert_eq!(team_of(&next_line(output).await), team);
        }
    };
    expect_event(cluster.node(0), "first").await;
    let leader = cluster.leader().await;
    for turn in leader..leader + 3 {
        cluster.node(turn % 3).kill();
        expect_event(cluster.node((turn + 1) % 3), &format!("t{turn}")).await;
        cluster.node(turn % 3).start();
        cluster.wait_until_ready().await;
    }
    expect_event(cluster.node(0), "last").await;
}

#[tokio::test(flavor = "multi_thread")]
async fn plugin_prints_what_the_program_prints_and_notices_a_cut_stream() {
    let cluster = with_teams(ClusterBuilder::new(1)).await;
    let node = cluster.node(0);
    let kubectl = async |arguments: &str| ended(spawn(plugin(&cluster), arguments)).await;
    for team in ["a", "b", "-c"] {
        spend(node, team, 900).await;
    }
    let granted = kubectl("adjust edge teams team=a --name credit --grant -7 -o json").await;
    assert_eq!((&granted.json()["granted"], &granted.json()["repeated"]), (&json!(-7), &json!(false)));
    let again = format!("adjust edge teams team=a --name credit --grant -7 -o json --id {}", granted.advice("--id"));
    assert_eq!(kubectl(&again).await.json()["repeated"], true);
    for flags in ["-o csv", "-o json", "team=a", "--search=-c --name tokens --top 1", "--ended -o csv"] {
        let expected = run(node, &format!("accounts llm/teams {flags}")).await.lines();
        assert_eq!(kubectl(&format!("accounts edge teams {flags}")).await.lines(), expected, "{flags}");
    }
    let explained = run(node, "explain team=a --cost tokens=5 --cost cents=2").await.lines();
    assert_eq!(kubectl("explain edge team=a --cost tokens=5 --cost cents=2").await.lines(), explained);
    kubectl("accounts edge other/teams").await.assert_fails(1, "there is no policy \"other/teams\"");
    kubectl("adjust edge teams team=a --name credit --grant 20.50").await.assert_fails(2, "a smaller unit");
    assert_eq!(kubectl("events edge other").await.err.matches("Namespaces with accounts: llm\n").count(), 1);
    kubectl("accounts edge teams --ended-by today").await.assert_fails(2, "give a time with its offset");

    let file = cluster.dir().join("cursor");
    let with_file = format!("events edge --cursor-file {}", file.display());
    fs::write(&file, STALE).unwrap();
    let missed = kubectl(&with_file).await;
    missed.assert_fails(3, "events may have been missed");
    assert_eq!((missed.out.lines().count(), missed.out), (3, run(node, "events llm").await.out));
    assert!(kubectl(&with_file).await.lines().is_empty());
    assert_eq!(kubectl("adjust edge teams team=b --delete -o json").await.json(), json!({"deleted": true}));

    fs::write(cluster.dir().join("cut"), "").unwrap();
    let cut = kubectl("accounts edge teams -o csv").await;
    cut.assert_fails(1, "is incomplete");
    assert_eq!(&cut.out[300..], INCOMPLETE);
    let cut = kubectl("events edge -o json").await;
    assert_eq!((cut.code, cut.out.as_str()), (1, ""));
}

#[tokio::test(flavor = "multi_thread")]
async fn explain_shows_units_use_soft_limits_balances_and_unused_costs() {
    let cluster = with_teams(ClusterBuilder::new(1)).await;
    let node = cluster.node(0);
    spend(node, "a", 900).await;
    let admitted = run(node, "explain team=a --cost tokens=300,cents=9").await.lines();
    let expected = [
        "APPLIES COUNTS LIMIT USED LEFT OF UNIT NOTE",
        "llm/teams team=a credit 10 90 100 cents balance, never resets",
        "llm/teams team=a tokens 1200 0 1000 tokens soft, 200 over; balance, never resets",
    ];
    assert_eq!(admitted[2..5], expected, "{admitted:?}");
    let denied = run(node, "explain team=a --cost cents=100 --cost token=1").await.lines();
    assert!(denied[0].contains("after a grant") && denied[0].contains("has the unit \"token\""), "{denied:?}");
    assert_eq!(denied[3], "llm/teams team=a credit 1 99 100 cents exceeded, needs a grant; balance, never resets");
    run(node, "explain team=a --cost cents=1.5").await.assert_fails(2, "a whole number");
    run(node, "explain team=a --cost cents=1,cents=2").await.assert_fails(2, "cents is given twice");
}

#[tokio::test(flavor = "multi_thread")]
async fn dry_run_shows_that_accounts_begin_and_when_they_would_be_deleted() {
    let cluster = with_teams(ClusterBuilder::new(1)).await;
    let (node, file) = (cluster.node(0), cluster.dir().join("policy.json"));
    let apply = async |policy: &Value, flags: &str| {
        fs::write(&file, policy.to_string()).unwrap();
        run(node, &format!("apply -f {}{flags}", file.display())).await.lines()
    };
    let mut plain = teams();
    plain["spec"]["limits"] =
        json!([{"name": "monthly", "algorithm": "CalendarWindow", "limit": 1, "period": "Month"}]);
    plain["spec"]["accounts"] = Value::Null;
    let mut counted = plain.clone();
    counted["spec"]["accounts"] = json!({});
    apply(&counted, "").await;
    let removed = apply(&plain, " --dry-run").await;
    assert_eq!(removed[0], "changed llm/teams, whose accounts are deleted after 840h");
    assert!(removed[1].starts_with("- spec.accounts"), "{removed:?}");
    plain["metadata"]["name"] = json!("renamed");
    assert_eq!(apply(&plain, "").await[0], "deleted llm/teams, whose accounts are retired");
}

#[tokio::test(flavor = "multi_thread")]
async fn apply_says_which_accounts_an_edit_retires() {
    let cluster = with_teams(ClusterBuilder::new(1)).await;
    let (node, file) = (cluster.node(0), cluster.dir().join("policy.json"));
    let mut before = teams();
    before["spec"]["limits"][1] = json!({"name": "use", "algorithm": "CalendarWindow", "limit": 1, "period": "Year"});
    node.admin_client().put_policy(&before).await.unwrap();
    let apply = async |field: &str, value: Value, flags: &str| {
        let mut policy = before.clone();
        *policy["spec"].pointer_mut(field).unwrap() = value;
        fs::write(&file, policy.to_string()).unwrap();
        let applied = run(node, &format!("apply -f {}{flags}", file.display())).await;
        (applied.lines().remove(0), applied.err)
    };
    let retired = |field: &str, start: &str, old: &str| {
        let warning = format!("the accounts of {old} are retired; undo the edit within 35 days to continue them");
        let line = format!("changed llm/teams, whose accounts of {old} are retired");
        (line, format!("warning: llm/teams: spec.{field}: {start}{warning}\n"))
    };
    let unless = "unless this undoes an earlier edit";
    let replaced =
        |old: &str, new: &str| retired("limits", &format!("clients start from zero in {new} {unless}, and "), old);
    let locked = |field: &str, old: &str, new: &str| {
        let start = format!(
            "clients start from zero in {new} {unless}, a Balance without their grants can lock them out, and "
        );
        retired(field, &start, old)
    };
    for (field, value, expected) in [
        ("/limits/0/limit", json!(7), ("changed llm/teams".to_owned(), String::new())),
        ("/limits/0/unit", json!("usd"), locked("limits", "credit", "credit")),
        ("/limits/1/name", json!("yearly"), replaced("use", "yearly")),
        ("/limits/1/period", json!("Month"), replaced("use", "use")),
        ("/countBy", json!(["team", "org"]), locked("countBy", "credit and use", "credit and use")),
        ("/limits", json!([before["spec"]["limits"][0]]), retired("limits", "", "use")),
    ] {
        assert_eq!(apply(field, value, " --dry-run").await, expected, "{field}");
    }
    assert_eq!(apply("/limits/0/name", json!("wallet"), "").await, locked("limits", "credit", "wallet"));
}

#[tokio::test(flavor = "multi_thread")]
async fn wrong_policy_namespace_or_future_end_gets_a_hint() {
    let cluster = with_teams(ClusterBuilder::new(1)).await;
    let node = cluster.node(0);
    for command in ["accounts llm", "accounts llm -o csv", "accounts llm -o json", "adjust llm team=a --delete"] {
        run(node, command).await.assert_fails(1, ". Policies with accounts: llm/teams\n");
    }
    let warning = "warning: no policy in the namespace default has accounts, so it gets no events. Namespaces with accounts: llm\n";
    run(node, "events").await.assert_fails(0, warning);
    let early = run(node, "accounts llm/teams -o json --ended-by 2999-01-01T00:00:00Z").await;
    assert!(early.json()["periods"] == json!([]) && early.err.contains("still open are left out"), "{early:?}");
    for command in ["events llm", "accounts llm/teams --ended-by 2020-01-01T00:00:00Z"] {
        let ended = run(node, command).await;
        assert!(ended.code == 0 && !ended.err.contains("warning"), "{ended:?}");
    }

    for number in 10..31 {
        let mut policy = teams();
        policy["metadata"]["name"] = json!(format!("p{number}"));
        node.admin_client().put_policy(&policy).await.unwrap();
    }
    run(node, "accounts llm").await.assert_fails(1, "llm/p28, llm/p29 and 2 more\n");
}
