//! `ratelimiter replay` gives the same report however a log is written, and says what it cannot read.

use std::fs::{self, File};
use std::io::Write as _;
use std::process::Command;

use flate2::Compression;
use flate2::write::GzEncoder;
use quorate_harness::client::{limit, policy};
use quorate_harness::cluster::binary;
use serde_json::{Value, json};

const REQUESTS: usize = 120;
const KEYS: [&str; 4] = ["client_id", "method", "path", "user_agent"];

/// One request a second. Three clients take turns, and each has several spellings.
struct Visit {
    second: usize,
    address: &'static str,
    target: String,
}

impl Visit {
    fn clock(&self) -> String {
        format!("{:02}:{:02}", self.second / 60, self.second % 60)
    }

    fn rfc_3339(&self) -> String {
        format!("2027-01-01T00:{}.000Z", self.clock())
    }

    fn peer(&self) -> String {
        std::net::SocketAddr::new(self.address.parse().unwrap(), 1024 + u16::try_from(self.second).unwrap()).to_string()
    }

    fn combined(&self) -> String {
        let Self { address, target, .. } = self;
        format!(
            r#"{address} - - [01/Jan/2027:00:{} +0000] "GET {target} HTTP/1.1" 200 5 "-" "\x22\xC3\xA9\x22""#,
            self.clock()
        )
    }

    fn apache(&self) -> String {
        format!("example.com:443 {} 1234 \"x\"", self.combined().replace(r"\x22", "\\\""))
    }

    fn caddy(&self) -> String {
        let headers = json!({"User-Agent": ["\"é\""]});
        let request = json!({"remote_ip": "10.0.0.1", "client_ip": self.address, "method": "GET", "uri": self.target,
            "host": "example.com", "headers": headers});
        json!({"ts": 1_798_761_600 + self.second, "logger": "http.log.access.log0", "request": request, "user_id": "ann"}).to_string()
    }

    fn traefik(&self) -> String {
        let line = json!({"StartUTC": self.rfc_3339(), "ClientHost": self.address, "RequestMethod": "GET", "ClientUsername": "ann",
            "RequestPath": self.target, "RequestHost": "Example.com.", "request_User-Agent": "\"é\""});
        format!("traefik-1  | {line}")
    }

    fn envoy(&self) -> String {
        let line = json!({"start_time": self.rfc_3339(), "downstream_remote_address": self.peer(), "method": "GET",
            "x-envoy-origin-path": self.target, ":authority": "example.com:443", "user-agent": "\"é\""});
        format!("2030-01-01T00:00:00.5Z stdout F {line}")
    }

    fn other_json(&self) -> String {
        json!({"at": self.rfc_3339(), "peer": self.peer(), "http": ["GET", self.target, "\"é\""]}).to_string()
    }
}

fn lines(format: impl Fn(&Visit) -> String) -> Vec<String> {
    let addresses = ["192.0.2.1", "2001:db8::1", "192.0.2.2", "::ffff:192.0.2.1", "2001:DB8:0::1", "192.0.2.2"];
    let visit = |second: usize| {
        let origin = ["", "http://example.com"][second % 2];
        Visit { second, address: addresses[second % 6], target: format!("{origin}/{}?n={second}", second % 3) }
    };
    (0..REQUESTS).map(|second| format(&visit(second)) + "\n").collect()
}

fn gzip(lines: &[String]) -> Vec<u8> {
    let mut encoder = GzEncoder::new(Vec::new(), Compression::default());
    encoder.write_all(lines.concat().as_bytes()).unwrap();
    encoder.finish().unwrap()
}

#[derive(Debug)]
struct Replay {
    code: Option<i32>,
    out: String,
    err: String,
}

impl Replay {
    /// With a limit of 5 a minute. The files are `0.log`, `1.log` and so on, and the first is also standard input.
    fn of(count_by: &[&str], files: &[&[u8]], arguments: &str) -> Self {
        let dir = tempfile::tempdir().unwrap();
        let mut visits = policy("visits", "", &json!([]));
        visits["spec"] = json!({"countBy": count_by, "limits": [limit("FixedWindow", 5, "1m")]});
        fs::write(dir.path().join("policy.json"), visits.to_string()).unwrap();
        for (number, bytes) in files.iter().enumerate() {
            fs::write(dir.path().join(format!("{number}.log")), bytes).unwrap();
        }
        let mut command = Command::new(binary());
        command.args(["replay", "-f", "policy.json"]).args(arguments.split(' ')).current_dir(dir.path());
        let output = command.stdin(File::open(dir.path().join("0.log")).unwrap()).output().unwrap();
        let [out, err] = [output.stdout, output.stderr].map(|bytes| String::from_utf8(bytes).unwrap());
        Self { code: output.status.code(), out, err }
    }

    fn json(&self) -> Value {
        assert_eq!(self.code, Some(0), "{self:?}");
        serde_json::from_str(&self.out).unwrap()
    }
}

/// The text also shows the clients' values, and the times.
fn text(files: &[&[u8]], arguments: &str) -> String {
    let replay = Replay::of(&KEYS, files, arguments);
    assert_eq!((replay.code, replay.err.as_str()), (Some(0), ""));
    replay.out
}

fn text_of(lines: &[String]) -> String {
    text(&[lines.concat().as_bytes()], "--log 0.log")
}

