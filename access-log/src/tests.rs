use std::io::Write as _;

use flate2::Compression;
use flate2::write::GzEncoder;

use super::*;

const KEYS: &str = "client_id user method path user_agent host";
const TIME: &str = "[01/Jan/2027:00:00:00 +0000]";
const MICROS: u64 = 1_798_761_600_000_000;

/// The node's normalizers are tested through the command.
fn options(keys: &str, fields: &str) -> Options {
    Options {
        keys: keys.split_whitespace().map(str::to_owned).collect(),
        fields: fields.split_whitespace().map(|field| field.parse().unwrap()).collect(),
        requests_max: 1000,
        normalizers: Normalizers { address: |peer| peer.into(), host: <[u8]>::to_ascii_lowercase },
    }
}

fn read_all(options: &Options, files: &[&[u8]]) -> Result<Log, Error> {
    let mut reader = Reader::new(options)?;
    for (number, mut file) in files.iter().copied().enumerate() {
        reader.add(&format!("{number}.log"), &mut file)?;
    }
    reader.finish()
}

fn paths(files: &[&[u8]]) -> Result<Log, Error> {
    read_all(&options("path", ""), files)
}

fn shown(log: &Log) -> Vec<String> {
    let show = |request: Request<'_>| {
        let values =
            (0..log.columns.len()).map(|key| request.value(key).unwrap_or_default().escape_ascii().to_string());
        values.collect::<Vec<_>>().join("|")
    };
    log.requests().map(show).collect()
}

fn warnings(log: &Log) -> String {
    log.warnings().iter().map(ToString::to_string).collect::<Vec<_>>().join("\n")
}

fn one(line: &str) -> Result<String, Flaw> {
    match read_all(&options(KEYS, ""), &[(line.replace("TIME", TIME) + "\n").as_bytes()]) {
        Ok(log) => Ok(shown(&log).concat()),
        Err(Error::UnknownFormat(line)) => Err(line.flaw),
        Err(other) => panic!("{other}"),
    }
}

fn line(path: &str) -> String {
    format!("192.0.2.1 - - {TIME} \"GET {path} HTTP/1.1\" 200 512 \"-\" \"curl (x)\"\n")
}

fn gzip(text: &str) -> Vec<u8> {
    let mut encoder = GzEncoder::new(Vec::new(), Compression::none());
    encoder.write_all(text.as_bytes()).unwrap();
    encoder.finish().unwrap()
}

#[test]
fn address_and_user_are_found_after_any_leading_fields() {
    for (before, expected) in [
        ("192.0.2.1 - -", "192.0.2.1|"),
        ("192.0.2.1 - \"\"", "192.0.2.1|"),
        ("192.0.2.1 - ", "192.0.2.1|"),
        ("192.0.2.1  -  bob ", "192.0.2.1|bob"),
        ("192.0.2.1 ident bob", "192.0.2.1|bob"),
        ("192.0.2.1 - Ann - B [02/Feb/2020:00:00:00 +0000]", "192.0.2.1|Ann - B [02/Feb/2020:00:00:00 +0000]"),
        ("10.0.0.1:443 2001:db8::1 - bob", "2001:db8::1|bob"),
        ("10.0.0.1:443 a.example - Ann B", "a.example|Ann B"),
        ("a.example ident bob", "a.example|bob"),
        ("\x1b[36mweb-1 | \x1b[0m192.0.2.1 - -", "192.0.2.1|"),
        ("10.0.0.1,192.0.2.1 - -", "192.0.2.1|"),
        ("a,b - -", "a,b|"),
        ("192.0.2.1 a.example - 10.0.0.1", "192.0.2.1|10.0.0.1"),
        ("unix: - -", "unix:|"),
        ("<190>1 2027-01-01T00:00:00Z 10.0.0.1 nginx - - - 192.0.2.1 - -", "192.0.2.1|"),
        ("[pod/a/b] \"x\" {y}\t192.0.2.1 - -", "192.0.2.1|"),
        ("access.log.2.gz:2001:db8::1 - -", "2001:db8::1|"),
    ] {
        assert_eq!(
            one(&format!("{before} TIME \"GET / HTTP/1.1\" 200 5")),
            Ok(format!("{expected}|GET|/||")),
            "{before}"
        );
    }
}

