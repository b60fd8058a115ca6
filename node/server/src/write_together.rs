//! Over HTTP/2 each request has a task, which hands its response to the task of the connection. tokio runs a task that was
//! just woken before all others, so each response would get a system call and a packet of its own, although a whole part was
//! decided at once.

use std::future::{Future, poll_fn};
use std::pin::Pin;
use std::task::Poll;

/// Runs a connection. While `is_multiplexed`, it lets all other tasks that are ready run first whenever it is woken.
pub(super) fn write_together<F: Future>(
    mut connection: Pin<&mut F>,
    is_multiplexed: impl Fn() -> bool,
) -> impl Future<Output = F::Output> {
    let mut yields = false;
    poll_fn(move |context| {
        yields = !yields && is_multiplexed();
        if yields {
            context.waker().wake_by_ref();
            return Poll::Pending;
        }
        connection.as_mut().poll(context)
    })
}

#[cfg(test)]
mod tests {
    use std::pin::pin;

    use tokio::sync::mpsc::unbounded_channel;

    use super::*;

    /// The number of writes for 32 responses that are ready at once.
    async fn writes(is_multiplexed: bool) -> usize {
        let connection = async {
            let (responses, mut unsent) = unbounded_channel();
            for responses in std::iter::repeat_n(responses, 32) {
                tokio::spawn(async move { responses.send(()) });
            }
            let mut writes = 0;
            while unsent.recv_many(&mut Vec::new(), 32).await > 0 {
                writes += 1;
            }
            writes
        };
        tokio::spawn(async move { write_together(pin!(connection), move || is_multiplexed).await }).await.unwrap()
    }

    #[tokio::test(flavor = "multi_thread", worker_threads = 1)]
    async fn responses_that_are_ready_together_share_a_write() {
        assert_eq!(writes(true).await, 1);
        assert!(writes(false).await > 16, "tokio no longer needs this help");
    }
}
