use std::fs;

use super::*;

fn parse<T: clap::Args>(line: &str) -> T {
    let command = T::augment_args(clap::Command::new("test").no_binary_name(true));
    T::from_arg_matches(&command.try_get_matches_from(line.split_whitespace()).unwrap()).unwrap()
}

#[test]
fn flags_reach_the_pod() {
    for line in [
        "--name=a --search=-b --ended --top=3 --bom --columns=all --output=csv",
        "--ended-after=2027-03-01T00:00:00Z --ended-by=2027-04-01T00:00:00Z --complete --output=json",
        "--adjustments --output=table",
    ] {
        assert_eq!(parse::<AccountsFlags>(line).to_arguments().join(" "), line);
    }
    for line in [
        "--name=a --grant=-7 --id=b --note=c --output=json",
        "--name=a --used=0 --output=text",
        "--name=a --refund=1 --time=2027-03-31T23:59:59.5Z --output=text",
        "--delete --output=text",
    ] {
        assert_eq!(parse::<AdjustFlags>(&format!("alice {line}")).to_arguments().join(" "), line);
    }
}

#[test]
fn run_continues_after_a_gap_and_ends_with_3() {
    let flags = parse("--after a");
    let mut cursor = Cursor::open(&flags).unwrap();
    let mut advice = String::new();
    for (mark, is_empty, code) in [("b missed", true, None), ("c", false, None), ("c", true, Some(3))] {
        let end = PageEnd::of_mark(mark);
        assert_eq!(end.to_mark(), mark);
        assert_eq!(cursor.advance(end, is_empty, |line| advice.push_str(line)).unwrap(), code);
    }
    assert_eq!(advice, "continue with --after c");
}

#[test]
fn file_keeps_the_cursor_and_another_file_is_refused() {
    let folder = tempfile::tempdir().unwrap();
    let path = folder.path().join("cursor");
    fs::write(folder.path().join(format!("cursor.{}.partial", std::process::id())), "of a crash").unwrap();
    let flags = EventsFlags { cursor_file: Some(path.clone()), ..parse("--follow") };
    let mut cursor = Cursor::open(&flags).unwrap();
    assert_eq!(cursor.to_arguments(), ["--output=text"]);
    assert_eq!(cursor.advance(PageEnd::of_mark("a"), true, |line| panic!("{line}")).unwrap(), None);
    assert_eq!(cursor.to_arguments(), ["--after=a", "--output=text", "--follow"]);
    assert_eq!(Cursor::open(&flags).unwrap().after(), Some("a"));
    fs::write(&path, "my notes").unwrap();
    assert!(matches!(Cursor::open(&flags), Err(CursorError::NotACursor(_))));
}
