//! Executes commands against a state machine, without sockets or a cluster: for the fuzzer and for unit tests.

use std::sync::{Arc, LazyLock};

use quorate_limits::feature_level::LATEST;
use quorate_limits::{
    Batch, ClusterTime, Command, KEY_OPERATIONS_MAX, KeyReply, Part, PartOutcome, Run, SessionId, Settings,
    StateMachine,
};
use quorate_node_replica::admission::UnavailableReason;
use redis_protocol::resp2::decode::decode;
use redis_protocol::resp2::types::OwnedFrame;

use super::command_metrics;
use super::execute::{Executor, Next};
use super::login::Login;
use super::request::{CommandBounds, CommandParser, ProtocolError};
use super::unsupported::RefusalLog;
use crate::access::Access;
use crate::metrics::{Metrics, RespMetrics};

const SESSION: SessionId = SessionId(1);
/// At cluster time 1, the date is 1,800,000,000 s after 1970.
const DATE_OFFSET_NS: i64 = 1_800_000_000_000_000_000 - 1;
/// Replies are taken out of the pipeline at this size, so that the fuzzer measures the executor and not its output.
const TEXT_BYTES_MAX: usize = 64 << 10;

#[expect(clippy::expect_used, reason = "only for tests")]
static METRICS: LazyLock<Arc<RespMetrics>> =
    LazyLock::new(|| Arc::new(Metrics::new().and_then(|metrics| command_metrics(&metrics)).expect("names are unique")));

pub(super) struct OfflineClient {
    pub executor: Executor,
    /// What the cluster answers instead of applying operations.
    pub failure: Option<UnavailableReason>,
    pub submissions: u64,
    state: StateMachine,
}

impl OfflineClient {
    pub fn new(access: Access) -> Self {
        Self::at_level(access, LATEST)
    }

    pub fn at_level(access: Access, feature_level: u32) -> Self {
        let mut state = StateMachine::default();
        let parts = vec![
            Part::Bootstrap { settings: Settings { secret: [3; 16], counters_max: 1000 }, policies: Vec::new() },
            Part::OpenSession { node: 1, run: Run { boot: 1, name: 1 }, session: SESSION },
            Part::RaiseFeatureLevel(feature_level),
            Part::SetDate(Some(DATE_OFFSET_NS)),
        ];
        state.apply(&Batch { stamp: ClusterTime(1), parts });
        let executor = Executor::new(7, Login::new(access, None), Arc::clone(&METRICS), RefusalLog::local());
        Self { executor, failure: None, submissions: 0, state }
    }

    /// Executes all commands at the same time, and passes their replies to `read`. Returns what ended the input.
    pub fn send(&mut self, input: &[u8], mut read: impl FnMut(&[u8])) -> Next {
        let mut input = input.to_vec();
        let mut start = 0;
        let mut parser = CommandParser::default();
        let mut next = Next::Command;
        let rules = self.state.rules();
        while matches!(next, Next::Command | Next::Submission)
            && let Ok(Some(words)) = parser.parse(&mut input[start..], CommandBounds::AUTHENTICATED)
        {
            let is_full = !self.executor.fits(words) || self.executor.pipeline.text_bytes() > TEXT_BYTES_MAX;
            if next == Next::Submission || is_full {
                read(&self.submit());
            }
            if words.len() > 0 {
                next = self.executor.execute(words, &|domain| Ok(rules.keyspace(domain)));
            }
            start += parser.finish();
        }
        if next != Next::Abort {
            read(&self.submit());
        }
        next
    }

    fn submit(&mut self) -> Vec<u8> {
        let pipeline = &mut self.executor.pipeline;
        let mut replies = Vec::new();
        assert!(pipeline.operations.len() <= KEY_OPERATIONS_MAX, "a submission is bounded");
        if let Some(keyspace) = self.executor.keyspace.take().filter(|_| self.failure.is_none()) {
            self.submissions += 1;
            let commands = pipeline.operations.iter().map(|operation| Command::Key(keyspace.command(*operation)));
            let part =
                Part::Commands { session: SESSION, sequence: self.submissions, commands: Arc::new(commands.collect()) };
            if let [PartOutcome::Applied(outcomes)] =
                &self.state.apply(&Batch { stamp: ClusterTime(1), parts: vec![part] })[..]
            {
                replies.extend(outcomes.iter().filter_map(|outcome| KeyReply::try_from(outcome).ok()));
            }
            assert!(replies.len() == pipeline.operations.len(), "each operation has a reply");
        }
        let mut output = Vec::new();
        pipeline.finish(self.failure.map_or(Ok(&replies[..]), Err), &mut output, &METRICS);
        output
    }
}

/// The commands in `input` if it arrives in pieces of `step` bytes, and the error that ends them.
pub(super) fn commands(input: &[u8], step: usize, bounds: CommandBounds) -> (Vec<Vec<Vec<u8>>>, Option<ProtocolError>) {
    let mut buffer = Vec::new();
    let mut start = 0;
    let mut parser = CommandParser::default();
    let mut commands = Vec::new();
    for piece in input.chunks(step) {
        buffer.extend_from_slice(piece);
        loop {
            let words: Vec<_> = match parser.parse(&mut buffer[start..], bounds) {
                Ok(Some(words)) => words.starting_at(0).map(<[u8]>::to_vec).collect(),
                Ok(None) => break,
                Err(error) => return (commands, Some(error)),
            };
            let length = parser.finish();
            if input[start] == b'*' && !words.is_empty() {
                let expected = OwnedFrame::Array(words.iter().cloned().map(OwnedFrame::BulkString).collect());
                assert!(decode(&input[start..]).ok() == Some(Some((expected, length))), "the library reads the same");
            }
            commands.push(words);
            start += length;
        }
    }
    (commands, None)
}

/// Everything that a client sends over one connection.
///
/// # Panics
/// The result violates an invariant, which the fuzzer reports.
#[cfg(feature = "testing")]
pub fn parse_connection(input: &[u8]) {
    for bounds in [CommandBounds::AUTHENTICATED, CommandBounds::UNAUTHENTICATED] {
        let [whole, slowly] = [usize::MAX, 1].map(|step| commands(input, step, bounds));
        // Input that is both too long and malformed is refused for what is noticed first.
        assert!(whole.0 == slowly.0 && whole.1.is_some() == slowly.1.is_some(), "pieces change nothing");
    }
    for failure in [None, Some(UnavailableReason::Deadline)] {
        let mut client = OfflineClient { failure, ..OfflineClient::new(Access::default()) };
        client.send(input, |replies| {
            assert!(replies.is_empty() || replies.ends_with(b"\r\n"), "replies are complete");
        });
    }
}
