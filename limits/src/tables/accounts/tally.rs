//! The numbers of one period of an account, and the thresholds that they have reached.
//!
//! The reservations say which part of the total is theirs, so methods that need it take them as `open`. This file only reads.
//! [`PeriodEdit`] changes the amounts, and [`lifecycle`] the bounds and the plan.

mod edit;
mod legacy;
mod lifecycle;
pub(super) mod stored;

pub(crate) use self::edit::{CreditChange, Difference, ExcessBefore, PeriodEdit, RequestCharge};
use super::announced::{AnnouncedThresholds, USED_UP};
pub(crate) use super::cover::saturated;
use super::cover::{Cover, PeriodPlan};
use super::drawn::Drawn;
use super::former_plans::FormerPlans;
use super::open_charges::PeriodCharges;
use crate::base::arithmetic::Minus;
use crate::log::accounts::{PeriodTerms, TOTAL_MAX};
use crate::log::spending::AccountKeys;
use crate::policy::calendar::Bounds;

#[derive(Clone, Debug, Default, PartialEq, Eq)]
#[allow(clippy::struct_excessive_bools, reason = "they are independent facts")]
pub(crate) struct Tally {
    /// Counted up within its account.
    number: u32,
    /// In seconds since 1970. A `Balance` has the end 0.
    start: u64,
    end: u64,
    /// The limit of its plan. A `Balance` keeps its first.
    limit: u64,
    /// Whether its plan is soft. `None` until it gets a plan at [`INVOICES`](crate::base::level::INVOICES).
    soft: Option<bool>,
    /// Whether it has had overage under a soft plan. Sellers bill that, also if the client has left that plan since.
    has_soft_overage: bool,
    granted: i64,
    /// What is used or reserved. The reservations say which part is theirs, so nothing is written when one of them ends.
    /// It never saturates, or a refund would take what others have used.
    total: u128,
    /// For a `Balance`, what was used at its latest grant. Thresholds count from there.
    used_at_grant: u64,
    /// `None` while everything was charged under its present plan, and for a `Balance`.
    cover: Option<Box<Cover>>,
    /// `None` while its limit has not changed, and once it is final.
    former_plans: Option<Box<FormerPlans>>,
    announced: AnnouncedThresholds,
    /// The [keys](super::Account::keys) that its account had when it ended. `None` while they have not changed since.
    keys_at_end: Option<Box<Option<AccountKeys>>>,
    /// Whether its plan had to be looked up while its keys were unknown, and so may be wrong.
    has_lacked_keys: bool,
    /// Whether it became final when it was too old to be kept. It stays for one more period, so that it can be read.
    is_kept_longer: bool,
    /// Whether it was charged under an overflow.
    has_overflow: bool,
    /// What balances have paid. It is no part of the total.
    drawn: Option<Box<Drawn>>,
    /// Only if it was in its grace when the next period began: how often the date had been set back when it got its end.
    grace_set_backs: Option<u32>,
}

impl Tally {
    pub fn number(&self) -> u32 {
        self.number
    }

    pub fn start(&self) -> u64 {
        self.start
    }

    pub fn end(&self) -> u64 {
        self.end
    }

    pub fn bounds(&self) -> Bounds {
        Bounds { start: self.start, end: self.end }
    }

    pub fn is_balance(&self) -> bool {
        self.end == 0
    }

    pub fn soft(&self) -> Option<bool> {
        self.soft
    }

    pub fn granted(&self) -> i64 {
        self.granted
    }

    pub fn total(&self) -> u128 {
        self.total
    }

    pub fn is_kept_longer(&self) -> bool {
        self.is_kept_longer
    }

    pub fn has_lacked_keys(&self) -> bool {
        self.has_lacked_keys
    }

    pub fn grace_set_backs(&self) -> Option<u32> {
        self.grace_set_backs
    }

    /// The keys that it had at its end, or else the present ones of its account.
    pub fn keys<'a>(&'a self, of_account: Option<&'a AccountKeys>) -> Option<&'a AccountKeys> {
        self.keys_at_end.as_deref().map_or(of_account, Option::as_ref)
    }

