//! Measures `ratelimiter replay` next to a log analyzer, and how its time and memory grow with the log.

use std::fs::{self, File};
use std::io::{self, BufWriter, Write as _};
use std::path::Path;
use std::process::Command;
use std::time::Instant;

use quorate_harness::cluster::binary;
use rand::rngs::SmallRng;
use rand::{RngExt as _, SeedableRng as _};
use serde_json::Value;

use crate::Options;
use crate::report::{Figure, ratio};

const GROWTH: u32 = 10;
const LINES_PER_SECOND: u32 = 100;
const CLIENTS: f64 = 50_000.0;
const POLICIES: &str = r#"
apiVersion: quorate.dev/v1alpha1
kind: QuotaPolicy
metadata: {name: all}
spec: {limits: [{limit: 100, window: 1m}]}
---
apiVersion: quorate.dev/v1alpha1
kind: QuotaPolicy
metadata: {name: exports}
spec:
  match: [{key: path, template: "/users/{id}/export"}]
  limits: [{algorithm: TokenBucket, limit: 10, window: 1m}]
"#;

#[derive(Clone, Copy, Debug, PartialEq, clap::Args)]
#[command(next_help_heading = "Sizes of the part `replay`")]
pub struct ReplaySizes {
    /// Lines of the short log. The long one has ten times as many.
    #[arg(long, default_value_t = 1_000_000, value_parser = clap::value_parser!(u32).range(1..=5_000_000))]
    replay_lines: u32,
}

pub fn measure(options: Options, sizes: ReplaySizes) -> Result<Vec<Figure>, String> {
    let lines = sizes.replay_lines;
    let dir = write_files(lines).map_err(|error| format!("cannot write the logs: {error}"))?;
    let replay = |log: &str, lines: u32| {
        let arguments = ["replay", "-f", "policies.yaml", "--log", log, "-o", "json"];
        Run::of(&binary(), &arguments, dir.path())?.reporting("/requests", lines)
    };
    let analyze = || {
        let arguments = ["short.log", "--no-global-config", "--log-format=COMBINED", "--no-progress", "-o", "json"];
        Run::of(Path::new("goaccess"), &arguments, dir.path())?.reporting("/general/valid_requests", lines)
    };
    let round = |_| Ok([analyze()?, replay("short.log", lines)?, replay("long.log", GROWTH * lines)?]);
    let rounds = (0..options.runs).map(round).collect::<Result<Vec<_>, String>>()?;
    let bytes_per_line = rounds.iter().map(|[.., long]| long.peak_bytes / f64::from(GROWTH * lines));
    let mut figures = vec![
        Figure::new("lines", "lines", vec![lines.into()]),
        Figure::new("memory", "bytes a line", bytes_per_line.collect()),
    ];
    for (at, name) in ["GoAccess", "replay", "long replay"].into_iter().enumerate() {
        figures.push(Figure::new(name, "s", rounds.iter().map(|round| round[at].seconds).collect()));
    }
    figures.extend([ratio(&figures, "GoAccess", "replay"), ratio(&figures, "long replay", "replay")]);
    Ok(figures)
}

struct Run {
    seconds: f64,
    peak_bytes: f64,
    report: Value,
}

impl Run {
    fn of(program: &Path, arguments: &[&str], dir: &Path) -> Result<Self, String> {
        let mut command = Command::new("/usr/bin/time");
        command.arg("--format=\n%M").arg(program).args(arguments).current_dir(dir);
        let started = Instant::now();
        let output = command.output().map_err(|error| format!("cannot run GNU time: {error}"))?;
        let seconds = started.elapsed().as_secs_f64();
        let messages = String::from_utf8_lossy(&output.stderr);
        let peak_kib = messages.lines().last().and_then(|line| line.parse::<f64>().ok());
        match (peak_kib, serde_json::from_slice(&output.stdout)) {
            (Some(kib), Ok(report)) if output.status.success() => {
                Ok(Self { seconds, peak_bytes: kib * 1024.0, report })
            }
            _ => Err(format!("{} wrote no report: {messages}", program.display())),
        }
    }

    fn reporting(self, pointer: &str, lines: u32) -> Result<Self, String> {
        match self.report.pointer(pointer) {
            Some(requests) if *requests == lines => Ok(self),
            other => Err(format!("{pointer} of the report is {other:?}, but the log has {lines} lines")),
        }
    }
}

fn write_files(lines: u32) -> io::Result<tempfile::TempDir> {
    let dir = tempfile::tempdir()?;
    fs::write(dir.path().join("policies.yaml"), POLICIES)?;
    write_log(&dir.path().join("short.log"), lines)?;
    write_log(&dir.path().join("long.log"), GROWTH * lines)?;
    Ok(dir)
}

fn write_log(path: &Path, lines: u32) -> io::Result<()> {
    let mut random = SmallRng::seed_from_u64(1);
    let mut file = BufWriter::new(File::create(path)?);
    for line in 0..lines {
        // Zipf's law: a client's share is inverse to its rank.
        let client = CLIENTS.powf(random.random()) as u32;
        let second = line / LINES_PER_SECOND + random.random_range(0..3);
        let page = random.random_range(0..10_000_u32);
        let action = if page < 1000 { "export" } else { "profile" };
        write!(file, "10.0.{}.{} - - [{:02}/Jan/2027", client / 256, client % 256, 1 + second / 86_400)?;
        write!(file, ":{:02}:{:02}:{:02} +0000] ", second / 3600 % 24, second / 60 % 60, second % 60)?;
        write!(file, r#""GET /users/{page}/{action} HTTP/1.1" 200 {page} "https://example.com/" "#)?;
        writeln!(file, r#""Mozilla/5.0 (X11; Linux x86_64; rv:{0}.0) Gecko/20100101 Firefox/{0}.0""#, client % 200)?;
    }
    // Otherwise the kernel would write it during the measurement.
    file.into_inner()?.sync_all()
}
