//! Round trips, versions and invalid bytes.

use std::sync::Arc;

use proptest::prelude::*;

use super::*;
use crate::base::codec::{CodecError, VERSION, append_number, behind_version, decode, encode};
use crate::base::settings::Settings;
use crate::base::time::ClusterTime;
use crate::client_names::{ClientNameCommand, ClientNameId, ClientNameOutcome};
use crate::log::command::{Batch, Charge, Command, CounterId, Part, PolicyChange, Run, SessionId};
use crate::log::encoded::{EncodedCommands, decode_outcomes, encode_outcomes};
use crate::log::outcome::{Decision, LimitState, Outcome, PolicyConflict, PolicyOutcome, Total};
use crate::log::part_outcome::{OutcomeEncoder, PartOutcome};
use crate::log::spending::{ClientValues, Spending};
use crate::members::DecommissionOutcome::{Intended, Last, Left, Unknown};
use crate::policy::calendar::{Calendar, Period};
use crate::policy::quota_override::Overridden;
use crate::policy::request::GivenLimit;
use crate::policy::staging::{SetId, StagedOutcome, StagingCommand};
use crate::policy::{Owner, PolicyId};
use crate::testing::{policy, policy_name};

/// What the charge of an account has resolved.
fn with_terms() -> impl Strategy<Value = Resolved> {
    let number = || (any::<u64>(), 0..64_u32).prop_map(|(number, bits)| number >> bits);
    let overridden = || any::<Option<u16>>().prop_map(|index| index.map_or(Overridden::None, Overridden::Inline));
    let periods = prop::collection::vec((number(), number()).prop_map(|(start, end)| Bounds { start, end }), 0..3);
    let keys = (0..3_usize).prop_map(|count| AccountKeys::of(vec![("plan", "pro"); count]).filter(|_| count < 2));
    let calendar = Calendar { period: Period::Month, time_zone: "Asia/Tokyo".into(), starts_on: 15 };
    let other_periods =
        (0..3_usize).prop_map(move |count| vec![(calendar.clone(), Bounds { start: 1, end: 300 }); count]);
    let terms = (keys, any::<Option<u32>>(), any::<bool>(), other_periods, any::<Option<u32>>()).prop_map(
        |(keys, lead, repeats_costs, periods, time)| {
            let time = time.map(|seconds| crate::SpentAt::of(crate::Date::from_seconds(seconds.into())));
            let past_keys = keys.clone().filter(|keys| !keys.is_empty() && time.is_some()).map(Box::new);
            Some(ChargeTerms { keys, lead, repeats_costs, other_periods: periods.into(), time, past_keys })
        },
    );
    let client = "[a-z]{0,30}".prop_map(|value| ClientValues::of(&[value]));
    let spending = (prop::collection::vec(number(), 0..3), any::<bool>(), client, terms).prop_map(
        |(costs, is_report, client, terms)| Some(Arc::new(Spending { costs: costs.into(), is_report, client, terms })),
    );
    (overridden(), number(), periods, overridden(), spending).prop_map(
        |(overridden, overrides_revision, periods, after_expiry, spending)| Resolved {
            overridden,
            overrides_revision,
            periods: periods.into(),
            after_expiry,
            spending,
        },
    )
}

fn charges() -> impl Strategy<Value = Vec<Charge>> {
    let counters = prop::collection::vec(any::<[u8; 16]>().prop_map(CounterId), 0..4);
    let charge = (
        prop_oneof![0..300_u32, any::<u32>()],
        any::<Option<u16>>(),
        any::<i64>(),
        counters,
        any::<Option<(u64, u64)>>(),
        prop::option::weighted(0.3, with_terms()),
    )
        .prop_map(|(policy, overridden, hits, counters, given, with_terms)| Charge {
            policy: PolicyId(policy),
            resolved: with_terms.unwrap_or_else(|| Resolved {
                overridden: overridden.map_or(Overridden::None, Overridden::Inline),
                ..Resolved::default()
            }),
            hits,
            counters: counters.into(),
            given: given.map(|(hits, window_ns)| GivenLimit { hits, window_ns }),
        });
    prop::collection::vec(charge, 0..4)
}

