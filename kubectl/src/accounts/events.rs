//! `kubectl quorate events`. The cursor stays here, and a pod is asked for one page at a time: so another pod can
//! continue, and no process stays behind in a pod after Ctrl+C.

#![allow(clippy::doc_markdown, reason = "these docs are the texts of --help")]

use std::process::ExitCode;
use std::time::Duration;
use std::{io, thread};

use quorate_command_line::{Cursor, EventsFlags, PageEnd};

use super::remote::{Pod, print};
use crate::failure::{Failure, failure};
use crate::kubectl::{Kubectl, printable};

const RETRY_PAUSE: Duration = Duration::from_secs(1);

#[derive(clap::Args, Clone, Debug)]
pub struct EventsArgs {
    /// The name of the RateLimitCluster
    cluster: String,
    /// The namespace of the policies [default: that of the cluster]
    policy_namespace: Option<String>,
    #[command(flatten)]
    flags: EventsFlags,
}

pub fn events(kubectl: &Kubectl, args: &EventsArgs) -> Result<ExitCode, Failure> {
    let mut cursor = Cursor::open(&args.flags)?;
    let mut pod = Pod::find(kubectl, &args.cluster, None)?;
    let namespace = args.policy_namespace.clone().unwrap_or_else(|| pod.namespace.clone());
    loop {
        let arguments = [cursor.to_arguments(), vec!["--".to_owned(), namespace.clone()]].concat();
        let mut page = Vec::new();
        let mark = match pod.run(kubectl, "events", &arguments, &mut page)? {
            Ok(mark) => mark,
            Err(failed) if cursor.is_following() && !failed.is_invalid => {
                eprintln!("cannot read events from {}; trying again…", pod.name);
                thread::sleep(RETRY_PAUSE);
                pod = Pod::find(kubectl, &args.cluster, Some(&pod.name)).unwrap_or(pod);
                continue;
            }
            Err(failed) if failed.is_explained || failed.is_invalid => return Ok(failed.exit_code()),
            Err(_) => return Err(failure!("cannot read events from {}; try again", pod.name)),
        };
        print(&mut io::stdout(), &page)?;
        let advise = |advice: &str| eprintln!("{}", printable(advice));
        if let Some(code) = cursor.advance(PageEnd::of_mark(&mark), page.is_empty(), advise)? {
            return Ok(code.into());
        }
    }
}
