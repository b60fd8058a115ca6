//! The bytes of one period, within those of its account. The order of the fields is the format.

use serde::{Deserialize, Serialize, Serializer};

use super::{Tally, saturated};
use crate::base::codec::{TakeResult, take, take_number};
use crate::log::decoding::{take_long_number, take_or_default};
use crate::log::spending::AccountKeys;
use crate::tables::accounts::announced::AnnouncedThresholds;
use crate::tables::accounts::cover::Cover;
use crate::tables::accounts::drawn::Drawn;
use crate::tables::accounts::former_plans::FormerPlans;

/// What both formats have of a period.
#[derive(Serialize, Deserialize)]
pub struct StoredTally {
    number: u32,
    start: u64,
    end: u64,
    limit: u64,
    granted: i64,
    total: u128,
    used_at_grant: u64,
    announced_percent: u16,
    is_kept_longer: bool,
}

impl StoredTally {
    pub fn of(tally: &Tally) -> Self {
        let Tally { number, start, end, limit, granted, total, used_at_grant, is_kept_longer, .. } = *tally;
        Self {
            number,
            start,
            end,
            limit,
            granted,
            total,
            used_at_grant,
            announced_percent: tally.announced.percent_under_highest(),
            is_kept_longer,
        }
    }

    pub fn into_tally(self) -> Tally {
        let Self { number, start, end, limit, granted, total, used_at_grant, announced_percent, is_kept_longer } = self;
        let announced = AnnouncedThresholds::of_plan(limit, announced_percent);
        Tally {
            number,
            start,
            end,
            limit,
            granted,
            total,
            used_at_grant,
            announced,
            is_kept_longer,
            ..Tally::default()
        }
    }
}

/// What format 5 adds to a period.
#[derive(Serialize)]
pub struct StoredTerms {
    soft: Option<bool>,
    has_soft_overage: bool,
    cover: Option<Box<Cover>>,
    /// `None` if the [`StoredTally`] says all.
    announced: Option<AnnouncedThresholds>,
    keys_at_end: Option<Box<Option<AccountKeys>>>,
    extras: Extras,
}

/// What most periods lack.
#[derive(Default, Serialize, Deserialize)]
enum Extras {
    #[default]
    None,
    OverflowAndGrace(OverflowAndGrace),
    /// From feature level 6.
    WithFormerPlans(OverflowAndGrace, Box<FormerPlans>),
    /// From feature level 6.
    HasLackedKeys(OverflowAndGrace, Option<Box<FormerPlans>>),
}

#[derive(Serialize, Deserialize)]
struct OverflowAndGrace {
    has_overflow: bool,
    drawn: Option<Box<Drawn>>,
    grace_set_backs: Option<u32>,
}

impl StoredTerms {
    pub fn of(tally: &Tally) -> Self {
        let is_plain =
            tally.announced == AnnouncedThresholds::of_plan(tally.limit, tally.announced.percent_under_highest());
        let announced = (!is_plain).then_some(tally.announced);
        let keys_at_end = tally.keys_at_end.clone();
        let fields = OverflowAndGrace {
            has_overflow: tally.has_overflow,
            drawn: tally.drawn.clone(),
            grace_set_backs: tally.grace_set_backs,
        };
        let extras = match &tally.former_plans {
            plans if tally.has_lacked_keys => Extras::HasLackedKeys(fields, plans.clone()),
            Some(plans) => Extras::WithFormerPlans(fields, plans.clone()),
            None if tally.has_overflow || tally.grace_set_backs.is_some() => Extras::OverflowAndGrace(fields),
            None => Extras::None,
        };
        Self {
            soft: tally.soft,
            has_soft_overage: tally.has_soft_overage,
            cover: tally.cover.clone(),
            announced,
            keys_at_end,
            extras,
        }
    }

    #[inline(always)]
    pub fn add_to(self, tally: &mut Tally) {
        tally.soft = self.soft;
        tally.cover = self.cover;
        tally.keys_at_end = self.keys_at_end;
        tally.announced = self.announced.unwrap_or(tally.announced);
        tally.has_soft_overage = self.has_soft_overage;
        let fields = match self.extras {
            Extras::None => return,
            Extras::OverflowAndGrace(fields) => fields,
            Extras::WithFormerPlans(fields, plans) => {
                tally.former_plans = Some(plans);
                fields
            }
            Extras::HasLackedKeys(fields, plans) => {
                tally.former_plans = plans;
                tally.has_lacked_keys = true;
                fields
            }
        };
        tally.has_overflow = fields.has_overflow;
        tally.drawn = fields.drawn;
        tally.grace_set_backs = fields.grace_set_backs;
    }
}

/// The part of a total that a counter's word cannot hold.
pub fn beyond_word(total: u128) -> u128 {
    total - u128::from(saturated(total))
}

pub fn serialize_newest<S: Serializer>(newest: &Tally, serializer: S) -> Result<S::Ok, S::Error> {
    StoredTally { total: beyond_word(newest.total), ..StoredTally::of(newest) }.serialize(serializer)
}

#[inline(always)]
pub fn take_terms(bytes: &mut &[u8]) -> TakeResult<StoredTerms> {
    Ok(StoredTerms {
        soft: take(bytes)?,
        has_soft_overage: take_or_default(bytes)?,
        cover: take_or_default(bytes)?,
        announced: take_or_default(bytes)?,
        keys_at_end: take_or_default(bytes)?,
        extras: take_or_default(bytes)?,
    })
}

/// `word` is the counter's second word.
pub fn take_newest(bytes: &mut &[u8], word: u64) -> TakeResult<Tally> {
    Ok(StoredTally {
        number: take_number(bytes)?,
        start: take_long_number(bytes)?,
        end: take_long_number(bytes)?,
        limit: take_long_number(bytes)?,
        granted: take_or_default(bytes)?,
        total: take_or_default::<u128>(bytes)?.saturating_add(word.into()),
        used_at_grant: take_or_default(bytes)?,
        announced_percent: take_number(bytes)?,
        is_kept_longer: take_or_default(bytes)?,
    }
    .into_tally())
}
