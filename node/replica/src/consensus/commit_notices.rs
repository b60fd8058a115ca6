//! After each commit, openraft tells every follower in an append without entries. The next entry carries the same news.
//! So the notice waits a moment for it, which saves half of all messages while requests come one after the other.

use std::time::Duration;

use futures::stream::{self, Stream, StreamExt as _};
use quorate_node_platform::Platform;

/// How much later a follower may apply the last entry. Decisions do not wait for that.
const DELAY: Duration = Duration::from_millis(2);

/// Leaves out each append that `may_wait`, if another follows within [`DELAY`].
pub(super) fn merge<P: Platform, A: Send>(
    appends: impl Stream<Item = A> + Unpin + Send,
    may_wait: impl FnMut(&A) -> bool + Send,
) -> impl Stream<Item = A> + Send {
    stream::unfold((appends.fuse(), may_wait), |(mut appends, mut may_wait)| async move {
        let mut append = appends.next().await?;
        if may_wait(&append) {
            let replace = async {
                while let Some(next) = appends.next().await {
                    append = next;
                    if !may_wait(&append) {
                        break;
                    }
                }
            };
            P::timeout(DELAY, replace).await;
        }
        Some((append, (appends, may_wait)))
    })
}

#[cfg(test)]
mod tests {
    use quorate_node_platform::Tokio;

    use super::*;

    #[tokio::test]
    async fn notice_is_left_out_before_an_entry_and_sent_if_none_follows() {
        let appends = stream::iter(["first", "notice", "notice", "second", "notice"]).chain(stream::pending());
        let sent: Vec<_> = merge::<Tokio, _>(appends, |append| *append == "notice").take(3).collect().await;
        assert_eq!(sent, ["first", "second", "notice"]);
    }
}
