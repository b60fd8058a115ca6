//! Splits a JSON body into documents: its lines, or the elements of an array. Most bodies have one.

use super::json_scanner::JsonScanner;

#[derive(Clone, Copy, PartialEq, Eq)]
pub(super) enum JsonSequence {
    Start {
        splits_array: bool,
    },
    /// The rest of the body is one document.
    Whole,
    InLine,
    AfterLine,
    BeforeLine,
    InElement,
    BetweenElements,
    /// Nothing after an invalid part is read, because a client may be able to choose the text of a body that is not JSON.
    Ended,
}

impl JsonSequence {
    /// Reads to the end of the next document. Returns how many bytes it has used, if that end is in this chunk.
    pub fn read(&mut self, chunk: &[u8], scanner: &mut JsonScanner) -> Option<usize> {
        for (at, byte) in chunk.iter().enumerate() {
            *self = match (*self, byte) {
                (Self::Ended, _) => return None,
                (Self::Whole, _) => return read_whole(chunk, scanner),
                (Self::InLine | Self::InElement, _) => return self.read_document(at, chunk, scanner),
                (Self::AfterLine, b'\n') => Self::BeforeLine,
                (unchanged, _) if byte.is_ascii_whitespace() => unchanged,
                (Self::Start { splits_array: true }, b'[') | (Self::BetweenElements, b',') => Self::BetweenElements,
                (Self::BetweenElements, b']') | (Self::AfterLine, _) => Self::Ended,
                // The scanner takes any word for a number, so a text could pass for lines.
                (Self::Start { .. } | Self::BeforeLine, first) if !matches!(first, b'{' | b'[') => {
                    *self = Self::Whole;
                    return read_whole(&chunk[at..], scanner);
                }
                (before, _) => {
                    *self = if before == Self::BetweenElements { Self::InElement } else { Self::InLine };
                    return self.read_document(at, chunk, scanner);
                }
            };
        }
        None
    }

    fn read_document(&mut self, from: usize, chunk: &[u8], scanner: &mut JsonScanner) -> Option<usize> {
        let used = scanner.feed_document(&chunk[from..])?;
        *self = if *self == Self::InElement { Self::BetweenElements } else { Self::AfterLine };
        Some(from + used)
    }
}

fn read_whole(chunk: &[u8], scanner: &mut JsonScanner) -> Option<usize> {
    scanner.feed(chunk);
    None
}
