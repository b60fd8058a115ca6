//! Whether the failure of one machine or zone would cost the quorum. A cluster that may use only one is not reported.

use std::collections::BTreeMap;

use quorate_crds::Reason;

use super::{Evaluation, Problem};
use crate::cluster::machines::{ZONES_NEEDED, zones};
use crate::cluster::validate::voters_of;

impl Evaluation<'_> {
    pub(super) fn crowded_voters(&self) -> Option<Problem> {
        let has_enough_zones = zones(&self.state.machines).len() >= ZONES_NEEDED;
        self.crowded_machine().or_else(|| self.crowded_zone().filter(|_| has_enough_zones))
    }

    /// A majority in one of two zones. Many regions have no third, so it does not count as degraded.
    pub(super) fn unavoidable_majority(&self) -> Option<Problem> {
        let problem = self.crowded_zone().filter(|_| zones(&self.state.machines).len() > 1)?;
        Some(Problem { remedy: "To survive the loss of any zone, add a third one.".to_owned(), ..problem })
    }

    /// All voters are on one machine, and the operator cannot read whether there is another.
    pub(super) fn unverified_majority(&self) -> Option<Problem> {
        let problem = self.majority_on_machine().filter(|_| self.state.machines.is_empty())?;
        let remedy = "The operator may not list nodes, so check whether the pods could use others.";
        Some(Problem { remedy: remedy.to_owned(), ..problem })
    }

    fn crowded_machine(&self) -> Option<Problem> {
        let hosts = self.state.pods.values().filter_map(|pod| pod.machine.as_ref());
        let mut known = hosts.chain(self.state.machines.keys());
        let first = known.next()?;
        known.find(|other| *other != first)?;
        self.majority_on_machine()
    }

    fn majority_on_machine(&self) -> Option<Problem> {
        self.majority(Reason::MajorityOnOneNode, |machine| Some(format!("on node {machine}")))
    }

    fn crowded_zone(&self) -> Option<Problem> {
        self.majority(Reason::MajorityInOneZone, |machine| {
            Some(format!("in zone {}", self.state.machines.get(machine)?.zone.as_ref()?))
        })
    }

    /// `place_of` names the failure domain of a machine.
    fn majority(&self, reason: Reason, place_of: impl Fn(&str) -> Option<String>) -> Option<Problem> {
        let voters = self.state.voters.len();
        if voters.min(voters_of(self.desired.replicas)) < 3 {
            return None;
        }
        let mut places: BTreeMap<String, Vec<String>> = BTreeMap::new();
        for (ordinal, pod) in &self.state.pods {
            if self.state.voters.values().any(|voter| voter == ordinal)
                && let Some(place) = pod.machine.as_deref().and_then(&place_of)
            {
                places.entry(place).or_default().push(self.desired.names.pod(*ordinal));
            }
        }
        let (place, pods) = places.into_iter().find(|(_, pods)| 2 * pods.len() > voters)?;
        let what = format!("{} of {voters} voters ({}) are {place}", pods.len(), pods.join(", "));
        Some(self.problem(reason, what).about(pods.last()?))
    }
}
