//! Splits an AWS event stream into frames, and scans the payload of each as one JSON document.
//!
//! A frame has its length, the length of its headers, a checksum, the headers, the payload and another checksum. The client
//! verifies the checksums.

use base64::Engine as _;
use base64::prelude::BASE64_STANDARD;

use super::json_scanner::JsonScanner;

const PRELUDE_BYTES: usize = 12;
const CHECKSUM_BYTES: usize = 4;
/// Bedrock's `InvokeModel` wraps each event of the model so, in base64.
const WRAPPER: &[u8] = br#"{"bytes":""#;

pub(super) struct AwsFrames {
    part: Part,
    /// What has arrived of the prelude, or of a group of four characters in base64.
    held: Vec<u8>,
    payload: Payload,
}

#[derive(Clone, Copy)]
enum Part {
    Prelude,
    /// Each with the bytes that are left of it.
    Headers {
        left: usize,
        payload: usize,
    },
    Payload(usize),
    Checksum(usize),
    Invalid,
}

#[derive(Clone, Copy)]
enum Payload {
    /// So far it is this many bytes of [`WRAPPER`].
    Start(usize),
    Plain,
    Base64,
    AfterBase64,
}

impl Default for AwsFrames {
    fn default() -> Self {
        Self { part: Part::Prelude, held: Vec::new(), payload: Payload::Start(0) }
    }
}

impl AwsFrames {
    /// Reads to the end of the next frame. Returns how many bytes it has used, if that end is in this chunk.
    pub fn read(&mut self, chunk: &[u8], scanner: &mut JsonScanner) -> Option<usize> {
        let mut rest = chunk;
        while !rest.is_empty() {
            let wanted = match self.part {
                Part::Prelude => PRELUDE_BYTES - self.held.len(),
                Part::Headers { left, .. } | Part::Payload(left) | Part::Checksum(left) => left,
                Part::Invalid => return None,
            };
            let piece;
            (piece, rest) = rest.split_at(wanted.min(rest.len()));
            self.part = match (self.part, wanted - piece.len()) {
                (Part::Headers { payload, .. }, 0) => Part::Payload(payload),
                (Part::Headers { payload, .. }, left) => Part::Headers { left, payload },
                (Part::Payload(_), left) => {
                    self.read_payload(piece, scanner);
                    if left == 0 { Part::Checksum(CHECKSUM_BYTES) } else { Part::Payload(left) }
                }
                (Part::Checksum(_), 0) => {
                    self.held.clear();
                    (self.part, self.payload) = (Part::Prelude, Payload::Start(0));
                    return Some(chunk.len() - rest.len());
                }
                (Part::Checksum(_), left) => Part::Checksum(left),
                (Part::Prelude | Part::Invalid, left) => {
                    self.held.extend_from_slice(piece);
                    if left == 0 { self.end_prelude().unwrap_or(Part::Invalid) } else { Part::Prelude }
                }
            };
        }
        None
    }

    fn end_prelude(&mut self) -> Option<Part> {
        let length = |at: usize| usize::try_from(u32::from_be_bytes(*self.held.get(at..)?.first_chunk()?)).ok();
        let total = length(0)?;
        let headers = length(4)?;
        self.held.clear();
        Some(Part::Headers {
            left: headers,
            payload: total.checked_sub(PRELUDE_BYTES + CHECKSUM_BYTES)?.checked_sub(headers)?,
        })
    }

    fn read_payload(&mut self, piece: &[u8], scanner: &mut JsonScanner) {
        for (at, &byte) in piece.iter().enumerate() {
            match self.payload {
                Payload::Start(count) if WRAPPER[count] == byte => {
                    self.payload = if count + 1 == WRAPPER.len() { Payload::Base64 } else { Payload::Start(count + 1) };
                }
                Payload::Start(_) if byte.is_ascii_whitespace() => {}
                Payload::Start(count) => {
                    self.payload = Payload::Plain;
                    scanner.feed(&WRAPPER[..count]);
                    return scanner.feed(&piece[at..]);
                }
                Payload::Plain => return scanner.feed(&piece[at..]),
                Payload::Base64 if byte == b'"' => self.payload = Payload::AfterBase64,
                // A slash may be escaped.
                Payload::Base64 if byte == b'\\' => {}
                Payload::Base64 => self.decode(byte, scanner),
                Payload::AfterBase64 => return,
            }
        }
    }

    fn decode(&mut self, character: u8, scanner: &mut JsonScanner) {
        self.held.push(character);
        if self.held.len() == 4 {
            let mut decoded = [0; 3];
            match BASE64_STANDARD.decode_slice(&self.held, &mut decoded) {
                Ok(count) => scanner.feed(&decoded[..count]),
                Err(_) => self.payload = Payload::AfterBase64,
            }
            self.held.clear();
        }
    }
}