#[test]
fn every_format_gives_the_same_report() {
    let expected = text_of(&lines(Visit::combined));
    assert!(expected.contains("2001:db8::1") && expected.contains('é'), "{expected}");
    let formats = [Visit::combined, Visit::apache, Visit::caddy, Visit::traefik, Visit::envoy];
    for format in formats {
        assert_eq!(text_of(&lines(format)), expected);
    }
    assert_eq!(text_of(&lines(|visit| formats[visit.second % 5](visit))), expected);
    let fields = "time=/at client_id=/peer method=/http/0 path=/http/1 user_agent=/http/2".replace(' ', " --field ");
    assert_eq!(
        text(&[lines(Visit::other_json).concat().as_bytes()], &format!("--log 0.log --field {fields}")),
        expected
    );
}

#[test]
fn host_and_user_have_one_counter_in_all_formats() {
    let named = lines(|visit| visit.combined().replace("- -", "- ann"));
    for (key, third) in [("host", lines(Visit::envoy)), ("user", named)] {
        let log = [lines(Visit::caddy), lines(Visit::traefik), third].concat().concat();
        let arguments = format!("--log 0.log -o json --field client_id={key}");
        let report = Replay::of(&["client_id"], &[log.as_bytes()], &arguments).json();
        assert_eq!([&report["requests"], &report["admitted"], &report["limits"][0]["clients"]], [360, 10, 1], "{key}");
    }
}

#[test]
fn order_rotation_encoding_and_time_zones_do_not_change_the_report() {
    let plain = lines(Visit::combined);
    let expected = text_of(&plain);
    let shuffled: Vec<_> = (0..REQUESTS).map(|at| plain[(at * 47 + 5) % REQUESTS].clone()).collect();
    assert_eq!(text_of(&shuffled), expected);

    let members = [gzip(&plain[..20]), gzip(&plain[20..50])].concat();
    let rotated = [gzip(&plain[50..90]), plain[90..].concat().into(), Vec::new(), members];
    assert_eq!(text(&rotated.each_ref().map(Vec::as_slice), "--log 1.log 2.log - --log 3.log"), expected);

    assert_eq!(text_of(&["\u{feff}".to_owned(), plain.concat().replace('\n', "\r\n\r\n")]), expected);
    let zoned = lines(|visit| {
        let [hour, zone] = [["31/Dec/2026:16", "-0800"], ["01/Jan/2027:09", "+0900"]][visit.second % 2];
        visit.combined().replace("01/Jan/2027:00", hour).replace("+0000", zone)
    });
    assert_eq!(text_of(&zoned), expected);
}

#[test]
fn cut_last_line_is_counted_and_named() {
    for whole in [lines(Visit::combined), lines(Visit::envoy)] {
        let log = whole.concat() + &whole[0][..whole[0].len() - 5];
        let replay = Replay::of(&KEYS, &[log.as_bytes()], "--log 0.log -o json");
        let report = replay.json();
        assert_eq!(["requests", "admitted", "denied", "unreadable"].map(|name| &report[name]), [120, 30, 90, 1]);
        assert!(replay.err.contains("0.log:121: the line is cut off"), "{replay:?}");
    }
}

#[test]
fn file_that_is_named_twice_gets_a_warning() {
    let replay = Replay::of(&KEYS, &[lines(Visit::combined).concat().as_bytes()], "--log 0.log ./0.log");
    assert!(replay.err.contains("--log names ./0.log again"), "{replay:?}");
}

#[test]
fn escape_codes_stay_text() {
    for code in ["\u{1b}[2J", r"\x1B]0;title\x07", r"\xC2\x9B2J", r"\x9B2J", r"\r\b"] {
        let log = lines(|visit| visit.combined().replace(r"\x22", code).replace('?', &format!("{code}?")));
        let report = text_of(&log);
        assert!(
            report.contains("192.0.2.2") && !report.contains(|it: char| it.is_control() && it != '\n'),
            "{report:?}"
        );
    }
}

#[test]
fn long_and_binary_values_have_counters_of_their_own() {
    let padding = "x".repeat(1000);
    let agents =
        [format!("{padding}a{padding}"), format!("{padding}b{padding}"), r"\xFE".to_owned(), r"\xFF".to_owned()];
    let log = lines(|visit| visit.combined().replace(r"\xC3\xA9", &agents[visit.second % 4])).concat();
    let report = Replay::of(&["user_agent"], &[log.as_bytes()], "--log 0.log -o json").json();
    assert_eq!([&report["admitted"], &report["limits"][0]["clients"]], [40, 4]);
}

#[test]
fn log_that_cannot_be_replayed_is_refused_with_file_and_line() {
    let [good, other] = [lines(Visit::combined).concat(), lines(Visit::other_json).concat()];
    let files = [good.as_bytes(), b"\ntime,ip\n1,\x1b[2J\n", other.as_bytes(), b"\n"];
    for (arguments, message) in [
        ("--log 1.log", "1.log:2: the line is in no known format"),
        ("--log 0.log 2.log", "2.log:1: the line has no valid time"),
        ("--log 3.log", "3.log: the log has no requests"),
        ("--log 4.log", "cannot read 4.log"),
        ("--log .", "it is a directory"),
        ("--log 0.log --requests-max 119", "0.log:120: the logs have more than 119 requests"),
        ("--log 0.log --field client_id=usr", "logs have no key usr"),
    ] {
        let replay = Replay::of(&KEYS, &files, arguments);
        assert!(replay.code == Some(2) && replay.out.is_empty() && replay.err.contains(message), "{replay:?}");
    }
}
