//! The commands of a history that have costs, or that change accounts.

use quorate_limits::{
    AccountCommand, Adjust, ClusterTime, Command, Owner, PolicyChange, ReservationCommand, ReservationId,
};

use super::History;
use crate::adjusting::Adjusting;

impl History {
    pub(super) fn account_command(&mut self) -> Option<(&'static str, Command)> {
        let reservation = self.recent(|memory| &memory.reservations).unwrap_or(ReservationId(0));
        Some(match self.generator.below(20) {
            0..8 => {
                let (hits, costs) = (self.generator.happens(60).then(|| self.generator.hits()), self.generator.costs());
                let new = ReservationCommand::SettleCosts { reservation, hits, costs };
                let command = self.memory.settlement.take().filter(|_| self.generator.happens(15)).unwrap_or(new);
                self.memory.settlement = Some(command.clone());
                ("a settlement with costs", command.into())
            }
            8..16 => ("an adjustment", Command::Account(AccountCommand::Adjust(Box::new(self.adjust()?)))),
            16 => {
                let (policy, mut client) = (self.generator.policy_name(), self.generator.client());
                if self.generator.happens(20) {
                    "10.0.0.0/24".clone_into(&mut client[0].1);
                }
                ("a deletion of a client", Command::Account(AccountCommand::Forget { policy, client }))
            }
            17 => ("a list", Command::Account(AccountCommand::Advance)),
            _ if self.is_memory_short() => return None,
            _ => {
                let earlier = self.recent(|memory| &memory.policies)?;
                ("a policy that comes back", Command::ChangePolicies(PolicyChange::Put(Owner::Api, vec![earlier])))
            }
        })
    }

    /// A new adjustment, or an earlier one again. Now and then a new one has the id of another.
    fn adjust(&mut self) -> Option<Adjust> {
        let (earlier, rules) = (self.recent(|memory| &memory.adjustments), self.machine.rules());
        let (generator, policies) = (&mut self.generator, rules.policies().collect::<Vec<_>>());
        let (.., policy) = generator.one_of(Some(&policies).filter(|all| !all.is_empty())?);
        let new = Adjusting {
            policy: policy.name.clone(),
            client: generator.client(),
            limit: generator.one_of(&policy.limits).name,
            change: generator.account_change(),
            id: earlier.clone().filter(|_| generator.happens(5)).map_or(self.log.len().to_string(), |it| it.id),
        };
        let adjusting = earlier.filter(|_| generator.happens(15)).unwrap_or(new);
        self.memory.adjustments.push(adjusting.clone());
        adjusting.command(&rules, ClusterTime(self.now))
    }
}
