//! Input beyond a bound is refused while it is parsed. This is a program of its own, because it counts all allocations.

use peak_alloc::PeakAlloc;
use quorate_api::http::{BootstrapBody, CheckRequest, HoldBody, parse_body};
use quorate_api::{files, parse_override_batch, parse_policy, parse_policy_set};

#[global_allocator]
static MEMORY: PeakAlloc = PeakAlloc;

/// Returns the error.
type Parser = fn(&[u8]) -> Option<String>;

#[test]
fn input_beyond_a_bound_is_refused_within_five_times_its_size() {
    let check: Parser = |bytes| CheckRequest::parse(bytes).err().map(|error| error.to_string());
    let hold: Parser = |bytes| parse_body::<HoldBody>(bytes).err().map(|error| error.to_string());
    let members: Parser = |bytes| parse_body::<BootstrapBody>(bytes).err().map(|error| error.to_string());
    let yaml: Parser = |bytes| parse_policy(bytes, true).err().map(|errors| errors[0].to_string());
    let json: Parser = |bytes| parse_policy(bytes, false).err().map(|errors| errors[0].to_string());
    let set: Parser = |bytes| parse_policy_set(bytes).err().map(|error| format!("{error:?}"));
    let batch: Parser = |bytes| parse_override_batch(bytes).err().map(|errors| errors[0].to_string());
    let file: Parser = |bytes| files::parse_files([("a.yaml", bytes)]).err().map(|errors| errors[0].to_string());
    let list =
        |start: &str, item: &str, count: usize, end: &str| format!("{start}{}{end}", vec![item; count].join(","));
    let entry = r#"{"key":"","value":""}"#;
    for (parse, input, expected) in [
        (check, list(r#"{"descriptors":["#, "[]", 300_000, "]}"), "descriptors: has 300000 entries; give 1 to 16"),
        (check, list(r#"{"id":null,"descriptors":[["#, entry, 50_000, "]]}"), "descriptors[0]: has 50000 entries"),
        (check, list(r#"{"checks":["#, r#"{"descriptors":[]}"#, 50_000, "]}"), "50000 checks are too many"),
        (check, list(r#"{"requests":["#, "0", 500_000, "]}"), "500000 checks are too many"),
        (check, list(r#"{"descriptors":["#, "1e15", 200_000, "]}"), "descriptors[0]: must be a list"),
        (hold, list(r#"{"descriptors":["#, "[]", 80_000, "]}"), "descriptors: has 80000 entries"),
        (members, list(r#"{"members":["#, r#"{"id":"1","name":""}"#, 50_000, "]}"), "members: has 50000 entries"),
        (yaml, "- ".repeat(200_000), "more than 128 levels"),
        (yaml, "- a\n".repeat(200_000), "more than 120000 items"),
        (yaml, "a:\n".repeat(300_000), "more than 120000 items"),
        (file, list("[", "a", 400_000, "]"), "more than 120000 items"),
        (file, list(r#"{"a":["#, "0", 400_000, "]}"), "more than 120000 items"),
        (json, list("[", "0", 400_000, "]"), "more than 120000 items"),
        (set, list(r#"{"policies":["#, "0", 500_000, "]}"), "TooMany"),
        (set, list(r#"{"policies":[["#, "0", 500_000, "]]}"), "more than 120000 items"),
        (set, list(r#"{"policies":[],"overrides":["#, "0", 900_000, "]}"), "takes at most 200000 overrides"),
        (batch, list(r#"{"delete":["#, "0", 900_000, "]}"), "delete: has 900000 entries"),
    ] {
        let before = MEMORY.current_usage();
        MEMORY.reset_peak_usage();
        let error = parse(input.as_bytes()).unwrap_or_default();
        let (used, start) = (input.len() + MEMORY.peak_usage() - before, &input[..30]);
        assert!(error.contains(expected), "{start}: {error}");
        assert!(used <= 5 * input.len(), "{start}: {used} bytes for {}", input.len());
    }
}
