//! The access logs of `ratelimiter replay`. A gateway's clients choose much of their content.

use quorate_access_log::{Normalizers, Options, Reader, Request};
use quorate_node_server::{normalized_address, normalized_host};

const KEYS: [&str; 7] = ["path", "client_id", "method", "user", "user_agent", "host", "tenant"];
const FIRST_LINE: &[u8] = b"::1 - - [01/Jan/2027:00:00:00 +0000] \"GET / HTTP/1.1\" 200 5\n";

/// The input follows a valid line. So it is never refused, nor taken for gzip, which would exceed the bound on memory.
pub fn read_log(bytes: &[u8]) {
    let options = Options {
        keys: KEYS.map(str::to_owned).into(),
        fields: vec!["tenant=/a/1/b".parse().expect("the field is valid")],
        requests_max: u32::MAX,
        normalizers: Normalizers { address: normalized_address, host: normalized_host },
    };
    let text = [FIRST_LINE, bytes].concat();
    let mut reader = Reader::new(&options).expect("the options are valid");
    reader.add("log", &mut text.as_slice()).expect("no line spoils a log");
    let log = reader.finish().expect("the first line is a request");

    let lines = text.split(|byte| matches!(byte, b'\n' | b'\r'));
    let not_blank = lines.clone().filter(|line| line.iter().any(u8::is_ascii_graphic));
    let counted = log.requests().len() + usize::try_from(log.unreadable()).expect("the input is in memory");
    assert!((not_blank.count()..=lines.count()).contains(&counted), "a line is lost, or counted twice");
    assert!(log.requests().is_sorted_by_key(Request::time_micros));
    assert!(log.values(0).all(|path| !path.contains(&b'?')), "a path has a query");
    let mut values = log.requests().flat_map(|request| (0..KEYS.len()).filter_map(move |key| request.value(key)));
    assert!(values.all(|value| !matches!(value, b"" | b"-")), "an absent value is stored");
}