#[test]
fn request_and_user_agent_are_what_the_client_sent() {
    for (after, expected) in [
        (r#""POST /a%20b?c=/d HTTP/2.0" 200 - "-" "a b" "x" 0.1 {"ts":1}"#, "POST|/a%20b|a b"),
        (r#""GET http://a.example:80/b?c HTTP/1.1" 200 5 0.1 "x""#, "GET|/b|"),
        (r#""GET http://a.example?c=/d HTTP/1.1" 200 5"#, "GET|/|"),
        (r#""GET //a/http://b HTTP/1.1" 200 5"#, "GET|//a/http://b|"),
        (r#""OPTIONS * HTTP/1.0" 200 5"#, "OPTIONS|*|"),
        (r#""GET /old" 200 5"#, "GET|/old|"),
        (r#""GET /a b?q="c HTTP/1.1" 200 5 "" "d""#, "GET|/a b|d"),
        (r#""GET /\x22\x5Cx41\xFF HTTP/1.1" 200 5 "-" "\x1B\xzz""#, r#"GET|/\"\\x41\xff|\x1b\\xzz"#),
        (r#""GET /\" HTTP/1.1" 200 5 "\\" "a\" \tb\\""#, r#"GET|/\"|a\" \tb\\"#),
        (r#""GET / HTTP/1.1" 200 5 "-" "shortened by sysl"#, "GET|/|shortened by sysl"),
    ] {
        assert_eq!(one(&format!("::1 - - TIME {after}")), Ok(format!("::1||{expected}|")), "{after}");
    }
}

#[test]
fn junk_and_other_events_are_unreadable() {
    for junk in ["", "-", r"\x16\x03\x01 /", "PRI * HTTP/2.0", "t3 12.2.1", "OPTIONS / RTSP/1.0", "GET  HTTP/1.1"] {
        assert_eq!(one(&format!("::1 - - TIME \"{junk}\" 400 0")), Err(Flaw::Request), "{junk}");
    }
    for (line, flaw) in [
        (r#"::1 - - [31/Feb/2027:00:00:00 +0000] "GET / HTTP/1.1" 200 5"#, Flaw::Format),
        (r#"2027-01-01T00:00:00.1Z stdout F [2027-01-01T00:00:00.000Z] "GET / HTTP/1.1" 200 -"#, Flaw::Format),
        (r#"{"ts":1,"msg":"serving"}"#, Flaw::Request),
        (r#"{"ts":1,"logger":"http.log.error","request":{"method":"GET","uri":"/"}}"#, Flaw::Request),
        (r#"{"start_time":1,"method":null,"downstream_remote_address":"192.0.2.1:1"}"#, Flaw::Request),
        (r#"{"ts":1798761600000,"method":"GET"}"#, Flaw::Time),
        (r#"{"ts":-1,"method":"GET"}"#, Flaw::Time),
        (r#"{"ts":"2027-01-01T00:00:00","method":"GET"}"#, Flaw::Time),
    ] {
        assert_eq!(one(line), Err(flaw), "{line}");
    }
}

#[test]
fn all_spellings_of_a_time_agree() {
    let json = ["1798761600.123", "1.798761600123e9", r#""1798761600.123""#, r#""2027-01-01T05:30:00.123+05:30""#];
    let json = json.map(|time| format!(r#"{{a="b"}} {{"ts":{time},"method":"GET"}}"#));
    let text =
        ["[31/Dec/2026:16:00:00.123 -0800]", "[2027-01-01T00:00:00.123Z]"].map(|time| line("/").replace(TIME, time));
    for line in json.iter().chain(&text) {
        let log = paths(&[line.as_bytes(), b""]).unwrap();
        assert_eq!((*log.span_micros().start(), log.has_whole_seconds()), (MICROS + 123_000, false), "{line}");
    }
    assert!(paths(&[line("/").as_bytes(), json[0].as_bytes()]).unwrap().has_whole_seconds());
}

#[test]
fn fields_take_other_keys_and_json_pointers() {
    let fields = "time=/t remote_address=/ip path=/u uri=path host=/h a=/x~1y/1/n b=/list c=/x~1y/1 typo=user";
    let line = b"{\"t\":1,\"ip\":\"::1\",\"u\":\"/\xff\\u00e9?q\",\"h\":\"A\",\"x/y\":[0,{\"n\":12345678901234567890123}],\"list\":[true]}";
    let log = read_all(&options("client_id uri host a b c unknown", fields), &[line]).unwrap();
    assert_eq!(shown(&log), [r"::1|/\xff\xc3\xa9|a|12345678901234567890123|true||"]);
    assert!(log.is_path(1) && !log.is_path(0));
    let expected =
        [Warning::EmptyField { field: "c=/x~1y/1".into() }, Warning::UnusedField { field: "typo=user".into() }];
    assert_eq!(log.warnings(), expected);
}

#[test]
fn invalid_fields_are_refused() {
    assert_eq!(["a", "=b", "a="].map(|text| text.parse::<Field>().unwrap_err()), [InvalidField::Shape; 3]);
    assert_eq!("time=ts".parse::<Field>(), Err(InvalidField::Time));
    assert_eq!(format!("a={}", "/".repeat(257)).parse::<Field>(), Err(InvalidField::Length));
    assert!(matches!(read_all(&options("", "a=/b a=/c"), &[]), Err(Error::RepeatedField { .. })));
    assert!(matches!(read_all(&options("", "a=b b=a"), &[]), Err(Error::UnknownKey { .. })));
}

#[test]
fn ties_keep_the_order_of_files_and_lines() {
    let at = |number: usize| line(&format!("/{number}")).replace("00 +", &format!("0{} +", number % 2));
    let files = [0..100, 100..200].map(|numbers| numbers.map(at).collect::<String>());
    let log = paths(&files.each_ref().map(String::as_bytes)).unwrap();
    let expected = (0..200).step_by(2).chain((1..200).step_by(2)).map(|number| format!("/{number}"));
    assert_eq!(shown(&log), expected.collect::<Vec<_>>());
}

#[test]
fn line_breaks_and_encodings_change_neither_values_nor_line_numbers() {
    // One of the two runs has a character that spans the decoder's buffers.
    let path = format!("/{0}a{0}", "🦀".repeat(3000));
    let text = format!("\u{feff}{} \njunk\n\0\0\u{feff}{}", line(&path), line("/b"));
    let utf16 = [u16::to_le_bytes, u16::to_be_bytes].map(|bytes| text.encode_utf16().flat_map(bytes).collect());
    for bytes in ["\n", "\r\n", "\r"].map(|end| text.replace('\n', end).into_bytes()).iter().chain(&utf16) {
        let log = read_all(&options("client_id path", ""), &[bytes]).unwrap();
        assert_eq!(log.values(0).collect::<Vec<_>>(), [b"192.0.2.1"]);
        assert!(log.values(1).eq([path.as_bytes(), b"/b"]));
        assert_eq!(warnings(&log), "0.log:3: the line is in no known format; unreadable lines are left out (1 in all)");
    }
}

#[test]
fn last_line_is_unreadable_wherever_it_is_cut() {
    for line in [line("/a"), "{\"ts\":1,\"request\":{\"method\":\"GET\"},\"size\":1}\n".to_owned()] {
        for length in 1..line.len() {
            let log = paths(&[format!("{line}{}", &line[..length]).as_bytes()]).unwrap();
            let expected = if length == line.len() - 1 { (2, 0) } else { (1, 1) };
            assert_eq!((log.requests().len(), log.unreadable()), expected, "{}", &line[..length]);
        }
    }
}

#[test]
fn gzip_is_read_up_to_a_cut_but_refused_if_damaged() {
    let first = gzip(&line("/a"));
    let mut both = [first.clone(), gzip(&(line("/b") + &line("/c")))].concat();
    assert_eq!(shown(&paths(&[&both]).unwrap()), ["/a", "/b", "/c"]);
    let cut = paths(&[&both[..both.len() - 20]]).unwrap();
    assert_eq!((shown(&cut).concat().as_str(), cut.unreadable()), ("/a/b", 1));
    for length in (2..both.len()).filter(|length| *length != first.len()) {
        let log = paths(&[&first, &both[..length]]).unwrap();
        assert_eq!(log.warnings().first(), Some(&Warning::CutGzip { file: "1.log".into() }), "{length}");
    }
    both[20] ^= 1;
    assert!(matches!(paths(&[&both]), Err(Error::Read { .. })));
    assert!(paths(&[b"\x28\xb5\x2f\xfd"]).unwrap_err().to_string().contains("zstdcat"));
}

#[test]
fn length_of_a_line_and_number_of_requests_are_bounded() {
    let of_length = |length: usize| line(&"/".repeat(length + 1 - line("").len()));
    let log = paths(&[[LINE_BYTES_MAX, LINE_BYTES_MAX + 1, 100].map(of_length).concat().as_bytes()]).unwrap();
    assert_eq!(log.requests().len(), 2);
    assert!(warnings(&log).starts_with("0.log:2: the line is longer than 1 MiB"));
    let full = line("/").repeat(1000);
    assert_eq!(paths(&[full.as_bytes()]).unwrap().requests().len(), 1000);
    assert!(matches!(paths(&[full.as_bytes(); 2]), Err(Error::TooManyRequests { line: 1, .. })));
}

#[test]
fn file_in_no_known_format_is_refused_even_among_good_ones() {
    let good = line("/");
    let error = paths(&[good.as_bytes(), b"\na,b\n"]).unwrap_err().to_string();
    assert!(error.starts_with("1.log:2: the line is in no known format"), "{error}");
    // Rotation can leave such files.
    assert_eq!(paths(&[good.as_bytes(), b"", b"192.0", line("junk").as_bytes()]).unwrap().unreadable(), 2);
    assert!(matches!(paths(&[b"", b"\n"]), Err(Error::Empty { .. })));
}
