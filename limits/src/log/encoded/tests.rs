//! Tests of encoded commands, parts and batches.

use std::sync::Arc;

use proptest::prelude::*;

use super::*;
use crate::log::command::{Charge, CounterId, Run};
use crate::policy::PolicyId;
use crate::policy::request::GivenLimit;

fn decide(counters: usize) -> Command {
    let counters = (0..counters).map(|at| CounterId([u8::try_from(at % 251).unwrap(); 16])).collect();
    let given = Some(GivenLimit { hits: 7, window_ns: u64::MAX });
    let charge = Charge {
        policy: PolicyId(u32::MAX),
        resolved: crate::Resolved { overridden: crate::Overridden::Inline(9), ..crate::Resolved::default() },
        hits: -1,
        counters,
        given,
    };
    Command::Decide { revision: 300, charges: [charge].into_iter().collect() }
}

fn part(sequence: Sequence, commands: Vec<Command>) -> Part {
    Part::Commands { session: SessionId(u64::MAX), sequence, commands: Arc::new(commands) }
}

fn others() -> [Part; 4] {
    let run = Run { boot: 1, name: 2 };
    [
        Part::OpenSession { node: 3, run, session: SessionId(4) },
        Part::OpenNumberedSession { node: 3, run, number: 5 },
        Part::RaiseFeatureLevel(2),
        Part::Decommission { node: u64::MAX },
    ]
}

/// A part with this size in bytes.
fn sized(bytes: usize) -> EncodedPart {
    let one = |counters| EncodedPart::new(&part(1, vec![decide(counters)])).map(|part| part.as_bytes().len());
    let counters = (0..=bytes).take_while(|counters| one(*counters).is_ok_and(|size| size <= bytes)).last().unwrap();
    EncodedPart::new(&part(1, vec![decide(counters)])).unwrap()
}

proptest! {
    /// Concatenated parts have the same bytes as the encoded batch, which every release writes and reads.
    #[test]
    fn concatenated_parts_equal_the_encoded_batch(
        stamp in any::<u64>(),
        parts in prop::collection::vec((any::<u64>(), prop::collection::vec(0..4_usize, 0..5)), 0..6),
    ) {
        let of_commands = |(sequence, counters): (u64, Vec<usize>)| {
            part(sequence, counters.into_iter().map(decide).collect())
        };
        let mut whole: Vec<Part> = parts.into_iter().map(of_commands).collect();
        whole.extend(others());
        let mut packer = PartPacker::default();
        for part in &whole {
            let encoded = match part {
                Part::Commands { session, sequence, commands } => {
                    let commands: EncodedCommands = commands.iter().cloned().collect();
                    let spliced = EncodedPart::of_commands(*session, *sequence, &commands).unwrap();
                    prop_assert_eq!(&spliced, &EncodedPart::new(part).unwrap());
                    spliced
                }
                other => EncodedPart::new(other).unwrap(),
            };
            prop_assert_eq!(&EncodedPart::received(encoded.as_bytes().clone()).unwrap(), &encoded);
            packer.add(encoded).unwrap();
        }
        let batch = Batch { stamp: ClusterTime(stamp), parts: whole };
        prop_assert_eq!(packer.seal(batch.stamp).into_bytes(), batch.encode());
    }

    #[test]
    fn decoded_list_contains_the_commands_that_were_added(
        counters in prop::collection::vec(0..4_usize, 0..9),
        at in 0..9_usize,
    ) {
        let commands: Vec<Command> = counters.into_iter().map(decide).collect();
        let (front, back) = commands.split_at(at.min(commands.len()));
        let mut encoded: EncodedCommands = front.iter().cloned().collect();
        encoded.append(&back.iter().cloned().collect());
        prop_assert_eq!(encoded.count(), commands.len());
        prop_assert_eq!(EncodedCommands::decode_list(&encoded.to_list()), Ok(commands));
    }

    #[test]
    fn bytes_of_an_invalid_part_are_refused(bytes in prop::collection::vec(any::<u8>(), 0..99)) {
        let part = EncodedPart::received(bytes.clone().into());
        prop_assert_eq!(part.is_ok(), decode::<Part>(&bytes, "part").is_ok());
        let _ = EncodedCommands::decode_list(&bytes);
    }
}

