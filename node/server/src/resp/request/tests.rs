use super::*;
use crate::resp::fuzz::commands;

/// The commands with `|` between their words, which are the same however the input is cut into pieces.
fn parsed(input: &str) -> (Vec<String>, Option<ProtocolError>) {
    let whole = commands(input.as_bytes(), usize::MAX, CommandBounds::AUTHENTICATED);
    for step in [1, 3] {
        assert_eq!(commands(input.as_bytes(), step, CommandBounds::AUTHENTICATED), whole, "pieces of {step}");
    }
    (whole.0.iter().map(|words| String::from_utf8_lossy(&words.join(&b'|')).into_owned()).collect(), whole.1)
}

#[test]
fn arrays_and_inline_commands_follow_each_other() {
    let input = "*2\r\n$4\r\nINCR\r\n$3\r\na\r\n\r\nGET  b\r\n\n*0\r\n*-1\r\n*1\r\n$0\r\n\r\nPING\n*1\r\n$4\r\nPI";
    let expected = ["INCR|a\r\n", "GET|b", "", "", "", "", "PING"];
    assert_eq!(parsed(input), (expected.map(str::to_owned).into(), None));
}

#[test]
fn inline_words_may_be_quoted_as_in_redis_cli() {
    for (line, expected) in [
        (r#"a "b c" 'd e' """#, "a|b c|d e|"),
        (r#""\x41\n\"\q\xZZ""#, "A\n\"qxZZ"),
        (r"'it\'s \n'", r"it's \n"),
        (r#"a"b c""#, "ab c"),
    ] {
        assert_eq!(parsed(&format!("{line}\r\n")), (vec![expected.to_owned()], None));
    }
    for line in [r#""a"#, "'a", r#""a"b"#, r#""a\"#] {
        assert_eq!(parsed(&format!("{line}\n")).1, Some(ProtocolError::UnbalancedQuotes), "{line}");
    }
}

#[test]
fn anything_but_a_flat_array_within_bounds_is_refused_at_its_header() {
    let bounds = CommandBounds::AUTHENTICATED;
    for (input, expected) in [
        ("*1\r\n*", ProtocolError::NotBulk(b'*')),
        ("*1\r\n:", ProtocolError::NotBulk(b':')),
        ("*1\r\n$1073741824\r\n", ProtocolError::TooLong(bounds)),
        ("*1\r\n$9223372036854775807\r\n", ProtocolError::TooLong(bounds)),
        ("*1\r\n$-1\r\n", ProtocolError::InvalidLength),
        ("*1\r\n$01\r\n", ProtocolError::InvalidLength),
        ("*1\r\n$1\r\nabc", ProtocolError::InvalidLength),
        ("*65537\r\n", ProtocolError::TooManyWords(bounds)),
        ("*x\r\n", ProtocolError::InvalidCount),
        ("*\n", ProtocolError::InvalidCount),
        ("*1\n", ProtocolError::InvalidCount),
        (&format!("*{}", "1".repeat(31)), ProtocolError::InvalidCount),
        (&"a".repeat(INLINE_BYTES_MAX), ProtocolError::InlineTooLong),
    ] {
        assert_eq!(parsed(input), (vec![], Some(expected)), "{input:.40}");
    }
}

#[test]
fn longest_command_is_read_byte_by_byte_in_linear_time() {
    let input = format!("*65536\r\n{}", "$9\r\n123456789\r\n".repeat(65_536));
    let (commands, error) = commands(input.as_bytes(), 1, CommandBounds::AUTHENTICATED);
    assert_eq!((commands.len(), commands[0].len(), error), (1, 65_536, None));
}

#[test]
fn bounds_are_smaller_before_authentication() {
    let error = |input: &str| commands(input.as_bytes(), 1, CommandBounds::UNAUTHENTICATED).1.unwrap().to_string();
    assert_eq!(error("*11\r\n"), "unauthenticated multibulk length; a command may have 10 words");
    assert_eq!(error("*1\r\n$4096\r\n"), "unauthenticated bulk length; a command may have 4096 bytes");
}

#[test]
fn integers_have_only_one_form() {
    for text in ["0", "-1", "9223372036854775807", "-9223372036854775808"] {
        assert_eq!(integer(text.as_bytes()), Some(text.parse().unwrap()));
    }
    for text in ["", "-", "-0", "+1", "01", " 1", "1 ", "1.0", "1e3", "9223372036854775808"] {
        assert_eq!(integer(text.as_bytes()), None, "{text}");
    }
}
