//! Path templates, and the paths that gateways send.

use quorate_limits::{Algorithm, Descriptor, KeyMatch, PathTemplate, Policy, Request, ValueMatch};

use crate::entry::Entry;
use crate::sample::policy;

const KEY: &str = "path";

/// A template in the first line, and then a path. The index of templates must agree with the single condition.
pub fn match_path(bytes: &[u8]) {
    let mut lines = bytes.splitn(2, |byte| *byte == b'\n');
    let Ok(template) = PathTemplate::parse(&String::from_utf8_lossy(lines.next().unwrap_or_default())) else { return };
    let path = lines.next().unwrap_or_default();
    let condition = KeyMatch { key: KEY.to_owned(), value: ValueMatch::Template(template) };
    let policy = Policy { matches: vec![condition.clone()], count_by: Vec::new(), ..policy(Algorithm::FixedWindow) };
    let rules = Entry::with_policy(policy).state.rules();
    let mut descriptor = Descriptor::of([(KEY, "shortened")]);
    descriptor.whole_paths.add(KEY, path);
    let request = Request::of("default", descriptor);
    let charges = rules.match_request(&request).charges.len();
    assert!(charges == 1 || !rules.has_too_long_path(&request), "a path escapes by its length");
    if let Ok(path) = std::str::from_utf8(path) {
        assert!(charges == usize::from(condition.holds(Some(path))), "the index and the condition differ");
    }
}
