//! `ratelimiter replay` and `ratelimiter test` decide random requests by random policies as the reference model does.

mod case;
mod coverage;
mod report;

use std::fs::{self, File};
use std::io::{BufWriter, Write as _};
use std::net::Ipv4Addr;
use std::ops::Range;
use std::path::Path;
use std::process::Command;

use quorate_api::http::policy_ref;
use quorate_harness::cluster::{binary, is_nightly};
use quorate_limits::{Descriptor, Enforcement, Request};
use quorate_model::Generator;
use serde_json::{Map, Value, json};

use self::case::{Case, Decided, MILLISECOND, POLICIES, SECOND, Step, entries};
use self::coverage::Coverage;

fn seeds() -> Range<u64> {
    0..if is_nightly() { 500 } else { 48 }
}

/// The standard output of a command that must succeed.
fn run(case: &Case, directory: &Path, args: &[&str]) -> String {
    fs::write(directory.join(POLICIES), case.documents()).unwrap();
    let output = Command::new(binary()).args(args).current_dir(directory).output().unwrap();
    let printed = String::from_utf8(output.stdout).unwrap();
    assert!(output.status.success(), "{case}\n{printed}{}", String::from_utf8_lossy(&output.stderr));
    printed
}

/// Writes two logs that are not sorted. Requests of the same instant stay together and in order.
fn write_logs(directory: &Path, requests: &[Decided<'_>]) {
    let mut logs = ["a.log", "b.log"].map(|name| BufWriter::new(File::create(directory.join(name)).unwrap()));
    for (number, instant) in requests.chunk_by(|one, other| one.date == other.date).rev().enumerate() {
        for Decided { date, request, .. } in instant {
            let fraction = date.0 % SECOND / MILLISECOND;
            let keys = entries(request);
            writeln!(logs[number % 2], r#"{{"at": {}.{fraction:03}, "keys": {keys}}}"#, date.seconds()).unwrap();
        }
    }
}

/// Returns the report, and the decisions that it sums up.
fn assert_same_report(case: &Case) -> (Value, Vec<Decided<'_>>) {
    let decided = case.decide(Enforcement::Enforce);
    let directory = tempfile::tempdir().unwrap();
    write_logs(directory.path(), &decided);
    let fields = ["client_id", "plan", "region", "path"].map(|key| format!("--field={key}=/keys/{key}"));
    let mut args = vec!["replay", "-f", POLICIES, "--log", "a.log", "b.log", "-o", "json", "--field=time=/at"];
    args.extend(fields.iter().map(String::as_str));
    let report: Value = serde_json::from_str(&run(case, directory.path(), &args)).unwrap();
    assert_eq!(report, report::expected(case, &decided), "{case}");
    (report, decided)
}

#[test]
fn replay_of_random_logs_reports_the_decisions_of_the_model() {
    let mut coverage = Coverage::default();
    for seed in seeds() {
        let case = Case::of_single_hits(seed);
        let (_, decided) = assert_same_report(&case);
        coverage.add(&case, &decided);
    }
    coverage.assert_complete_without(&["a unit"]);
}

/// A step of a test file that expects these decisions.
fn step_spec(case: &Case, step: &Step, decided: &[Decided<'_>]) -> Value {
    let Step { after_ns, request, times } = step;
    let costs: Map<_, _> =
        request.descriptors[0].costs.iter().map(|(unit, cost)| (unit.to_string(), json!(cost))).collect();
    let admitted = decided.iter().filter(|it| it.verdict.admitted).count();
    let last = &decided.last().unwrap().verdict;
    let mut spec = json!({"request": entries(request), "times": times, "hits": request.hits, "costs": costs,
        "expect": {"admitted": admitted, "unmatched": last.policies.is_empty()}});
    if *after_ns > 0 {
        spec["after"] = json!(format!("{}ms", after_ns / MILLISECOND));
    }
    let exceeded = last.policies.iter().filter(|it| it.is_exceeded()).map(|it| case.policy(&it.policy));
    if let [only] = exceeded.filter(|it| it.enforcement == Enforcement::Enforce).collect::<Vec<_>>()[..] {
        spec["expect"]["deniedBy"] = json!(policy_ref(&only.name));
    }
    spec
}

#[test]
fn test_files_that_expect_the_decisions_of_the_model_pass() {
    let mut coverage = Coverage::default();
    for seed in seeds() {
        let case = Case::of_any_amounts(seed);
        let decided = case.decide(Enforcement::Shadow);
        let mut left = &decided[..];
        let steps: Vec<_> =
            case.steps.iter().map(|it| step_spec(&case, it, left.split_off(..it.times).unwrap())).collect();
        let test = json!({"name": "random", "start": case.start.to_string(), "steps": steps});
        let directory = tempfile::tempdir().unwrap();
        fs::write(directory.path().join("test.yaml"), json!({"policies": [POLICIES], "tests": [test]}).to_string())
            .unwrap();
        assert_eq!(run(&case, directory.path(), &["test", "test.yaml"]), "1 test passed\n");
        coverage.add(&case, &decided);
    }
    coverage.assert_complete_without(&[]);
}

/// Random cases have too few clients for their percentiles to differ.
#[test]
fn percentiles_of_over_a_thousand_clients_equal_a_count_of_every_span() {
    let mut case = Case::of_limits(&json!([
        {"name": "short", "limit": 5, "window": "10s"},
        {"name": "long", "algorithm": "TokenBucket", "limit": 20, "window": "5m"},
    ]));
    let mut generator = Generator::new(0, "default", 1);
    for number in 0..1500 {
        let client = if generator.happens(25) { generator.below(20) } else { number };
        case.steps.push(Step {
            after_ns: generator.one_of(&[0, 0, SECOND]),
            request: Request::of("default", Descriptor::of([("client_id", format!("client-{client}").as_str())])),
            times: if client < 20 { 1 + usize::try_from(generator.below(client + 1)).unwrap() } else { 1 },
        });
    }
    let (report, _) = assert_same_report(&case);
    for limit in report["limits"].as_array().unwrap() {
        let peaks = ["p99", "p999", "max"].map(|name| limit["peak"][name].as_u64().unwrap());
        assert!(1 < peaks[0] && peaks[0] < peaks[1] && peaks[1] < peaks[2], "{limit}");
    }
}

#[test]
#[ignore = "takes minutes; `.ci/run all` runs it"]
fn nightly_more_clients_than_a_node_counts_by_default_are_all_counted() {
    const CLIENTS: u32 = 4_100_000;
    const REPEATED: u32 = CLIENTS / 500;
    let case = Case::of_limits(&json!([{"limit": 1, "window": "1h"}]));
    let directory = tempfile::tempdir().unwrap();
    let mut log = BufWriter::new(File::create(directory.path().join("a.log")).unwrap());
    for client in (0..CLIENTS).chain((0..CLIENTS).step_by(500)) {
        let address = Ipv4Addr::from(0x0a00_0000 + client);
        writeln!(log, r#"{address} - - [01/Jan/2027:00:00:00 +0000] "GET / HTTP/1.1" 200 5"#).unwrap();
    }
    log.flush().unwrap();
    let printed = run(&case, directory.path(), &["replay", "-f", POLICIES, "--log", "a.log", "-o", "json"]);
    let limit = json!({"policy": "default/p", "name": "default", "denied": REPEATED, "clients": CLIENTS,
        "clientsDenied": REPEATED, "peak": {"p99": 1, "p999": 2, "max": 2}});
    let expected = json!({"requests": CLIENTS + REPEATED, "admitted": CLIENTS, "denied": REPEATED, "unmatched": 0,
        "unreadable": 0, "limits": [limit]});
    assert_eq!(serde_json::from_str::<Value>(&printed).unwrap(), expected);
}