    /// The terms that its row shows.
    pub(super) fn terms(
        &self,
        account_keys: Option<&AccountKeys>,
        has_ended: bool,
        has_payer: bool,
        open: PeriodCharges<'_>,
    ) -> PeriodTerms {
        let allowed = || self.granted.saturating_add_unsigned(self.covering_limit()).max(0).unsigned_abs();
        PeriodTerms {
            plan_limit: self.limit,
            soft: self.plan().soft || (has_ended && self.has_soft_overage && self.used(open) > allowed()),
            keys: self.keys(account_keys).cloned(),
            used_at_grant: self.used_at_grant,
            drawn: (self.has_overflow || (!has_ended && has_payer)).then(|| self.drawn()),
            overdrawn: self.drawn.as_ref().and_then(|drawn| Some(drawn.overdrawn()?.min(TOTAL_MAX))),
        }
    }

    /// A copy that shows what a later version of the same period has been charged.
    pub fn with_charges_of(&self, later: &Self) -> Self {
        Self { total: later.total, cover: later.cover.clone(), ..self.clone() }
    }

    pub(super) fn debug_assert_invariants(&self) {
        if self.is_balance() {
            debug_assert!(self.cover.is_none() && !self.has_overflow, "a balance has plans or a payer: {self:?}");
            debug_assert!(u128::from(self.used_at_grant) <= self.total, "more was used at a grant than now: {self:?}");
        } else {
            debug_assert!(self.start < self.end, "a period ends before it starts: {self:?}");
            debug_assert!(self.used_at_grant == 0, "a calendar period counts from a grant: {self:?}");
        }
        debug_assert!(self.granted.unsigned_abs() <= TOTAL_MAX, "grants are out of bounds: {self:?}");
        debug_assert!(self.drawn.is_none() || self.has_overflow, "drawn credit would not be stored: {self:?}");
        if let Some(cover) = &self.cover {
            cover.debug_assert_invariants(self.total);
        }
    }
}

/// The amounts.
impl Tally {
    pub fn plan(&self) -> PeriodPlan {
        PeriodPlan { limit: self.limit, soft: self.soft.unwrap_or(false) }
    }

    /// See [`FormerPlans::highest_at`].
    pub fn former_plan_at(&self, time: u64, reached: u64) -> Option<u64> {
        self.former_plans.as_ref()?.highest_at(time, reached)
    }

    /// The date in seconds at which it got the limit of its plan.
    pub fn plan_since(&self) -> u64 {
        self.former_plans.as_ref().and_then(|plans| plans.last_change()).unwrap_or(self.start)
    }

    /// The limit of the highest plan under which a request has reached it.
    pub fn highest_charged_plan(&self) -> u64 {
        self.announced.highest_plan()
    }

    /// The limit that its row shows: that of its plan, or what higher plans have covered.
    #[inline]
    pub fn covering_limit(&self) -> u64 {
        self.limit_without(None)
    }

    #[inline]
    fn limit_without(&self, without: Option<PeriodCharges<'_>>) -> u64 {
        self.cover
            .as_ref()
            .map_or(self.limit, |cover| cover.lowest_limit(self.total, self.granted, without).max(self.limit))
    }

    /// The limit of its plan with its grants.
    pub fn plan_allowance(&self) -> i64 {
        self.granted.saturating_add_unsigned(self.limit)
    }

    /// Negative if it is overdrawn.
    pub fn left(&self) -> i64 {
        let allowed = self.granted.saturating_add_unsigned(self.covering_limit());
        allowed.saturating_sub_unsigned(self.total.try_into().unwrap_or(u64::MAX))
    }

    fn settled(&self, open: PeriodCharges<'_>) -> u128 {
        self.total.minus(open.all.amount)
    }

    pub fn used(&self, open: PeriodCharges<'_>) -> u64 {
        saturated(self.settled(open))
    }

    pub fn reserved(&self, open: PeriodCharges<'_>) -> u64 {
        saturated(open.all.amount.min(self.total))
    }

    /// The [stint](super::cover) of its latest charge.
    pub fn stint(&self) -> u32 {
        self.cover.as_ref().map_or(0, |cover| cover.current_number())
    }

    /// Whether it has its first overage under a soft plan, even if all reservations are cancelled.
    fn has_new_soft_overage(&self, open: PeriodCharges<'_>) -> bool {
        self.soft == Some(true) && !self.has_soft_overage && !self.is_balance() && self.excess(open) > 0
    }