fn client_names() -> impl Strategy<Value = ClientNameCommand> {
    ("[a-z]{0,9}", any::<u128>(), 0..3).prop_map(|(name, id, what)| match what {
        0 => ClientNameCommand::Create { name, id: ClientNameId(id) },
        1 => ClientNameCommand::Delete { name },
        _ => ClientNameCommand::Find { id: ClientNameId(id) },
    })
}

fn commands() -> impl Strategy<Value = Command> {
    let revision = || prop_oneof![0..300_u64, any::<u64>()];
    let name = "[a-z]{0,9}";
    let put = name.prop_map(|name| PolicyChange::Put(Owner::Files, vec![policy(&name)]));
    let delete = name.prop_map(|name| PolicyChange::Delete(Owner::Api, vec![policy_name(&name)]));
    let piece = |set| StagingCommand::Stage { set: SetId(set), piece: 1, policies: vec![policy("p")] };
    prop_oneof![
        4 => (revision(), charges())
            .prop_map(|(revision, charges)| Command::Decide { revision, charges: charges.into() }),
        1 => (revision(), charges())
            .prop_map(|(revision, charges)| Command::Reset { revision, charges: charges.into() }),
        1 => put.prop_map(Command::ChangePolicies),
        1 => delete.prop_map(Command::ChangePolicies),
        1 => client_names().prop_map(Command::ClientName),
        1 => any::<u64>().prop_map(move |set| Command::Staging(piece(set))),
    ]
}

fn batches() -> impl Strategy<Value = Batch> {
    let part = prop_oneof![
        1 => any::<[u64; 4]>().prop_map(|[node, boot, name, session]| Part::OpenSession {
            node,
            run: Run { boot, name },
            session: SessionId(session),
        }),
        4 => (any::<u64>(), any::<u64>(), prop::collection::vec(commands(), 0..5)).prop_map(
            |(session, sequence, commands)| Part::Commands {
                session: SessionId(session),
                sequence,
                commands: Arc::new(commands),
            }
        ),
        1 => (any::<[u8; 16]>(), any::<u64>()).prop_map(|(secret, counters_max)| Part::Bootstrap {
            settings: Settings { secret, counters_max },
            policies: vec![policy("p")],
        }),
        1 => any::<u32>().prop_map(Part::RaiseFeatureLevel),
        1 => any::<u64>().prop_map(|node| Part::Decommission { node }),
        1 => any::<[u64; 4]>().prop_map(|[node, boot, name, number]| Part::OpenNumberedSession {
            node,
            run: Run { boot, name },
            number,
        }),
    ];
    (any::<u64>(), prop::collection::vec(part, 0..5))
        .prop_map(|(stamp, parts)| Batch { stamp: ClusterTime(stamp), parts })
}

fn decisions() -> impl Strategy<Value = Decision> {
    let total =
        prop::option::of(any::<u64>()).prop_map(|used| used.map_or(Total::Unknown, |used| Total::OfWindow { used }));
    let limit = (any::<[u64; 3]>(), 0..64, any::<bool>(), 0..2_u32, total).prop_map(
        |(numbers, bits, exceeded, end_minute, total)| {
            let [remaining, reset_ns, retry_ns] = numbers.map(|number| number >> bits);
            LimitState { remaining, reset_ns, retry_ns, exceeded, end_minute, total, ..LimitState::default() }
        },
    );
    (any::<bool>(), prop::collection::vec(limit, 0..4))
        .prop_map(|(admitted, limits)| Decision { admitted, limits: limits.into() })
}

