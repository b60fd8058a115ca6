//! The changes that requests make: charges, settlements, and the credit that these draw.

use super::PeriodEdit;
use crate::base::arithmetic::Minus;
use crate::tables::accounts::cover::PeriodPlan;
use crate::tables::accounts::{Payment, PeriodCharges, Tally};

/// What a decision adds to the open period.
#[derive(Clone, Copy)]
pub(crate) struct RequestCharge<'a> {
    pub amount: u64,
    pub is_reserved: bool,
    /// The book of the balance that pays for the excess.
    pub payer: Option<u64>,
    /// Those of the policy.
    pub thresholds: &'a [u16],
}

/// The result of a [`RequestCharge`].
pub(crate) struct ChargeEffects {
    /// The part that the payer must pay.
    pub drawn: u64,
    /// Whether the period may have reached a threshold, or its first overage under a soft plan.
    pub may_have_event: bool,
}

/// What was used, compared with what was reserved.
#[derive(Clone, Copy)]
pub(crate) enum Difference {
    More(u64),
    Less(u64),
}

/// The figures of a period before a change. Credit pays only for what they grow by, so earlier overage stays overage.
#[derive(Clone, Copy)]
pub(crate) struct ExcessBefore {
    excess: u64,
    uncovered: u64,
}

impl ExcessBefore {
    pub fn of(tally: &Tally, open: PeriodCharges<'_>) -> Self {
        Self { excess: tally.excess(open), uncovered: tally.uncovered(open) }
    }
}

/// For decisions, which hold both accounts of an overflow and charge the balance themselves.
impl PeriodEdit<'_> {
    pub fn charge_request(&mut self, request: RequestCharge<'_>) -> ChargeEffects {
        let RequestCharge { amount, is_reserved, payer, thresholds } = request;
        if self.is_legacy {
            self.rearm_at_level_4();
        }
        // A reservation is not among the open charges yet, and would count as used.
        let percent_before = (is_reserved && !self.is_legacy && !thresholds.is_empty()).then(|| self.percent());
        // A reservation draws nothing.
        let excess_before = if payer.is_some() && !is_reserved { self.tally.excess(self.open) } else { u64::MAX };
        // A reservation of 0 needs its stint, because it may be settled with more.
        if amount > 0 || is_reserved {
            self.add(amount);
        }
        let drawn = payer.map_or(0, |book| self.overflow_to(book, excess_before));
        let has_due_threshold = !thresholds.is_empty()
            && self.tally.due(thresholds, percent_before.unwrap_or_else(|| self.percent())).next().is_some();
        ChargeEffects { drawn, may_have_event: has_due_threshold || self.tally.has_new_soft_overage(self.open) }
    }

    #[cold]
    fn rearm_at_level_4(&mut self) {
        let mut rearmed = self.tally.clone();
        rearmed.legacy_rearm(self.used());
        if rearmed != *self.tally {
            *self.tally = rearmed;
        }
    }

    /// Adds usage that is reported late, under the plan with this limit if that is higher than the period's. Returns the part that
    /// `payer` must pay.
    pub fn charge_late(&mut self, amount: u64, limit: u64, payer: Option<u64>) -> u64 {
        let excess_before = self.tally.excess(self.open);
        let present = self.tally.plan();
        if limit > present.limit {
            self.tally.set_plan(PeriodPlan { limit, ..present }, self.open);
            self.add(amount);
            self.tally.set_plan(present, self.open);
        } else {
            self.add(amount);
        }
        payer.map_or(0, |book| self.overflow_to(book, excess_before))
    }

    /// Like [`Self::draw`], but the period's row shows `drawn` even if that is 0.
    fn overflow_to(&mut self, book: u64, excess_before: u64) -> u64 {
        if !self.tally.has_overflow {
            self.tally.has_overflow = true;
        }
        self.draw(book, excess_before)
    }
}

