//! Protocol Buffers with small buffers. tonic's own allocate 8 KiB for each request, and again for its response.

use std::marker::PhantomData;

use bytes::Buf as _;
use prost::Message;
use prost::encoding::{DecodeContext, WireType, decode_key, decode_varint, skip_field};
use tonic::Status;
use tonic::codec::{BufferSettings, DecodeBuf, Decoder};
use tonic_prost::{ProstDecoder, ProstEncoder};

/// Enough for the usual message. A buffer grows for a larger one.
const BUFFER_BYTES: usize = 512;
/// tonic's default. It only matters for streams.
const YIELD_BYTES: usize = 32 << 10;
/// The most fields in a request and its descriptors. One of 2 bytes takes 80 in memory, so the length alone is no bound.
const FIELDS_MAX: usize = 16_384;
/// The number of `descriptors` in a request.
const DESCRIPTORS_TAG: u32 = 2;

#[derive(Default)]
pub(super) struct Codec<Sent, Received>(PhantomData<(Sent, Received)>);

impl<Sent: Message + 'static, Received: Message + Default + 'static> tonic::codec::Codec for Codec<Sent, Received> {
    type Encode = Sent;
    type Decode = Received;
    type Encoder = ProstEncoder<Sent>;
    type Decoder = BoundedDecoder<Received>;

    fn encoder(&mut self) -> Self::Encoder {
        ProstEncoder::new(BufferSettings::new(BUFFER_BYTES, YIELD_BYTES))
    }

    fn decoder(&mut self) -> Self::Decoder {
        BoundedDecoder(ProstDecoder::new(BufferSettings::new(BUFFER_BYTES, YIELD_BYTES)))
    }
}

pub(super) struct BoundedDecoder<Received>(ProstDecoder<Received>);

impl<Received: Message + Default> Decoder for BoundedDecoder<Received> {
    type Item = Received;
    type Error = Status;

    fn decode(&mut self, message: &mut DecodeBuf<'_>) -> Result<Option<Received>, Status> {
        if has_too_many_fields(message.chunk()) {
            return Err(Status::out_of_range(format!("the request has more than {FIELDS_MAX} fields")));
        }
        self.0.decode(message)
    }

    fn buffer_settings(&self) -> BufferSettings {
        self.0.buffer_settings()
    }
}

/// Finds out without allocating. A field has at least two bytes, so a usual message is not even read.
pub(super) fn has_too_many_fields(message: &[u8]) -> bool {
    message.len() > 2 * FIELDS_MAX && count_fields(message, 1) > FIELDS_MAX
}

/// Counts the fields of a message, and those of its descriptors down to `depth`. Stops where it is invalid.
fn count_fields(mut message: &[u8], depth: u32) -> usize {
    let mut count = 0;
    while count <= FIELDS_MAX
        && !message.is_empty()
        && let Ok((tag, kind)) = decode_key(&mut message)
    {
        let mut content = message;
        if skip_field(kind, tag, &mut message, DecodeContext::default()).is_err() {
            break;
        }
        count += 1;
        if depth > 0
            && (tag, kind) == (DESCRIPTORS_TAG, WireType::LengthDelimited)
            && decode_varint(&mut content).is_ok()
        {
            count += count_fields(&content[..content.len() - message.len()], depth - 1);
        }
    }
    count
}