#[test]
fn largest_part_fits_into_a_batch_and_a_larger_one_does_not() {
    let mut commands = EncodedCommands::default();
    let smallest = Command::Decide { revision: 0, charges: crate::SmallVec::new() };
    let size = COMMANDS_BYTES_MAX - 64;
    while commands.bytes() < size {
        commands.push(&decide(((size - commands.bytes()) / 17).clamp(1, 60_000)));
    }
    while commands.bytes() < COMMANDS_BYTES_MAX {
        commands.push(&smallest);
    }
    let session = SessionId(u64::MAX);
    while commands.bytes() > COMMANDS_BYTES_MAX {
        commands.bytes.pop();
    }
    let largest = EncodedPart::of_commands(session, u64::MAX, &commands).unwrap();
    let mut packer = PartPacker::default();
    packer.add(largest.clone()).unwrap();
    assert_eq!(packer.add(sized(100)).map_err(|part| part.commands()), Err(1), "alone in its batch");
    assert!(packer.seal(ClusterTime(u64::MAX)).into_bytes().len() <= BATCH_BYTES_MAX);

    commands.bytes.extend([0; PART_HEAD_BYTES_MAX]);
    let refused = EncodedPart::of_commands(session, u64::MAX, &commands).unwrap_err();
    assert!(refused.bytes > PART_BYTES_MAX && refused.max == PART_BYTES_MAX);
    assert_eq!(refused.to_string(), format!("{} bytes, but at most 4194288 fit", refused.bytes));
    let received = EncodedPart::received(vec![1; PART_BYTES_MAX + 1].into());
    assert!(matches!(received, Err(CodecError::TooLarge { .. })));
}

#[test]
fn batch_is_full_at_its_target_size_or_number_of_commands() {
    let mut packer = PartPacker::default();
    let tenth = sized(BATCH_BYTES_TARGET / 10);
    while packer.fits(&tenth) {
        packer.add(tenth.clone()).unwrap();
    }
    assert_eq!(packer.parts.len(), 10);
    let mut packer = PartPacker::default();
    let smallest = Command::Decide { revision: 0, charges: crate::SmallVec::new() };
    let quarter = EncodedPart::new(&part(1, vec![smallest; PART_COMMANDS_MAX / 4])).unwrap();
    while packer.fits(&quarter) {
        packer.add(quarter.clone()).unwrap();
    }
    assert_eq!((packer.parts.len(), packer.commands), (4, PART_COMMANDS_MAX));
}

/// The smallest command takes three bytes encoded, and about a hundred in memory.
#[test]
fn part_with_too_many_commands_is_refused_before_decoding() {
    let smallest = Command::Decide { revision: 0, charges: crate::SmallVec::new() };
    let too_many = vec![smallest; PART_COMMANDS_MAX + 1];
    let part = encode(&part(1, too_many.clone()));
    let refused = EncodedPart::received(part.into()).unwrap_err().to_string();
    assert!(refused.contains("it claims 4097 commands, but the maximum is 4096"), "{refused}");
    let commands: EncodedCommands = too_many.into_iter().collect();
    assert!(EncodedCommands::decode_list(&commands.to_list()).is_err());
}

#[test]
fn decision_without_a_copy_has_the_bytes_of_its_command() {
    let policy = crate::PolicyId(3);
    let counters = [crate::CounterId([7; 16])].into_iter().collect();
    let charge = Charge { policy, resolved: crate::Resolved::default(), hits: 2, counters, given: None };
    let mut commands = EncodedCommands::default();
    commands.push_decide(300, std::slice::from_ref(&charge));
    assert_eq!(commands, EncodedCommands::from_iter([Command::Decide { revision: 300, charges: [charge].into() }]));
}

#[test]
fn encoded_outcomes_have_the_bytes_of_a_list_and_end_at_damaged_ones() {
    let outcomes = vec![crate::Outcome::Reset, crate::Outcome::OverridesChanged { revision: 300 }];
    let applied = PartOutcome::Applied(outcomes.iter().cloned().collect());
    let bytes = Bytes::from(encode_outcomes(std::slice::from_ref(&applied)));
    assert_eq!(bytes[..], [&[VERSION, 1, 0][..], &encode(&outcomes)].concat());
    assert_eq!(encode(&applied), bytes[2..]);
    assert_eq!(decode_part_outcome(&bytes), Ok(applied));
    let Ok(PartOutcome::Applied(cut)) = decode_part_outcome(&bytes.slice(..bytes.len() - 1)) else { panic!() };
    assert_eq!((cut.count(), cut.to_vec()), (2, vec![crate::Outcome::Reset]));
    assert_eq!(decode_part_outcome(&encode_outcomes(&[PartOutcome::Done]).into()), Ok(PartOutcome::Done));
}
