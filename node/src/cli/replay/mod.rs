//! `ratelimiter replay`: charges the requests of an access log to policies, and reports whom they would have denied.
//!
//! `traffic` turns the log into requests, `tally` counts the evaluator's decisions, `report` sums them up, and `text` renders that.

#![allow(clippy::doc_markdown, reason = "these docs are the texts of --help")]

use std::collections::BTreeSet;
use std::path::PathBuf;

use quorate_access_log::{Field, Normalizers, Options, Progress, REQUESTS_MAX};
use quorate_api::PolicyFiles;
use quorate_command_line::LineFormat;
use quorate_limits::Enforcement;
use quorate_node_server::{normalized_address, normalized_host};

use self::report::Report;
use self::tally::Tally;
use self::traffic::{Traffic, keys_of};
use super::evaluator::{BATCH_MAX, Evaluator, EvaluatorError};
use super::output::print_body;
use super::validate::{read_to_evaluate, warn};
use super::{Failure, first_items, texts};

mod peaks;
mod report;
mod tally;
mod text;
mod timeline;
mod traffic;
mod warnings;

/// The number of requests between two updates of the progress bar.
const PROGRESS_STEP: usize = 16_384;

#[derive(clap::Args, Clone, Debug)]
pub struct ReplayArgs {
    /// Files or directories of policies and overrides. Can be repeated
    #[arg(short = 'f', long = "file", value_name = "PATH", required = true, num_args = 1..)]
    pub paths: Vec<PathBuf>,
    /// Read subdirectories too
    #[arg(short = 'R', long)]
    pub recursive: bool,
    /// Access logs in any order, plain or gzipped; - is the standard input. Can be repeated
    #[arg(long = "log", value_name = "FILE", required = true, num_args = 1..)]
    pub logs: Vec<PathBuf>,
    /// The domain of the requests. Required if the policies have several
    #[arg(long, value_name = "DOMAIN")]
    pub domain: Option<String>,
    /// Take a key from another key or a JSON pointer, as in client_id=user or tenant=/tenant/id. Can be repeated
    #[arg(long = "field", value_name = "KEY=FIELD")]
    pub fields: Vec<Field>,
    /// Refuse logs with more requests, because all are sorted in memory
    #[arg(long, value_name = "NUMBER", default_value_t = REQUESTS_MAX)]
    pub requests_max: u32,
    /// json has the numbers, but no names of clients
    #[arg(short, long, value_name = "FORMAT", default_value = "text")]
    pub output: LineFormat,
}

pub(super) fn run(args: &ReplayArgs) -> Result<(), Failure> {
    if args.paths.iter().chain(&args.logs).filter(|path| path.as_os_str() == "-").count() > 1 {
        return Err(Failure::invalid("- is given twice, but the standard input can be read only once; name a file"));
    }
    let mut files = read_to_evaluate(&args.paths, args.recursive).map_err(Failure::Invalid)?;
    let domain = choose_domain(&files, args.domain.as_deref())?;
    files.policies.retain(|policy| policy.domain == domain);
    for policy in files.policies.iter_mut().filter(|policy| policy.enforcement == Enforcement::Shadow) {
        policy.enforcement = Enforcement::Enforce;
    }
    let options = Options {
        keys: keys_of(&files),
        fields: args.fields.clone(),
        requests_max: args.requests_max,
        normalizers: Normalizers { address: normalized_address, host: normalized_host },
    };
    let log = quorate_access_log::read(&args.logs, &options).map_err(Failure::invalid)?;
    warn(&texts(log.warnings()));
    let traffic = Traffic { log, domain, keys: options.keys };
    let tally = replay(&files, &traffic)?;
    warn(&warnings::of(&tally));
    let report = Report::of(&tally);
    match args.output {
        LineFormat::Text => print!("{}", text::render(&report, &tally)),
        LineFormat::Json => print_body(&serde_json::to_vec(&report).map_err(Failure::of)?),
    }
    Ok(())
}

fn choose_domain(files: &PolicyFiles, given: Option<&str>) -> Result<String, Failure> {
    let domains: BTreeSet<_> = files.policies.iter().map(|policy| policy.domain.clone()).collect();
    let domains = Vec::from_iter(domains);
    let problem = match (given, &domains[..]) {
        (None, [only]) => return Ok(only.clone()),
        (Some(given), _) if domains.iter().any(|domain| domain == given) => return Ok(given.to_owned()),
        (Some(given), _) => format!("no policy has the domain {given:?}"),
        (None, _) => "the policies have several domains".to_owned(),
    };
    Err(Failure::invalid(format!("{problem}; give --domain with one of: {}", first_items(&domains).join(", "))))
}

fn replay<'a>(files: &PolicyFiles, traffic: &'a Traffic) -> Result<Tally<'a>, EvaluatorError> {
    let mut evaluator = Evaluator::new(files, traffic.first_date())?;
    let mut tally = Tally::new(&evaluator.rules(), traffic);
    let total = traffic.len();
    let progress = Progress::new("Replaying", total as u64);
    let mut batch = Vec::with_capacity(BATCH_MAX);
    let mut done = 0;
    let mut shown = 0;
    while done < total {
        // A log entry has one time, and costs more than a decision. So requests of the same instant share one.
        let date = traffic.date(done);
        let simultaneous = (done..total).take(BATCH_MAX).take_while(|index| traffic.date(*index) == date);
        batch.clear();
        batch.extend(simultaneous.map(|index| traffic.request(index)));
        evaluator.advance_to(date)?;
        evaluator.decide(&batch, |offset, charges, decision| tally.add(done + offset, charges, decision))?;
        tally.most_counters = tally.most_counters.max(evaluator.counters());
        done += batch.len();
        if done - shown >= PROGRESS_STEP {
            progress.advance((done - shown) as u64);
            shown = done;
        }
    }
    Ok(tally)
}
