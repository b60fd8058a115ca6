//! Checks the replies that clients get for one key, which each of them increments twice in one transaction.

use std::collections::BTreeSet;

use quorate_limits::KeyReply;

#[derive(Default)]
pub struct Increments {
    /// Transactions that may have taken effect.
    sent: i64,
    /// The totals that clients have received.
    totals: BTreeSet<i64>,
}

/// The highest total that was acknowledged before a transaction was sent.
#[derive(Clone, Copy)]
pub struct Sent(i64);

impl Increments {
    pub fn send(&mut self) -> Sent {
        self.sent += 1;
        Sent(self.totals.last().copied().unwrap_or(0))
    }

    /// The node has reported that a transaction had no effect.
    pub fn refused(&mut self) {
        self.sent -= 1;
    }

    /// # Errors
    /// If the transaction was split, or an increment was lost or counted twice.
    pub fn answered(&mut self, Sent(known): Sent, replies: &[KeyReply]) -> Result<(), String> {
        match *replies {
            [KeyReply::Value(first), KeyReply::Value(total)] if first + 1 == total && total % 2 == 0 => {
                if total <= known || !self.totals.insert(total) {
                    Err(format!("an increment was lost: the total is {total}, and {known} was acknowledged before"))
                } else if total > 2 * self.sent {
                    Err(format!("an increment counted twice: the total is {total} after {} transactions", self.sent))
                } else {
                    Ok(())
                }
            }
            _ => Err(format!("a transaction of two increments had the replies {replies:?}")),
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn lost_doubled_and_split_increments_are_violations() {
        let second = |totals: [i64; 2]| {
            let mut increments = Increments::default();
            let sent = increments.send();
            increments.answered(sent, &[1, 2].map(KeyReply::Value)).unwrap();
            let sent = increments.send();
            increments.answered(sent, &totals.map(KeyReply::Value)).is_ok()
        };
        assert_eq!([[3, 4], [1, 2], [5, 6], [2, 3]].map(second), [true, false, false, false]);
    }
}
