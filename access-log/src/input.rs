//! Undoes the compression and encoding of a stream. Its first bytes decide, because standard input has no file name.

use std::collections::VecDeque;
use std::io::{self, BufRead, BufReader, Cursor, Read};

use flate2::read::MultiGzDecoder;

const BUFFER_BYTES: usize = 64 << 10;
const MAGIC_BYTES: u64 = 4;

type Stream<'a> = Box<dyn Read + 'a>;

/// Reading the result fails with `UnexpectedEof` where gzip data is cut off.
pub fn decoded<'a>(stream: Stream<'a>) -> io::Result<BufReader<Stream<'a>>> {
    let (magic, stream) = peek(decompressed(stream)?)?;
    let stream: Stream<'a> = match magic[..] {
        [0xff, 0xfe, ..] => Box::new(Utf16::new(stream, u16::from_le_bytes)),
        [0xfe, 0xff, ..] => Box::new(Utf16::new(stream, u16::from_be_bytes)),
        _ => stream,
    };
    Ok(BufReader::with_capacity(BUFFER_BYTES, stream))
}

fn decompressed(stream: Stream<'_>) -> io::Result<Stream<'_>> {
    let (magic, stream) = peek(stream)?;
    let command = match &magic[..] {
        [0x1f, 0x8b, ..] => return Ok(Box::new(MultiGzDecoder::new(stream))),
        b"\x28\xb5\x2f\xfd" => "zstdcat",
        b"\xfd7zX" => "xzcat",
        [b'B', b'Z', b'h', b'1'..=b'9'] => "bzcat",
        b"PK\x03\x04" => "unzip -p",
        _ => return Ok(stream),
    };
    Err(io::Error::other(format!("it is compressed, but not with gzip; pipe `{command} FILE` into --log -")))
}

/// The first bytes, and a stream that still begins with them.
fn peek(mut stream: Stream<'_>) -> io::Result<(Vec<u8>, Stream<'_>)> {
    let mut magic = Vec::new();
    stream.by_ref().take(MAGIC_BYTES).read_to_end(&mut magic)?;
    Ok((magic.clone(), Box::new(Cursor::new(magic).chain(stream))))
}

/// Converts to UTF-8. Windows PowerShell writes UTF-16 for `kubectl logs > FILE`.
struct Utf16<'a> {
    stream: BufReader<Stream<'a>>,
    unit: fn([u8; 2]) -> u16,
    /// The start of a character whose end has not been read.
    partial: Vec<u8>,
    converted: VecDeque<u8>,
}

impl<'a> Utf16<'a> {
    fn new(stream: Stream<'a>, unit: fn([u8; 2]) -> u16) -> Self {
        Self { stream: BufReader::new(stream), unit, partial: Vec::new(), converted: VecDeque::new() }
    }
}

impl Read for Utf16<'_> {
    fn read(&mut self, buffer: &mut [u8]) -> io::Result<usize> {
        while self.converted.is_empty() && !self.stream.fill_buf()?.is_empty() {
            self.partial.extend(self.stream.buffer());
            self.stream.consume(self.stream.buffer().len());
            let mut units: Vec<u16> = self.partial.as_chunks().0.iter().copied().map(self.unit).collect();
            let is_high_surrogate = |unit: &mut u16| (0xd800..0xdc00).contains(unit);
            units.pop_if(is_high_surrogate);
            self.partial.drain(..2 * units.len());
            self.converted = String::from_utf16_lossy(&units).into_bytes().into();
        }
        self.converted.read(buffer)
    }
}
