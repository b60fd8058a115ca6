//! Runs the commands of a section of the README against a cluster, and compares their output with the README's.

use std::net::{Ipv4Addr, SocketAddr};
use std::path::{Path, PathBuf};
use std::process::Command;
use std::time::Duration;

use chrono::{DateTime, Datelike as _, Months, NaiveDate, Utc};
use serde_json::Value;

use super::requests::{CurlRequest, overall_code};
use super::{ReadmeCommand, commands_with_output, split_words};
use crate::client::Client;
use crate::cluster::{ADMIN_PORT, DATA_PORT, TIMEOUT, poll_every};
use crate::grpc::OK;

/// The start and the end of the month in the CSV of `docs/billing.md`.
const SHOWN_MONTH: &str = "2026-12-01T00:00:00Z,2027-01-01T00:00:00Z";
/// How much of a month must be left for the commands that use its quota.
const MONTH_LEFT_MIN: Duration = Duration::from_mins(1);

/// The terminal of a reader, in a checkout in which `make run` runs.
pub struct Terminal<AddressOf> {
    /// What the README calls `./ratelimiter`.
    program: PathBuf,
    checkout: PathBuf,
    /// Maps the README's ports to the addresses of nodes.
    address_of: AddressOf,
    differences: Vec<Difference>,
}

/// A text that a page shows, and what this cluster prints in its place.
struct Difference {
    shown: String,
    expected: String,
}

impl<AddressOf: Fn(u16) -> SocketAddr> Terminal<AddressOf> {
    pub fn new(program: PathBuf, checkout: PathBuf, address_of: AddressOf) -> Self {
        Self { program, checkout, address_of, differences: vec![] }
    }

    /// From now on, commands must print `expected` where a page has `shown`.
    pub fn expect_instead(&mut self, shown: &str, expected: &str) {
        self.differences.push(Difference { shown: shown.to_owned(), expected: expected.to_owned() });
    }

    /// Expects the cluster's month in place of the page's, and returns its first day. If the month is about to end,
    /// this waits for the next one, because a new month would renew the quota between two commands.
    pub async fn expect_current_month(&mut self) -> NaiveDate {
        let mut client = Client::new((self.address_of)(DATA_PORT));
        let (interval, deadline) = (Duration::from_millis(100), MONTH_LEFT_MIN + TIMEOUT);
        let start = poll_every(interval, deadline, "the month does not end soon", async || {
            let status: Value = client.get("/v1/cluster").await.map_err(|error| error.to_string())?.json();
            let now: DateTime<Utc> = status["date"].as_str().ok_or_else(|| status.to_string())?.parse().unwrap();
            let ends_soon = (now + MONTH_LEFT_MIN).month() != now.month();
            if ends_soon { Err(now.to_string()) } else { Ok(now.date_naive().with_day(1).unwrap()) }
        })
        .await;
        self.expect_instead(SHOWN_MONTH, &format!("{start}T00:00:00Z,{}T00:00:00Z", start + Months::new(1)));
        start
    }

    /// Runs all commands below a heading, in order. Returns what each has called: a path, `grpc`, or a command of
    /// `./ratelimiter`.
    pub async fn run_section(&self, page: &Path, heading: &str) -> Vec<String> {
        let mut called = vec![];
        // The value of the shell variable `id`, which one command takes from its response and a later one sends.
        let mut id = String::new();
        for ReadmeCommand { command, output } in commands_with_output(page, heading) {
            let assignment = command.strip_prefix("id=$(").and_then(|rest| rest.split_once(" | "));
            let words = split_words(&match assignment {
                Some((request, _)) => request.to_owned(),
                None => command.replace(r#""X-Api-Id: $id""#, &format!("'X-Api-Id: {id}'")),
            });
            let expected =
                self.differences.iter().fold(output.join("\n"), |text, it| text.replace(&it.shown, &it.expected));
            match words[0].as_str() {
                "grpcurl" => {
                    assert_eq!(overall_code(&self.address_of, &words).await, OK, "{command}");
                    assert!(expected.contains(r#""overallCode": "OK""#), "{expected}");
                    called.push("grpc".to_owned());
                }
                "./ratelimiter" => {
                    assert_eq!(self.run_program(&words[1..]).trim_end(), expected, "{command}");
                    called.push(words[1].clone());
                }
                _ => {
                    let request = CurlRequest::parse(&words);
                    let printed = request.run(&self.address_of).await;
                    if assignment.is_some() {
                        let bucket: Value = serde_json::from_str(&printed).unwrap();
                        bucket["id"].as_str().expect("an id").clone_into(&mut id);
                    } else {
                        assert_eq!(normalize_times(&printed), normalize_times(&expected), "{command}");
                    }
                    called.push(request.route().to_owned());
                }
            }
        }
        called
    }

    /// Returns all that the program prints.
    fn run_program(&self, arguments: &[String]) -> String {
        let mut program = Command::new(&self.program);
        program.args(arguments).current_dir(&self.checkout).env_remove("DATA_DIR").env_remove("QUORATE_SERVER");
        let port = if arguments[0] == "apply" { ADMIN_PORT } else { DATA_PORT };
        let server = (self.address_of)(port);
        // At the README's own address, the program must find the node by its defaults.
        if server != SocketAddr::from((Ipv4Addr::LOCALHOST, port)) {
            program.env("QUORATE_SERVER", server.to_string());
        }
        let output = tokio::task::block_in_place(|| program.output()).unwrap();
        let printed = String::from_utf8([output.stderr, output.stdout].concat()).unwrap();
        assert!(output.status.success(), "{arguments:?}: {printed}");
        // The lines of CSV end with CRLF.
        printed.replace("\r\n", "\n")
    }
}

/// Replaces the times that may differ by one second.
fn normalize_times(text: &str) -> String {
    text.trim_end().replace(";t=59", ";t=60").replace(r#""resetSeconds":59"#, r#""resetSeconds":60"#)
}