impl PeriodEdit<'_> {
    /// Adds use under the present plan. If the limit overflows, its balance pays for the part beyond the allowance.
    pub fn charge(&mut self, amount: u64) {
        self.credit.draws_excess = true;
        self.add(amount);
    }

    /// Undoes a charge, as far as it is still used or drawn. Unlike a refund, it arms no threshold.
    pub fn give_back(&mut self, amount: u64) {
        // While allowance is left, the charge has drawn nothing.
        let returned = if self.used() >= self.settled_allowance() { self.return_credit(amount) } else { 0 };
        self.subtract(amount.minus(returned));
    }

    /// Changes a reservation that was made in this stint. Returns how much of the difference is beyond the allowance, or is
    /// available again.
    pub fn settle(&mut self, stint: u32, difference: Difference) -> u64 {
        let before = self.tally.total;
        let after = match difference {
            Difference::More(amount) => before.saturating_add(amount.into()),
            Difference::Less(amount) => before.minus(amount.into()),
        };
        if self.tally.cover.as_ref().is_some_and(|cover| cover.has_other_stint(stint))
            && let Some(cover) = &mut self.tally.cover
        {
            cover.settle(stint, before, after);
        }
        self.tally.set_total(after);
        match difference {
            Difference::More(amount) => self.tally.overdrawn_part(amount),
            Difference::Less(amount) => amount.min(before.try_into().unwrap_or(u64::MAX)),
        }
    }

    /// Like [`Self::settle`], for a reservation that counts as used because it is older than the account.
    pub fn settle_inherited(&mut self, difference: Difference) -> u64 {
        self.credit.draws_excess = true;
        match difference {
            Difference::More(amount) => {
                self.add(amount);
                self.tally.overdrawn_part(amount)
            }
            Difference::Less(amount) => self.subtract(amount),
        }
    }

    pub fn excess_before(&self) -> ExcessBefore {
        ExcessBefore::of(&self.tally, self.open)
    }

    /// Moves what the excess has grown by to the balance in this book, and returns that amount. `None` if the period is unchanged.
    pub fn draw_growth(&mut self, book: u64, before: ExcessBefore) -> Option<u64> {
        let drawn = self.draw(book, before.excess);
        // A reservation from before an upgrade draws nothing for what the new plan includes. That part is charged again under the
        // new plan, or a downgrade would turn it into overage.
        let uncovered = self.tally.uncovered(self.open);
        let room = self.tally.limit.saturating_sub(self.used().minus(uncovered));
        let included = uncovered.saturating_sub(before.uncovered).min(room);
        if included > 0 {
            self.subtract_uncovered(included);
            self.add(included);
        }
        (drawn > 0 || included > 0).then_some(drawn)
    }

    /// Moves what the excess has grown by from `used` to `drawn`, and returns that amount.
    fn draw(&mut self, book: u64, excess_before: u64) -> u64 {
        let amount = self.tally.excess(self.open).saturating_sub(excess_before);
        if amount > 0 {
            self.subtract_uncovered(amount);
            self.tally.drawn.get_or_insert_default().add(Payment { book, amount });
            self.tally.has_overflow = true;
        }
        amount
    }

    #[inline(always)]
    fn add(&mut self, amount: u64) {
        if self.tally.cover.as_ref().is_some_and(|cover| cover.changes_with_charge(self.tally.limit)) {
            let tally = &mut *self.tally;
            if let Some(cover) = &mut tally.cover {
                cover.continue_under(tally.limit, tally.total, self.open);
            }
            tally.drop_plain_cover();
        }
        self.tally.set_total(self.tally.total.saturating_add(amount.into()));
    }

    /// Takes back the latest charges, and returns how much that is. A correction may have left less than `amount`.
    fn subtract(&mut self, amount: u64) -> u64 {
        let amount = amount.min(self.used());
        let tally = &mut *self.tally;
        if let Some(cover) = &mut tally.cover {
            cover.take_latest(amount.into(), tally.total, self.open);
        }
        self.lower_total(amount.into());
        amount
    }

    /// Takes back use that no plan has covered, so the period's limit stays.
    fn subtract_uncovered(&mut self, amount: u64) {
        let tally = &mut *self.tally;
        if let Some(cover) = &mut tally.cover {
            cover.take_uncovered(amount.into(), tally.total, self.open);
        }
        self.lower_total(amount.into());
    }
}
