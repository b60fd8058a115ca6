//! When the date has gone back. A date that returns removes these records, so an excursion leaves no trace.

use serde::{Deserialize, Serialize};

use super::Date;
use crate::base::time::ClusterTime;

/// Beyond this number, the smallest step is forgotten.
const STEPS_MAX: usize = 8;

/// The first two variants are the `Option` of releases before [`ISOLATION`](super::level::ISOLATION).
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) enum SetBacks {
    #[default]
    Never,
    /// The last one, and the date to which it went.
    Last(ClusterTime, Date),
    /// Those that were not undone, the oldest first. So their offsets fall, and all are above the present one.
    Steps([Option<Step>; STEPS_MAX]),
}

/// When the date went back, and its offset until then.
type Step = (ClusterTime, i64);

impl SetBacks {
    pub fn legacy(&self) -> Option<(ClusterTime, Date)> {
        if let Self::Last(at, date) = self { Some((*at, *date)) } else { None }
    }

    /// Follows a change of the offset.
    pub fn note(&mut self, now: ClusterTime, before_ns: i64, after_ns: i64) {
        let mut steps: Vec<Step> = self.steps().chain([(now, before_ns)]).filter(|(_, it)| *it > after_ns).collect();
        if steps.len() > STEPS_MAX {
            let size = |at: &usize| steps[*at].1.abs_diff(steps.get(at + 1).map_or(after_ns, |(_, next)| *next));
            steps.remove((0..steps.len()).min_by_key(size).unwrap_or(0));
        }
        *self =
            if steps.is_empty() { Self::Never } else { Self::Steps(std::array::from_fn(|at| steps.get(at).copied())) };
    }

    /// The time of each step, and the offset that held until the next one.
    pub fn results(&self, present_ns: i64) -> impl Iterator<Item = (ClusterTime, i64)> {
        let after = self.steps().skip(1).map(|(_, before_ns)| before_ns).chain([present_ns]);
        self.steps().map(|(at, _)| at).zip(after)
    }

    fn steps(&self) -> impl Iterator<Item = Step> {
        let steps = if let Self::Steps(steps) = self { steps.as_slice() } else { &[] };
        // Its offset is not known, so it is never undone.
        self.legacy().map(|(at, _)| (at, i64::MAX)).into_iter().chain(steps.iter().map_while(|step| *step))
    }
}
