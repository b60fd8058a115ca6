//! Keeps a download alive while the storage is slow: a node closes a response that is not read for 30 s.

use std::collections::VecDeque;
use std::pin::pin;
use std::time::Duration;

use bytes::Bytes;
use futures::StreamExt as _;
use futures::stream::Fuse;
use tokio::time::{Instant, sleep_until};

use super::location::Pieces;
use super::s3_connector::BYTES_PER_SECOND_MIN;
use crate::cli::Failure;

/// Enough for 17 minutes without any progress of the upload.
const AHEAD_BYTES_MAX: usize = 64 << 20;

pub(super) struct ReadAhead {
    source: Fuse<Pieces>,
    ahead: VecDeque<Bytes>,
    ahead_bytes: usize,
    /// Reading ahead is as fast as the slowest upload that succeeds, so little accumulates.
    next_read: Instant,
}

impl ReadAhead {
    pub fn new(source: Pieces) -> Self {
        Self { source: source.fuse(), ahead: VecDeque::new(), ahead_bytes: 0, next_read: Instant::now() }
    }

    pub async fn next(&mut self) -> Result<Option<Bytes>, Failure> {
        let Some(piece) = self.ahead.pop_front() else { return self.read().await };
        self.ahead_bytes -= piece.len();
        Ok(Some(piece))
    }

    /// Reads ahead until `write` ends.
    pub async fn during(&mut self, write: impl Future<Output = Result<(), Failure>>) -> Result<(), Failure> {
        let mut write = pin!(write);
        while !self.source.is_done() {
            let read = async {
                sleep_until(self.next_read).await;
                self.read().await
            };
            let piece = tokio::select! {
                biased;
                result = &mut write => return result,
                piece = read => piece?,
            };
            self.ahead_bytes += piece.as_ref().map_or(0, Bytes::len);
            self.ahead.extend(piece);
            if self.ahead_bytes > AHEAD_BYTES_MAX {
                let rate = BYTES_PER_SECOND_MIN >> 10;
                return Err(failure!(
                    "nothing was saved: the storage accepts less than {rate} KiB/s; check its network"
                ));
            }
        }
        write.await
    }

    async fn read(&mut self) -> Result<Option<Bytes>, Failure> {
        let piece = self.source.next().await.transpose()?;
        let bytes = piece.as_ref().map_or(0, Bytes::len) as u64;
        self.next_read = Instant::now() + Duration::from_micros(bytes * 1_000_000 / BYTES_PER_SECOND_MIN);
        Ok(piece)
    }
}

#[cfg(test)]
mod tests {
    use std::future::pending;

    use futures::stream;
    use tokio::time::sleep;

    use super::*;

    /// Numbered pieces of 256 KiB. Like a node, it fails if it is not read for 30 s.
    fn node(pieces: u16) -> ReadAhead {
        let mut last = Instant::now();
        let pieces = stream::iter(0..pieces).map(move |number| {
            let unread = std::mem::replace(&mut last, Instant::now()).elapsed();
            let piece = Bytes::from(number.to_be_bytes().repeat(128 << 10));
            if unread < Duration::from_secs(30) { Ok(piece) } else { Err(Failure::of("the node has closed it")) }
        });
        ReadAhead::new(pieces.boxed())
    }

    #[tokio::test(start_paused = true)]
    async fn parts_that_take_two_minutes_get_all_pieces_in_order() {
        let mut pieces = node(100);
        for number in 0..100_u16 {
            assert_eq!(pieces.next().await.unwrap().unwrap()[..2], number.to_be_bytes());
            let write = async {
                sleep(Duration::from_mins(if number % 32 == 31 { 2 } else { 0 })).await;
                Ok(())
            };
            pieces.during(write).await.unwrap();
            assert!(pieces.ahead_bytes <= 8 << 20);
        }
        assert_eq!(pieces.next().await, Ok(None));
    }

    #[tokio::test(start_paused = true)]
    async fn storage_that_accepts_nothing_is_blamed_and_memory_is_bounded() {
        assert!(node(300).during(pending()).await.unwrap_err().to_string().contains("the storage accepts less"));
    }
}