fn outcomes() -> impl Strategy<Value = Vec<PartOutcome>> {
    let outcome = prop_oneof![
        4 => decisions().prop_map(Outcome::Decided),
        1 => Just(Outcome::Rematch),
        1 => Just(Outcome::Reset),
        1 => any::<[u64; 2]>().prop_map(|[waiting, max]| Outcome::Staged(StagedOutcome::NoRoom { waiting, max })),
        1 => any::<u32>().prop_map(|id| Outcome::CountersFull(PolicyId(id))),
        1 => any::<u64>().prop_map(|revision| Outcome::Policies(PolicyOutcome::Applied { revision })),
        1 => any::<u128>().prop_map(|id| Outcome::ClientName(ClientNameOutcome::Created(ClientNameId(id)))),
        1 => "[a-z]{0,9}".prop_map(|name| Outcome::ClientName(ClientNameOutcome::Found(name))),
        1 => Just(Outcome::Policies(PolicyOutcome::Conflict(PolicyConflict::OwnedBy(policy_name("p"), Owner::Api)))),
    ];
    let part = prop_oneof![
        4 => prop::collection::vec(outcome, 0..5).prop_map(|outcomes| PartOutcome::Applied(outcomes.into_iter().collect())),
        1 => Just(PartOutcome::Done),
        1 => Just(PartOutcome::UnknownSession),
        1 => Just(PartOutcome::SequenceTooOld),
        1 => any::<[u64; 2]>().prop_map(|[boot, name]| PartOutcome::StaleDisk { latest: Run { boot, name } }),
        1 => prop::sample::select(&[Intended, Left, Unknown, Last]).prop_map(PartOutcome::Decommission),
    ];
    prop::collection::vec(part, 0..5)
}

proptest! {
    #[test]
    fn batch_decoded_equals_encoded(batch in batches()) {
        let bytes = batch.encode();
        prop_assert_eq!(Batch::peek_stamp(&bytes), Some(batch.stamp));
        prop_assert_eq!(Batch::decode(&bytes), Ok(batch));
    }

    #[test]
    fn decoded_commands_keep_nothing_of_those_that_they_replace(
        mut decoded in prop::collection::vec(commands(), 0..5),
        next in prop::collection::vec(commands(), 0..5),
    ) {
        let bytes: Vec<u8> = next.iter().flat_map(encode).collect();
        take_commands(&mut bytes.as_slice(), next.len(), &mut decoded).unwrap();
        prop_assert_eq!(decoded, next);
    }

    #[test]
    fn numbers_have_the_bytes_of_postcard(number in any::<u64>()) {
        for number in (0..64).flat_map(|bits| [number >> bits, 1 << bits, (1 << bits) - 1]) {
            let mut bytes = vec![7];
            append_number(&mut bytes, number);
            prop_assert_eq!(bytes, encode(&(7_u8, number)));
        }
    }

    #[test]
    fn decisions_have_the_bytes_of_their_outcomes(decisions in prop::collection::vec(decisions(), 0..4)) {
        let mut encoder = OutcomeEncoder::default();
        for decision in &decisions {
            encoder.push_decision(decision);
        }
        let encoded = encoder.finish();
        let outcomes = decisions.into_iter().map(Outcome::Decided).collect::<Vec<_>>();
        prop_assert_eq!(encoded.as_bytes(), outcomes.iter().flat_map(encode).collect::<Vec<_>>());
        prop_assert_eq!(encoded.to_vec(), outcomes);
    }

    #[test]
    fn outcomes_decoded_equal_encoded(outcomes in outcomes()) {
        prop_assert_eq!(decode_outcomes(&encode_outcomes(&outcomes)), Ok(outcomes));
    }

    #[test]
    fn truncated_and_extended_bytes_are_refused(batch in batches(), outcomes in outcomes()) {
        let batch = batch.encode();
        let outcomes = encode_outcomes(&outcomes);
        for length in 0..batch.len() {
            prop_assert!(Batch::decode(&batch[..length]).is_err());
        }
        for length in 0..outcomes.len() {
            prop_assert!(decode_outcomes(&outcomes[..length]).is_err());
        }
        let extended = Batch::decode(&[batch, vec![0, 0]].concat());
        prop_assert_eq!(extended, Err(CodecError::Trailing { what: "batch", extra: 2 }));
    }

    #[test]
    fn any_bytes_are_decoded_without_a_panic(mut bytes in prop::collection::vec(any::<u8>(), 0..200)) {
        bytes.insert(0, VERSION);
        let _ = (Batch::decode(&bytes), decode_outcomes(&bytes), Batch::peek_stamp(&bytes));
    }

    #[test]
    fn damaged_bytes_are_decoded_as_the_derived_decoder_does_it(
        batch in batches(),
        position in any::<prop::sample::Index>(),
        byte in any::<u8>(),
    ) {
        let mut bytes = batch.encode();
        let position = position.index(bytes.len());
        bytes[position] = byte;
        let _ = Batch::peek_stamp(&bytes);
        let derived = behind_version(&bytes, "batch").and_then(|bytes| decode::<Batch>(bytes, "batch"));
        prop_assert_eq!(Batch::decode(&bytes), derived);
    }
}

