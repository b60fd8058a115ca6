//! Writes the initial inputs of the fuzzers, one of each kind, to the folder in its argument. Run it again when a
//! format changes.
#![allow(clippy::expect_used, reason = "a tool for developers, which panics on errors")]

use std::path::PathBuf;
use std::sync::Arc;
use std::{env, fs};

use quorate_fuzz::entry::Entry;
use quorate_fuzz::sample::{RUN, SESSION, policy};
use quorate_limits::feature_level::{CLIENT_QUOTAS, SLIDING_BINS};
use quorate_limits::{
    Algorithm, Batch, Calendar, ClientNameCommand, ClientNameId, ClusterTime, Command, Date, EncodedCommands,
    LimitValues, OverrideChange, Owner, Part, Period, PolicyChange, QuotaOverride, Request, Settings, StateMachine,
    encode_outcomes,
};
use quorate_node_network::gossip::Peer;
use quorate_node_platform::ClusterId;
use quorate_node_replica::peers::bootstrap::PromiseRequest;
use quorate_node_replica::peers::raft::{Append, AppendAnswer, RequestVote, SnapshotPiece, Transfer};
use quorate_node_replica::peers::{Envelope, Kind, Refusal, encode, encode_answer};
use quorate_node_storage::{LogId, Record, Vote};

/// The entries of a log with a bootstrap, policies, charges, a reset and time, and the state that results from them.
fn history() -> (Vec<Batch>, StateMachine) {
    let mut state = StateMachine::default();
    let mut log = vec![];
    let mut add = |seconds: u64, parts: Vec<Part>, state: &mut StateMachine| {
        let batch = Batch { stamp: ClusterTime(seconds * 1_000_000_000), parts };
        let outcomes = state.apply(&batch);
        log.push(batch);
        outcomes
    };
    let settings = Settings { secret: [3; 16], counters_max: 1000 };
    let first = vec![policy(Algorithm::FixedWindow)];
    let opened = Part::OpenSession { node: 4, run: RUN, session: SESSION };
    add(1, vec![Part::Bootstrap { settings, policies: first }, opened, Part::RaiseFeatureLevel(1)], &mut state);
    let put = PolicyChange::Put(Owner::Api, vec![policy(Algorithm::SlidingWindow), policy(Algorithm::TokenBucket)]);
    let commands = |sequence, commands| Part::Commands { session: SESSION, sequence, commands: Arc::new(commands) };
    add(2, vec![commands(1, vec![Command::ChangePolicies(put)])], &mut state);
    for sequence in 2..6 {
        let request = Request { hits: 2, ..Request::of_client(&format!("client-{}", sequence % 2)) };
        let matched = state.rules().match_request(&request);
        let (revision, charges) = (matched.revision, matched.charges);
        let decide = Command::Decide { revision, charges: charges.clone() };
        let mut several = vec![decide.clone(), decide];
        if sequence == 5 {
            several.push(Command::Reset { revision, charges });
            for (name, id) in [("a", 1), ("b", 2), ("a", 3), ("c", 2)] {
                several.push(Command::ClientName(ClientNameCommand::Create {
                    name: name.to_owned(),
                    id: ClientNameId(id),
                }));
            }
            several.push(Command::ClientName(ClientNameCommand::Find { id: ClientNameId(1) }));
            several.push(Command::ClientName(ClientNameCommand::Delete { name: "a".to_owned() }));
        }
        add(sequence, vec![commands(sequence, several), Part::Decommission { node: 8 }], &mut state);
    }
    (log, state)
}

/// A state of feature level 2, with a sliding window in several slots.
fn slots() -> StateMachine {
    let mut state = history().1;
    let raise = Batch { stamp: ClusterTime::default(), parts: vec![Part::RaiseFeatureLevel(SLIDING_BINS)] };
    state.apply(&raise);
    for sequence in 6..9 {
        let matched = state.rules().match_request(&Request { hits: 1, ..Request::of_client("client-7") });
        let decide = Command::Decide { revision: matched.revision, charges: matched.charges };
        let part = Part::Commands { session: SESSION, sequence, commands: Arc::new(vec![decide]) };
        state.apply(&Batch { stamp: ClusterTime(sequence * 60_000_000_000), parts: vec![part] });
    }
    state
}

/// One entry that bootstraps a cluster of feature level 3 with a date, a calendar limit and an override, and charges both.
fn client_quotas() -> (Batch, StateMachine) {
    let mut monthly = policy(Algorithm::CalendarWindow);
    for limit in &mut monthly.limits {
        limit.window_ns = Period::Month.nominal_ns();
        limit.calendar = Some(Calendar { period: Period::Month, time_zone: "Europe/Berlin".into(), starts_on: 31 });
    }
    let date = Date::from_seconds(1_800_000_000);
    let object = QuotaOverride {
        name: monthly.name.clone(),
        policy: monthly.name.name.clone(),
        matches: monthly.matches.clone(),
        limits: vec![LimitValues { name: "hour".to_owned(), limit: Some(9), ..LimitValues::default() }],
        expires_at: Some(Date::from_seconds(1_900_000_000)),
        priority: 0,
    };
    let commands = |sequence, commands| Part::Commands { session: SESSION, sequence, commands: Arc::new(commands) };
    let changes = vec![
        Command::ChangePolicies(PolicyChange::Put(Owner::Api, vec![monthly])),
        Command::ChangeOverrides(OverrideChange { owner: Owner::Direct, put: vec![object], delete: vec![] }),
    ];
    let stamp = ClusterTime(1);
    let parts = vec![
        Part::Bootstrap { settings: Settings { secret: [3; 16], counters_max: 1000 }, policies: vec![] },
        Part::OpenSession { node: 4, run: RUN, session: SESSION },
        Part::RaiseFeatureLevel(CLIENT_QUOTAS),
        Part::SetDate(Some(date.offset_from(stamp))),
        commands(1, changes),
    ];
    let (mut batch, mut state) = (Batch { stamp, parts }, StateMachine::default());
    state.apply(&batch);
    let mut matched = state.rules().match_request(&Request::of_client("client-1"));
    state.rules().resolve_periods(&mut matched, date);
    assert!(!matched.charges.is_empty(), "the policy is in force");
    let decide = commands(2, vec![Command::Decide { revision: matched.revision, charges: matched.charges }]);
    state.apply(&Batch { stamp, parts: vec![decide.clone()] });
    batch.parts.push(decide);
    (batch, state)
}

