//! Runs docs/guides/price-list.md: saves its files, runs its commands, and compares what they print with the guide.

use std::process::Command;
use std::time::{Duration, SystemTime};

use quorate_harness::cluster::{ADMIN_PORT, Cluster, ClusterBuilder, DATA_PORT, TIMEOUT, binary, eventually, pause};
use quorate_harness::files::{repository_path, repository_text};
use quorate_harness::readme::{ReadmeCommand, commands_with_output, run_curl, split_words};
use quorate_limits::{Calendar, Date, Period};
use serde_json::Value;

const GUIDE: &str = "docs/guides/price-list.md";
/// The date of the guide's answers.
const SHOWN_DATE: &str = "2027-03-10T12:00:00Z";
const SHOWN_EXPIRY: &str = "2027-03-24T12:00:00Z";
/// The end of the day on which the guide's trial expires. In this test it expires today.
const END_OF_THE_TRIALS_DAY: &str = "2027-03-25T00:00:00Z";
const AFTER_THE_TRIAL: &str = "### After the trial";
/// No period may end within this many seconds of the start. The commands need a few.
const MARGIN_SECONDS: u64 = 120;

#[tokio::test(flavor = "multi_thread")]
async fn commands_of_the_guide_print_what_it_shows() {
    let cluster = ClusterBuilder::new(3).set("DEFAULT_LIMIT", "10/60s").start().await;
    for node in cluster.nodes() {
        eventually(TIMEOUT, "the node knows the date", async || {
            let known = node.client().metric("quorate_date_known").await?;
            if known == 1 { Ok(()) } else { Err(known.to_string()) }
        })
        .await;
    }
    let today = wait_out_the_end_of_a_period().await;
    let commands = commands_with_output(&repository_path(GUIDE), "# Build a price list");
    assert_eq!(commands.len(), repository_text(GUIDE).matches("\n$ ").count());
    // The same command also runs during the trial, with other output.
    let after_the_trial = commands_with_output(&repository_path(GUIDE), AFTER_THE_TRIAL).remove(0);

    save_files(&cluster, Date::from_seconds(today.seconds() + 14 * 86_400));
    for shown in &commands {
        if *shown == after_the_trial {
            save_files(&cluster, Date::from_seconds(now().seconds() + 2));
            run(&cluster, "./ratelimiter apply --prune=false -f trial.yaml").await;
        }
        expect_output(&cluster, shown, today).await;
    }

    let mut client = cluster.node(0).client();
    let trial: Value = client.get("/v1/overrides/shop/initech-trial").await.unwrap().expect_status(200).json();
    assert_eq!(trial["status"]["state"], "Expired");
    client.get("/v1/overrides/shop/globex").await.unwrap().expect_status(404);
}

fn now() -> Date {
    Date::from_seconds(SystemTime::UNIX_EPOCH.elapsed().unwrap().as_secs())
}

/// The ends of the periods that the guide's answers show: the day, the month, and the month of globex.
fn period_ends(date: Date) -> [Date; 3] {
    [(Period::Day, 1), (Period::Month, 1), (Period::Month, 15)].map(|(period, starts_on)| {
        Date::from_seconds(Calendar { period, time_zone: "UTC".into(), starts_on }.bounds(date).end)
    })
}

/// Returns the date. All periods that the guide charges end at midnight UTC, and the cluster's date may differ from this
/// host's by a second.
async fn wait_out_the_end_of_a_period() -> Date {
    let day = |seconds| period_ends(Date::from_seconds(seconds))[0];
    while day(now().seconds() - 5) != day(now().seconds() + MARGIN_SECONDS) {
        pause(Duration::from_secs(1)).await;
    }
    now()
}

/// Saves the code block after each "Save this as `NAME`" in the cluster's folder.
fn save_files(cluster: &Cluster, trial_ends: Date) {
    let page = repository_text(GUIDE).replace(SHOWN_EXPIRY, &trial_ends.to_string());
    let files: Vec<_> = page.split("Save this as `").skip(1).collect();
    assert_eq!(files.len(), page.matches("```yaml").count() + page.matches("```json").count());
    for file in files {
        let (name, rest) = file.split_once('`').unwrap();
        let (_language, text) = rest.split("```").nth(1).unwrap().split_once('\n').unwrap();
        std::fs::write(cluster.dir().join(name), text).unwrap();
    }
}

async fn expect_output(cluster: &Cluster, ReadmeCommand { command, output }: &ReadmeCommand, today: Date) {
    let shown = without_varying_numbers(&with_dates_of(today, &output.join("\n")));
    let printed = async || without_varying_numbers(run(cluster, command).await.trim_end());
    if command.contains(" explain ") {
        // It charges nothing, so it can wait for what a reader's pace brings: a full bucket, or the end of the trial.
        eventually(TIMEOUT, &format!("{command} prints\n{shown}\n"), async || {
            let printed = printed().await;
            if printed == shown { Ok(()) } else { Err(format!("\n{printed}")) }
        })
        .await;
    } else {
        assert_eq!(printed().await, shown, "{command}");
    }
}

/// Runs a command in the cluster's folder, and returns all that it prints.
async fn run(cluster: &Cluster, command: &str) -> String {
    let mut words = split_words(command);
    if words[0] == "curl" {
        if let Some(at) = words.iter().position(|word| word == "--data-binary") {
            let body = std::fs::read_to_string(cluster.dir().join(words[at + 1].strip_prefix('@').unwrap())).unwrap();
            words.splice(at..=at + 1, ["-d".to_owned(), body]);
        }
        return run_curl(&words, |port| match port.checked_sub(ADMIN_PORT) {
            Some(node) => cluster.node(node.into()).admin(),
            None => cluster.node((port - DATA_PORT).into()).data(),
        })
        .await;
    }
    assert_eq!(words[0], "./ratelimiter");
    let server = if words[1] == "apply" { cluster.node(0).admin() } else { cluster.node(0).data() };
    let mut program = Command::new(binary());
    program.args(&words[1..]).env("QUORATE_SERVER", server.to_string()).current_dir(cluster.dir());
    let output = tokio::task::block_in_place(|| program.output()).unwrap();
    let printed = String::from_utf8([output.stderr, output.stdout].concat()).unwrap();
    assert!(output.status.success(), "{command}: {printed}");
    printed
}

/// Replaces the ends of the periods of [`SHOWN_DATE`] with those of `today`.
fn with_dates_of(today: Date, shown: &str) -> String {
    let shown_date = Date::parse(SHOWN_DATE).unwrap();
    let ends = period_ends(shown_date).into_iter().zip(period_ends(today));
    let shown = shown.replace(END_OF_THE_TRIALS_DAY, &period_ends(shown_date)[0].to_string());
    // The mark keeps a date that was put in from being replaced again.
    let marked = |real: Date| real.to_string().replace('T', "\0");
    ends.fold(shown, |text, (shown, real)| text.replace(&shown.to_string(), &marked(real))).replace('\0', "T")
}

/// Removes the seconds until a reset, which depend on the time, and revisions, which count this test's own write too.
fn without_varying_numbers(text: &str) -> String {
    [r#""resetSeconds":"#, r#"{"revision":"#].into_iter().fold(text.to_owned(), |text, label| {
        let pieces = text.split(label).map(|piece| piece.trim_start_matches(|c: char| c.is_ascii_digit()));
        pieces.collect::<Vec<_>>().join(label)
    })
}
