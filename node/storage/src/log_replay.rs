//! Checks record by record that a log is consistent. Records can each be valid and still not belong together, for
//! example when a file was swapped or restored to an earlier state.

use super::log_codec::{LogRecord, Owner};
use super::{LogId, LogState, Record};

#[derive(Debug, Default)]
pub(super) struct Replay {
    state: LogState,
    owner: Option<Owner>,
    begun: bool,
}

impl Replay {
    pub(super) fn state(&self) -> LogState {
        self.state
    }

    pub(super) fn owner(&self) -> Option<Owner> {
        self.owner
    }

    /// Applies the next record; `opens_file` is set for the first one of a file. Fails with the reason when the record
    /// cannot follow those before it.
    pub(super) fn step(&mut self, record: &LogRecord, opens_file: bool) -> Result<(), String> {
        let LogState { vote, committed, last, .. } = self.state;
        match record {
            LogRecord::Vote(next) => {
                // Within a term, a granted vote follows one that was only cast, whichever node it is for.
                if let Some(before) =
                    vote.filter(|before| (before.term, before.committed) > (next.term, next.committed))
                {
                    return Err(format!("a vote of term {} after one of term {}", next.term, before.term));
                }
                self.state.vote = Some(*next);
            }
            LogRecord::Append(Record { id, .. }) => {
                if last.is_some_and(|last| id.index != last.index + 1 || id.term < last.term) {
                    return Err(format!("record {id} after {}", name(last)));
                }
                self.state.last = Some(*id);
            }
            LogRecord::Commit(id) => {
                if Some(*id) > last || Some(*id) < committed {
                    return Err(format!(
                        "a commit of {id}, which is not between {} and {}",
                        name(committed),
                        name(last)
                    ));
                }
                self.state.committed = Some(*id);
            }
            LogRecord::TruncateAfter(id) => {
                if *id < committed {
                    return Err(format!("a truncation to {} below the committed {}", name(*id), name(committed)));
                }
                self.state.last = last.min(*id);
            }
            LogRecord::Purge(id) => {
                self.state.purged = self.state.purged.max(Some(*id));
                self.state.last = last.max(Some(*id));
            }
            &LogRecord::Checkpoint(known, owner) => {
                // The files before the first remaining one were purged, so its checkpoint cannot be compared.
                if self.begun && (known != self.state || (opens_file && owner != self.owner)) {
                    return Err(format!("the state {known:?} after the state {:?}", self.state));
                }
                self.state = known;
                self.owner = owner;
            }
        }
        self.begun = true;
        Ok(())
    }
}

fn name(id: Option<LogId>) -> String {
    id.map_or_else(|| "nothing".to_owned(), |id| id.to_string())
}

#[cfg(test)]
mod tests;
