use proptest::prelude::*;

use super::*;

const ENTRY: &str = r#"{"key":"client_id","value":"alice"}"#;
/// As programs write them: compact, with spaces, indented, and with the fields in another order.
const USUAL: [&str; 5] = [
    r#"{"descriptors":[[{"key":"client_id","value":"alice"}]]}"#,
    r#"{"domain": "shöp", "descriptors": [[{"key": "a", "value": ""}, {"key": "b", "value": "{"}]], "hits": 20}"#,
    r#"{"checks":[{"descriptors":[[{"key":"a","value":"b"}],[{"key":"c","value":"d"}]],"hits":0,"domain":"x"}]}"#,
    "{\r\n\t\"checks\" : [ {\"hits\":9223372036854775807 , \"descriptors\":[[{\"key\":\"a\",\"value\":\"b\"}]]} ]\n}\n",
    r#"{"checks":[{"descriptors":[[{"key":"a","value":"1"}]]},{"domain":"","descriptors":[[{"key":"a","value":"2"}]]}]}"#,
];
const PIECES: [&str; 24] = [
    "",
    " ",
    "\n",
    "\u{c}",
    "\0",
    "\"",
    "\\",
    r"\n",
    ",",
    ":",
    "{",
    "}",
    "[",
    "]",
    "0",
    "9",
    "-",
    ".5",
    "e2",
    "null",
    r#""hits":3,"#,
    r#""domain":"d","#,
    r#""id":"i","#,
    r#""descriptors":[[{"key":"k","value":"v"}]],"#,
];

#[test]
fn usual_bodies_are_read_as_serde_reads_them() {
    for body in USUAL {
        assert!(PlainChecks::read(body.as_bytes()).unwrap().is_parsed_from(body.as_bytes()), "{body}");
    }
}

#[test]
fn any_single_change_is_read_as_serde_reads_it_or_not_at_all() {
    for body in USUAL {
        for (at, removed) in (0..body.len()).flat_map(|at| [(at, 0), (at, 1)]) {
            for piece in PIECES {
                let changed = [&body.as_bytes()[..at], piece.as_bytes(), &body.as_bytes()[at + removed..]].concat();
                if let Some(checks) = PlainChecks::read(&changed) {
                    assert!(checks.is_parsed_from(&changed), "{}", String::from_utf8_lossy(&changed));
                }
            }
        }
    }
}

#[test]
fn lists_are_read_up_to_their_maximum() {
    let list = |item: &str, count| format!("[{}]", vec![item; count].join(","));
    let check = |descriptors, entries| format!(r#"{{"descriptors":{}}}"#, list(&list(ENTRY, entries), descriptors));
    let batch = |checks| format!(r#"{{"checks":{}}}"#, list(&check(1, 1), checks));
    for body in [check(DESCRIPTORS_MAX, ENTRIES_MAX), batch(CHECKS_MAX)] {
        assert!(PlainChecks::read(body.as_bytes()).unwrap().is_parsed_from(body.as_bytes()));
    }
    for body in [check(DESCRIPTORS_MAX + 1, 1), check(1, ENTRIES_MAX + 1), batch(CHECKS_MAX + 1)] {
        assert_eq!(PlainChecks::read(body.as_bytes()), None);
    }
}

proptest! {
    #[test]
    fn several_changes_are_read_as_serde_reads_them_or_not_at_all(
        body in prop::sample::select(&USUAL),
        changes in prop::collection::vec((any::<prop::sample::Index>(), 0..20_usize, prop::sample::select(&PIECES)), 1..4),
    ) {
        let mut body = body.as_bytes().to_vec();
        for (at, removed, piece) in changes {
            let at = at.index(body.len() + 1);
            body.splice(at..body.len().min(at + removed), piece.bytes());
        }
        if let Some(checks) = PlainChecks::read(&body) {
            prop_assert!(checks.is_parsed_from(&body));
        }
    }
}
