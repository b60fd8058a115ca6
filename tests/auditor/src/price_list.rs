//! What the seller offers: a policy with plans, and deals for single customers.

use serde_json::{Value, json};

use crate::calendar::{self, Date, NEVER};

pub const THRESHOLDS: [i64; 2] = [80, 100];
const IMAGES_A_DAY: i64 = 100;

/// What a limit counts, and for how long. Only `Monthly` depends on plans and deals.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Meter {
    Monthly,
    Daily,
    Credit,
}

impl Meter {
    pub fn name(self) -> &'static str {
        match self {
            Self::Monthly => "monthly",
            Self::Daily => "daily",
            Self::Credit => "credit",
        }
    }

    pub fn unit(self) -> &'static str {
        match self {
            Self::Monthly => "tokens",
            Self::Daily => "images",
            Self::Credit => "cents",
        }
    }

    /// The end of the period that contains `date`.
    pub fn end(self, date: Date) -> Date {
        match self {
            Self::Monthly => calendar::month_end(date),
            Self::Daily => calendar::day_end(date),
            Self::Credit => NEVER,
        }
    }
}

/// A value of the key `plan`.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub enum Plan {
    #[default]
    Free,
    Metered,
    Team,
    Pro,
}

impl Plan {
    pub const ALL: [Self; 4] = [Self::Free, Self::Metered, Self::Team, Self::Pro];

    pub fn name(self) -> &'static str {
        match self {
            Self::Free => "free",
            Self::Metered => "metered",
            Self::Team => "team",
            Self::Pro => "pro",
        }
    }

    /// What its inline override sets.
    fn terms(self) -> Option<Terms> {
        match self {
            Self::Free => None,
            Self::Metered => Some(Terms { limit: 5000, soft: true }),
            Self::Team => Some(Terms { limit: 10_000, soft: false }),
            Self::Pro => Some(Terms { limit: 100_000, soft: false }),
        }
    }
}

/// What a period includes, and whether more is served as overage.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Terms {
    pub limit: i64,
    pub soft: bool,
}

impl Terms {
    fn as_override(self, name: &str) -> Value {
        json!([{"name": name, "limit": self.limit, "soft": self.soft}])
    }
}

/// A `QuotaOverride` for one customer: a trial, a contract or a suspension.
#[derive(Clone, Copy, Debug)]
pub struct Deal {
    pub terms: Terms,
    /// Otherwise it applies only on the free plan.
    pub beats_plans: bool,
    pub expires: Date,
}

impl Deal {
    pub fn spec(&self, org: &str, limit_name: &str) -> Value {
        json!({
            "match": [{"key": "org", "exact": org}],
            "limits": self.terms.as_override(limit_name),
            "priority": i32::from(self.beats_plans),
            "expiresAt": (self.expires != NEVER).then(|| calendar::format(self.expires)),
        })
    }
}

#[derive(Clone, Debug)]
pub struct Limit {
    pub meter: Meter,
    pub name: String,
}

#[derive(Clone, Debug)]
pub struct PriceList {
    /// The first is `Meter::Monthly`. No meter occurs twice.
    pub limits: Vec<Limit>,
    pub free: Terms,
    pub starting_credit: i64,
    pub keep_periods: u32,
    pub overdraft: bool,
    pub refunds_expired: bool,
}

impl PriceList {
    pub fn limit(&self, meter: Meter) -> Option<&Limit> {
        self.limits.iter().find(|limit| limit.meter == meter)
    }

    pub fn monthly(&self) -> &str {
        &self.limits[0].name
    }

    pub fn has(&self, name: &str) -> bool {
        self.limits.iter().any(|limit| limit.name == name)
    }

    /// The terms that a customer with this plan and deal has at `date`.
    pub fn terms(&self, meter: Meter, plan: Plan, deal: Option<Deal>, date: Date) -> Terms {
        match meter {
            Meter::Monthly => {
                let deal = deal.filter(|deal| date < deal.expires && (deal.beats_plans || plan == Plan::Free));
                deal.map(|deal| deal.terms).or(plan.terms()).unwrap_or(self.free)
            }
            Meter::Daily => Terms { limit: IMAGES_A_DAY, soft: false },
            Meter::Credit => Terms { limit: self.starting_credit, soft: false },
        }
    }

    pub fn spec(&self) -> Value {
        let limit = |limit: &Limit| {
            let terms = self.terms(limit.meter, Plan::Free, None, 0);
            let (algorithm, period) = match limit.meter {
                Meter::Monthly => ("CalendarWindow", Some("Month")),
                Meter::Daily => ("CalendarWindow", Some("Day")),
                Meter::Credit => ("Balance", None),
            };
            json!({
                "name": limit.name, "algorithm": algorithm, "period": period, "unit": limit.meter.unit(),
                "limit": terms.limit, "soft": terms.soft,
            })
        };
        let plan_override = |plan: Plan| {
            let limits = plan.terms()?.as_override(self.monthly());
            Some(json!({"match": [{"key": "plan", "exact": plan.name()}], "limits": limits}))
        };
        json!({
            "domain": "shop",
            "countBy": ["org"],
            "limits": self.limits.iter().map(limit).collect::<Value>(),
            "overrides": Plan::ALL.into_iter().filter_map(plan_override).collect::<Value>(),
            "overdraft": if self.overdraft { "Allow" } else { "Deny" },
            "onExpiry": if self.refunds_expired { "Refund" } else { "Keep" },
            "accounts": {"thresholds": THRESHOLDS, "keepPeriods": self.keep_periods},
        })
    }
}