#[test]
fn unknown_version_is_refused_and_named() {
    let mut bytes = Batch::default().encode();
    bytes[0] = 7;
    assert_eq!(Batch::peek_stamp(&bytes), None);
    let error = Batch::decode(&bytes).unwrap_err();
    assert_eq!(error, CodecError::Version { what: "batch", found: 7 });
    assert_eq!(
        error.to_string(),
        "a batch has version 7, but this release reads only version 1; run the release that wrote it"
    );
    assert_eq!(decode_outcomes(&[7]), Err(CodecError::Version { what: "list of outcomes", found: 7 }));
}

#[test]
fn empty_input_is_refused() {
    assert_eq!(Batch::decode(&[]), Err(CodecError::Empty("batch")));
    assert_eq!(Batch::peek_stamp(&[]), None);
    assert_eq!(Batch::peek_stamp(&[VERSION]), None);
}

/// The claimed counts are far larger than the bytes. If decoding reserved memory for them, it would not return.
#[test]
fn enormous_counts_allocate_nothing() {
    let huge = [0xff, 0xff, 0xff, 0xff, 0xff, 0xff, 0xff, 0xff, 0xff, 0x01];
    // Version, stamp 0, then the number of parts; and one part of commands with the number of commands.
    let parts = [&[VERSION, 0][..], &huge].concat();
    let commands = [&[VERSION, 0, 1, 1, 7, 1][..], &huge].concat();
    // One decision of revision 1 with the number of charges; one charge with the number of counters.
    let charges = [&[VERSION, 0, 1, 1, 7, 1, 1, 0, 1][..], &huge].concat();
    let counters = [&[VERSION, 0, 1, 1, 7, 1, 1, 0, 1, 1, 3, 0, 2][..], &huge].concat();
    let outcomes = [&[VERSION][..], &huge].concat();
    for bytes in [parts, commands, charges, counters] {
        assert!(matches!(Batch::decode(&bytes), Err(CodecError::Malformed { .. })), "{bytes:?}");
    }
    assert!(matches!(decode_outcomes(&outcomes), Err(CodecError::Malformed { .. })));
}

#[test]
fn error_says_why_bytes_cannot_be_decoded() {
    let why = |bytes: &[u8]| decode::<(u64, String, bool)>(bytes, "record").unwrap_err().to_string();
    assert_eq!(why(&[1, 2, b'a']), "cannot decode a record: its bytes end too early");
    assert_eq!(why(&[0xff; 11]), "cannot decode a record: it contains an invalid number");
    assert_eq!(why(&[1, 1, 0xff, 0]), "cannot decode a record: it contains invalid UTF-8");
    assert_eq!(why(&[1, 1, b'a', 2]), "cannot decode a record: it contains an invalid value");

    let error = EncodedCommands::decode_list(&[0x80]).unwrap_err();
    assert_eq!(error.to_string(), "cannot decode a list of commands: its bytes end too early");
}

/// The layout on disk and on the wire. A change here needs a new version and a feature level.
#[test]
fn layout_of_version_1() {
    let charge = Charge {
        policy: PolicyId(3),
        resolved: Resolved { overridden: Overridden::Inline(2), ..Resolved::default() },
        hits: -1,
        counters: [CounterId([0xab; 16])].into_iter().collect(),
        given: Some(GivenLimit { hits: 7, window_ns: 8 }),
    };
    let commands = Arc::new(vec![Command::Decide { revision: 300, charges: vec![charge].into() }]);
    let batch = Batch {
        stamp: ClusterTime(1),
        parts: vec![Part::Commands { session: SessionId(5), sequence: 6, commands }, Part::RaiseFeatureLevel(9)],
    };
    let start = [1, 1, 2, 1, 5, 6, 1, 0, 0xac, 0x02, 1, 3, 1, 2, 1, 1, 16];
    assert_eq!(batch.encode(), [&start[..], &[0xab; 16], &[1, 7, 8, 3, 9]].concat());
}
