//! Aligns texts in columns.

use std::fmt::Write as _;

use super::output::escaped;

/// A longer cell would push the next column off the screen. The last column may be longer.
const CELL_CHARS_MAX: usize = 60;

/// One line for each row, with two spaces between columns. Numbers are aligned to the right. Characters that a terminal
/// would obey are escaped, because clients choose their names.
pub(super) fn columns(rows: &[Vec<String>]) -> String {
    let rows: Vec<Vec<_>> = rows
        .iter()
        .map(|row| row.iter().enumerate().map(|(at, cell)| shown(cell, at + 1 == row.len())).collect())
        .collect();
    let count = rows.iter().map(Vec::len).max().unwrap_or(0);
    let cells = |column: usize| rows.iter().filter_map(move |row| row.get(column));
    let widths: Vec<_> = (0..count).map(|column| cells(column).map(|cell| cell.chars().count()).max()).collect();
    // The first row may be a header.
    let is_number = |cell: &String| {
        cell.is_empty()
            || cell == "-"
            || cell.trim_start_matches(">= ").trim_start_matches('-').starts_with(|c: char| c.is_ascii_digit())
    };
    let right: Vec<_> = (0..count).map(|column| column > 0 && cells(column).skip(1).all(is_number)).collect();
    let mut text = String::new();
    for row in rows {
        let mut line = String::new();
        for (column, cell) in row.iter().enumerate() {
            let width = widths[column].unwrap_or(0);
            let _ = if right[column] { write!(line, "{cell:>width$}  ") } else { write!(line, "{cell:width$}  ") };
        }
        text += line.trim_end();
        text.push('\n');
    }
    text
}

fn shown(cell: &str, is_last: bool) -> String {
    let mut text = escaped(cell);
    if let Some((end, _)) = text.char_indices().nth(CELL_CHARS_MAX).filter(|_| !is_last) {
        text.truncate(end);
        text.push('…');
    }
    text
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn numbers_are_aligned_to_the_right() {
        let rows = [["NAME", "HITS", "NOTE"], ["ä", "5", "a"], ["long", "1200", ""]];
        let rows = rows.map(|row| row.map(str::to_owned).to_vec());
        assert_eq!(columns(&rows), "NAME  HITS  NOTE\nä        5  a\nlong  1200\n");
    }

    #[test]
    fn names_of_clients_cannot_control_the_terminal() {
        let row = vec!["\u{1b}[31m\n\u{202e}".to_owned(), "x".repeat(70), "y".repeat(70)];
        let expected = format!("\\u{{1b}}[31m\\u{{a}}\\u{{202e}}  {}…  {}\n", "x".repeat(60), "y".repeat(70));
        assert_eq!(columns(&[row]), expected);
    }
}
