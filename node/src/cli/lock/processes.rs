//! The processes below this one.
//!
//! A process group would not do: `timeout`, `sudo`, shells and daemons leave it.

use std::collections::HashMap;
use std::io;
use std::time::Duration;

use quorate_node_platform::os::{Process, os};
use rustix::process::{Pid, getpid};

/// The pause after processes were killed, before those are killed that they have started meanwhile.
pub(super) const KILL_EVERY: Duration = Duration::from_millis(20);

/// Keeps descendants in sight after their parent has exited. Where the system cannot make them children of this process, it knows
/// them from the last look, and by their process group.
pub(super) struct Descendants {
    adopts: bool,
    /// Descendants from before, as after `program & exec ratelimiter lock …`. They and theirs are left out.
    inherited: Vec<Pid>,
    seen: Vec<Pid>,
    /// A process group that has only descendants, and perhaps this process.
    pub group: Option<Pid>,
}

impl Descendants {
    /// Follows the processes that are started from now on.
    pub(super) fn follow() -> io::Result<Self> {
        let mut this = Self { adopts: os().adopt_orphans()?, inherited: vec![], seen: vec![], group: None };
        this.inherited = this.list();
        Ok(this)
    }

    /// Whether orphans get out of sight unless [`list`](Self::list) is called often.
    pub(super) fn need_polling(&self) -> bool {
        !self.adopts
    }

    /// All of them, parents first.
    pub(super) fn list(&mut self) -> Vec<Pid> {
        let own = getpid();
        let mut children: HashMap<Pid, Vec<Pid>> = HashMap::new();
        for Process { id, parent, group } in os().processes() {
            if id != own && !self.inherited.contains(&id) {
                let is_known = || self.seen.contains(&id) || (group.is_some() && group == self.group);
                children.entry(if !self.adopts && is_known() { own } else { parent }).or_default().push(id);
            }
        }
        let mut found = children.remove(&own).unwrap_or_default();
        let mut next = 0;
        while let Some(process) = found.get(next).copied() {
            found.extend(children.remove(&process).unwrap_or_default());
            next += 1;
        }
        self.seen.clone_from(&found);
        found
    }
}
