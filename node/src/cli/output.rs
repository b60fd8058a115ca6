//! All that commands print passes through here.
//!
//! Names and messages come from other clients, nodes and files, so characters that a terminal would obey are escaped.
//! The macros replace those of the standard library in `cli`: no command can forget this, or panic when nobody reads
//! its output. They keep line breaks, so pass a text that must stay on its line through [`escaped`] first.

use std::fmt::{self, Write as _};
use std::io::{self, Write as _};
use std::sync::OnceLock;

macro_rules! print {
    ($($text:tt)*) => { $crate::cli::output::print(format_args!($($text)*)) };
}

macro_rules! println {
    () => { print!("\n") };
    ($($text:tt)*) => { print!("{}\n", format_args!($($text)*)) };
}

macro_rules! eprint {
    ($($text:tt)*) => { $crate::cli::output::warn(format_args!($($text)*)) };
}

macro_rules! eprintln {
    () => { eprint!("\n") };
    ($($text:tt)*) => { eprint!("{}\n", format_args!($($text)*)) };
}

/// Moves the cursor to the top left and clears the screen.
const CLEAR: &str = "\x1b[H\x1b[2J";

/// The first failure of the standard output.
static FAILURE: OnceLock<io::Error> = OnceLock::new();

/// Whether a character moves the cursor, begins a control sequence, or changes the direction of the text.
fn is_obeyed(c: char) -> bool {
    c.is_control()
        || matches!(c, '\u{61c}' | '\u{200e}'..='\u{200f}' | '\u{2028}'..='\u{202e}' | '\u{2066}'..='\u{2069}')
}

/// What an escaped text is read as.
#[derive(Clone, Copy)]
enum Form {
    Line,
    Lines,
    /// Lines whose escapes mean the same characters in JSON.
    Json,
}

fn escape(text: &str, form: Form) -> String {
    let mut shown = String::with_capacity(text.len());
    for (at, c) in text.char_indices() {
        let is_layout = matches!(c, '\n' | '\t') || text[at..].starts_with("\r\n");
        let _ = match form {
            Form::Lines | Form::Json if is_layout => shown.write_char(c),
            _ if !is_obeyed(c) => shown.write_char(c),
            Form::Json => write!(shown, "\\u{:04x}", u32::from(c)),
            Form::Line | Form::Lines => write!(shown, "{}", c.escape_unicode()),
        };
    }
    shown
}

/// Somebody else's text as a part of one line.
pub(super) fn escaped(text: &str) -> String {
    escape(text, Form::Line)
}

pub(super) fn print(text: fmt::Arguments<'_>) {
    write(&escape(&text.to_string(), Form::Lines));
}

/// Prints the body of a response as a line. JSON keeps its meaning.
pub(super) fn print_body(body: &[u8]) {
    print_json(&(String::from_utf8_lossy(body) + "\n"));
}

/// Prints JSON or a part of it, which keeps its meaning.
pub(super) fn print_json(text: &str) {
    write(&escape(text, Form::Json));
}

/// Shows `kubectl quorate` that the output is complete, and passes it a line. No other text contains a NUL.
pub(super) fn print_end_mark(line: &str) {
    write(&format!("\0{}\n", escaped(line)));
}

/// Replaces what the terminal shows.
pub(super) fn print_screen(text: &str) {
    write(&format!("{CLEAR}{}", escape(text, Form::Lines)));
}

fn write(text: &str) {
    let mut out = io::stdout().lock();
    if let Err(error) = out.write_all(text.as_bytes()).and_then(|()| out.flush()) {
        FAILURE.get_or_init(|| error);
    }
}

/// Writes to the standard error. If that fails, there is no place to say so.
pub(super) fn warn(text: fmt::Arguments<'_>) {
    let _ = io::stderr().write_all(escape(&text.to_string(), Form::Lines).as_bytes());
}

/// Like [`warn`], for the error that ends a node. It follows the lines of the log, and never waits.
pub(super) fn warn_in_log(text: fmt::Arguments<'_>) {
    quorate_logging::print_fatal(&escape(&text.to_string(), Form::Lines));
}

/// Why some of the standard output was not written.
pub(super) fn failure() -> Option<&'static io::Error> {
    FAILURE.get()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn characters_that_a_terminal_obeys_are_escaped() {
        let text = "é\u{1b}[2J\u{9b}\r\u{7f}\u{61c}\u{202e}\u{2067}\u{2028}\t\r\n";
        let obeyed = r"é\u{1b}[2J\u{9b}\u{d}\u{7f}\u{61c}\u{202e}\u{2067}\u{2028}";
        assert_eq!(escaped(text), format!(r"{obeyed}\u{{9}}\u{{d}}\u{{a}}"));
        assert_eq!(escape(text, Form::Lines), format!("{obeyed}\t\r\n"));
    }

    #[test]
    fn escaped_json_has_the_same_value() {
        let value = serde_json::json!({"owner": "\\\u{9b}2J\u{202e}\n"});
        let shown = escape(&format!("{value:#}"), Form::Json);
        assert!(shown.is_ascii(), "{shown}");
        assert_eq!(serde_json::from_str::<serde_json::Value>(&shown).unwrap(), value);
    }
}
