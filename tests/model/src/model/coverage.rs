//! Counts the situations that the model has checked. It proves nothing about one that never occurs.

use super::Model;

#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum Event {
    Block,
    ShadowBlock,
    /// A block denies a client whose hits are gone.
    BlockWithoutHits,
    BlockOutlastsOverride,
    RefundOrReportDuringBlock,
    ResetOfBlock,
    /// A denial starts no block, because its request waits or could never fit.
    SparedWaiter,
    SparedOversize,
    NextHit,
    KeylessMatch,
    TemplateMatch,
    /// A template matches only one reading of a path, so the fallback applies too.
    TemplateWithFallback,
    TemplateDisplacesFallback,
    UnusedAccountGoes,
    ReportUnderHigherPlan,
    PlanBeforeFirstRequest,
    PlanForgotten,
    /// The plans that a client may have change while its account is unsure of its keys.
    PlanChangesWithoutKeys,
    /// A period that is or was overdrawn has credit for some of what it has drawn.
    CreditCoversPart,
    /// A request is refused for its nonce, after one of its copies was charged or before.
    LateCopy,
    StaleFirstCopy,
    /// A request is refused although its nonce is valid, because it was withdrawn.
    WithdrawnCopy,
    /// A withdrawal finds its request admitted.
    LateWithdrawal,
}

impl Event {
    pub const OF_ACCOUNTS: [Self; 5] = [
        Self::UnusedAccountGoes,
        Self::ReportUnderHigherPlan,
        Self::PlanBeforeFirstRequest,
        Self::PlanForgotten,
        Self::CreditCoversPart,
    ];
    pub const OF_PLANS: [Self; 1] = [Self::PlanChangesWithoutKeys];
    pub const OF_LOCKOUTS: [Self; 17] = [
        Self::Block,
        Self::ShadowBlock,
        Self::BlockWithoutHits,
        Self::BlockOutlastsOverride,
        Self::RefundOrReportDuringBlock,
        Self::ResetOfBlock,
        Self::SparedWaiter,
        Self::SparedOversize,
        Self::NextHit,
        Self::KeylessMatch,
        Self::TemplateMatch,
        Self::TemplateWithFallback,
        Self::TemplateDisplacesFallback,
        Self::LateCopy,
        Self::StaleFirstCopy,
        Self::WithdrawnCopy,
        Self::LateWithdrawal,
    ];
}

impl Model {
    pub(super) fn note(&mut self, event: Event) {
        *self.events.entry(event).or_default() += 1;
    }

    pub fn count(&self, event: Event) -> u64 {
        self.events.get(&event).copied().unwrap_or(0)
    }

    /// How many blocks have started, also in shadow policies.
    pub fn blocks_started(&self) -> u64 {
        self.count(Event::Block) + self.count(Event::ShadowBlock)
    }
}