    /// How much of an amount that was just added lies beyond its allowance.
    fn overdrawn_part(&self, amount: u64) -> u64 {
        self.left().min(0).unsigned_abs().min(amount)
    }
}

/// The overflow of a calendar period.
impl Tally {
    /// `limit + granted` if all reservations are cancelled; at least 0. For a balance it counts from the latest grant, so it cannot
    /// be compared with `used`.
    pub fn settled_allowance(&self, open: PeriodCharges<'_>) -> u64 {
        self.base(open).max(0).unsigned_abs()
    }

    /// What is used beyond that.
    pub fn excess(&self, open: PeriodCharges<'_>) -> u64 {
        self.used(open).saturating_sub(self.settled_allowance(open))
    }

    /// What is used, and not [covered](super::cover) by the plan under which it was charged.
    pub fn uncovered(&self, open: PeriodCharges<'_>) -> u64 {
        let covered = self.cover.as_ref().map_or(self.limit, |cover| cover.settled_amount(self.total, open));
        self.used(open).saturating_sub(covered)
    }

    /// The part of its reservations that lies beyond its allowance.
    pub fn reserved_credit(&self, reserved: u64) -> u64 {
        self.left().min(0).unsigned_abs().min(saturated(self.total)).min(reserved)
    }

    pub fn drawn(&self) -> u64 {
        self.drawn.as_ref().map_or(0, |drawn| drawn.sum().min(TOTAL_MAX))
    }

    /// What the balance in this book has paid.
    pub fn drawn_from(&self, book: u64) -> Drawn {
        self.drawn.as_ref().map_or_default(|drawn| drawn.of_book(book))
    }

    /// It is no [`PeriodEdit`], because no other figure and no threshold depends on it.
    pub(super) fn set_overdrawn(&mut self, book: u64, amount: u64) {
        if let Some(drawn) = &mut self.drawn {
            drawn.set_overdrawn(book, amount);
        }
    }
}

/// What decides whether a denial cuts a client off.
#[derive(Clone, Copy, Default)]
pub(crate) struct Room {
    /// If all reservations were released.
    left: u64,
    /// The largest request that it could ever admit.
    whole: u64,
}

impl Room {
    pub fn plus(self, other: Self) -> Self {
        Self { left: self.left.saturating_add(other.left), whole: self.whole.saturating_add(other.whole) }
    }

    pub fn is_empty(self) -> bool {
        self.left == 0
    }

    /// A request that only waits for reservations does not, and neither does one that is larger than the whole.
    pub fn cuts_off(self, needed: i64) -> bool {
        let needed = needed.max(0).unsigned_abs();
        self.left == 0 || (self.left < needed && needed <= self.whole)
    }
}

/// The thresholds.
impl Tally {
    /// What counts as 100 %. It ignores reservations, which may lift the limit and yet be cancelled.
    fn base(&self, open: PeriodCharges<'_>) -> i64 {
        self.granted.saturating_add_unsigned(self.limit_without(Some(open))).saturating_sub_unsigned(self.used_at_grant)
    }

    /// How much of its allowance is used. Debt, or use without any allowance, is 100 %.
    pub fn percent(&self, open: PeriodCharges<'_>) -> u16 {
        let base = self.base(open);
        let used = self.used(open);
        if base <= 0 {
            return if used > 0 || base < 0 { USED_UP } else { 0 };
        }
        // 100 times the largest total fits into 64 bits.
        (used.saturating_sub(self.used_at_grant) * 100 / base.unsigned_abs()).try_into().unwrap_or(u16::MAX)
    }

    /// The thresholds up to this percentage for which no event was written.
    pub fn due<'a>(&self, thresholds: &'a [u16], percent: u16) -> impl Iterator<Item = u16> + use<'a> {
        let due = self.announced.under(self.limit).percent.saturating_add(1)..=percent;
        thresholds.iter().copied().filter(move |threshold| due.contains(threshold))
    }

    pub fn room(&self, open: PeriodCharges<'_>) -> Room {
        let base = self.base(open);
        let left = base.saturating_sub_unsigned(self.used(open).saturating_sub(self.used_at_grant));
        let whole = if self.is_balance() { base } else { self.granted.max(0).saturating_add_unsigned(self.limit) };
        Room { left: left.max(0).unsigned_abs(), whole: whole.max(0).unsigned_abs() }
    }
}