/// The folder of the corpora, with a folder for each parser.
struct Corpora(PathBuf);

impl Corpora {
    fn write(&self, parser: &str, name: &str, bytes: &[u8]) {
        let folder = self.0.join(parser);
        fs::create_dir_all(&folder).expect("the folder can be created");
        fs::write(folder.join(name), bytes).expect("the file can be written");
    }
}

fn main() {
    let folder = env::args().nth(1).expect("the argument is the folder of the corpora, for example tests/fuzz/corpus");
    let corpora = Corpora(folder.into());
    let (log, mut state) = history();
    let snapshot = state.freeze().encode();
    corpora.write("snapshot", "state", &snapshot);
    corpora.write("snapshot", "slots", &slots().freeze().encode());
    let (entry, quotas) = client_quotas();
    corpora.write("batch", "client-quotas", &entry.encode());
    corpora.write("snapshot", "client-quotas", &quotas.freeze().encode());
    for (name, entry) in [("accounts", Entry::with_accounts()), ("block", Entry::with_block())] {
        corpora.write("batch", name, &entry.batch().encode());
        corpora.write("snapshot", name, &entry.state.freeze().encode());
    }
    corpora.write("snapshot", "empty", &StateMachine::default().freeze().encode());
    // The fuzzed parser starts with an empty state, so the whole history in one entry is the largest state that it can
    // reach.
    let whole = Batch { stamp: ClusterTime(9), parts: log.iter().flat_map(|batch| batch.parts.clone()).collect() };
    for (index, batch) in log.iter().chain([&whole]).enumerate() {
        corpora.write("batch", &format!("entry-{index}"), &batch.encode());
    }
    corpora.write("batch", "outcomes", &encode_outcomes(&state.apply(&whole)));
    write_frames(&corpora, &log, &snapshot);
    write_gossip_packets(&corpora);

    let mut stream = b"QrTp\x01\0".to_vec();
    for call in 0_u64..3 {
        stream.extend(5_u32.to_be_bytes());
        stream.extend(call.to_be_bytes());
        stream.extend(b"bytes");
    }
    corpora.write("stream", "frames", &stream);
}

/// One message of each kind between nodes.
fn write_frames(corpora: &Corpora, log: &[Batch], snapshot: &[u8]) {
    let vote = Vote { term: 3, node: 4, committed: true };
    let last = Some(LogId { term: 3, index: 8 });
    let payload = log[1].encode().into();
    let records = vec![Record { id: LogId { term: 3, index: 9 }, payload }];
    let part = log[2].parts[0].clone();
    let Part::Commands { commands, .. } = &part else { unreachable!("the entry begins with commands") };
    let reads = commands.iter().cloned().collect::<EncodedCommands>().to_list();
    let piece = SnapshotPiece { vote, total: snapshot.len() as u64, crc: 1, offset: 0, bytes: snapshot[..64].to_vec() };
    let frames = [
        ("append", Kind::Append, Append { vote, prev: last, commit: last, records }.encode()),
        ("vote", Kind::Vote, encode(&RequestVote { vote, last, transfer: false })),
        ("snapshot", Kind::Snapshot, encode(&piece)),
        ("transfer", Kind::TransferLeader, encode(&Transfer { from: vote, to: 5, last })),
        ("forward", Kind::Forward, encode(&part)),
        ("read", Kind::Read, reads),
        ("promise", Kind::Promise, encode(&PromiseRequest::from([(4, "node-4".to_owned())]))),
        ("status", Kind::Status, encode(&())),
    ];
    for (name, kind, body) in frames {
        let envelope = Envelope { kind, cluster: ClusterId(6), from: 4, run: RUN, to: 5 };
        corpora.write("frame", name, &envelope.seal(&body));
    }
    corpora.write("frame", "answer", &encode_answer(RUN, &Ok(encode(&AppendAnswer::Partial(last)))));
    corpora.write("frame", "refusal", &encode_answer(RUN, &Err(Refusal::OtherCluster(Some(ClusterId(6))))));
}

/// One message of each kind in the format of the gossip codec: the envelope, a header with sender, receiver and
/// message, and members.
fn write_gossip_packets(corpora: &Corpora) {
    let peer = |node| Peer {
        node,
        boot: 1,
        version: 2,
        name: format!("node-{node}"),
        cluster: None,
        gossip_address: ([10, 0, 0, 1], 50011).into(),
        raft_address: "10.0.0.1:50001".to_owned(),
    };
    for tag in 0_u8..11 {
        let third = matches!(tag, 2..6).then(|| peer(3));
        let mut packet = b"Qg\x01\0\0\0\0\0\0\0\0".to_vec();
        packet.extend(encode(&(peer(2), 3_u16, (1_u64, 1_u64, 0_u32), tag, 5_u8, third)));
        for state in 0_u8..3 {
            packet.extend(encode(&(peer(4), 6_u16, state)));
        }
        corpora.write("gossip", &format!("message-{tag}"), &packet);
    }
}
