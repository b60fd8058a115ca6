//! Texts in CSV, for spreadsheets and terminals. Others have chosen them, so none may act as more than text.

/// What begins a formula. Some spreadsheets also accept the full-width forms.
const FORMULA_SIGNS: [char; 8] = ['=', '+', '-', '@', '＝', '＋', '－', '＠'];

pub(super) fn cell(text: &str) -> String {
    let text = text.replace(acts_on_other_text, "\u{fffd}");
    // Where the decimal sign is a comma, spreadsheets begin a cell after each semicolon, in spite of our quotes.
    let parts: Vec<_> =
        text.split(';').map(|part| if is_formula(part) { format!("'{part}") } else { part.to_owned() }).collect();
    format!("\"{}\"", parts.join(";").replace('"', "\"\""))
}

/// An import may drop spaces and quotes at the start of a cell.
fn is_formula(text: &str) -> bool {
    text.trim_start_matches(|sign: char| sign.is_whitespace() || sign == '"').starts_with(FORMULA_SIGNS)
}

/// Control characters, which terminals obey, and those that break a line or change the direction of writing.
fn acts_on_other_text(sign: char) -> bool {
    sign.is_control()
        || matches!(sign, '\u{61c}' | '\u{200e}' | '\u{200f}' | '\u{2028}'..='\u{202e}' | '\u{2066}'..='\u{2069}')
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn no_cell_begins_a_formula() {
        for (text, expected) in [
            ("=2*3", r#""'=2*3""#),
            ("+49", r#""'+49""#),
            ("-x", r#""'-x""#),
            ("@SUM(A1)", r#""'@SUM(A1)""#),
            ("＝2*3", r#""'＝2*3""#),
            ("  =2*3", r#""'  =2*3""#),
            ("user=a;=2*3;b", r#""user=a;'=2*3;b""#),
            ("user=a;\"=2*3", r#""user=a;'""=2*3""#),
            ("\t=2*3", "\"\u{fffd}=2*3\""),
        ] {
            assert_eq!(cell(text), expected);
        }
    }

    #[test]
    fn only_characters_that_act_on_other_text_are_replaced() {
        assert_eq!(cell("a\u{202e}b\u{2067}c\u{2028}d\r\n"), "\"a\u{fffd}b\u{fffd}c\u{fffd}d\u{fffd}\u{fffd}\"");
        assert_eq!(cell("user=-1,+2; é שלום"), "\"user=-1,+2; é שלום\"");
    }
}
