//! What the seller offers: a policy with plans, and deals for single customers.

use serde_json::{Value, json};

use crate::calendar::{self, Cycle, Date, NEVER};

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

    fn unit(self) -> &'static str {
        match self {
            Self::Monthly => "tokens",
            Self::Daily => "images",
            Self::Credit => "cents",
        }
    }

    /// The end of the period that contains `date`.
    pub fn end(self, cycle: Cycle, date: Date) -> Date {
        match self {
            Self::Monthly => cycle.month_end(date),
            Self::Daily => cycle.day_end(date),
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
    /// Exempt.
    Partner,
}

impl Plan {
    const WITH_OVERRIDE: [Self; 4] = [Self::Metered, Self::Team, Self::Pro, Self::Partner];

    pub fn name(self) -> &'static str {
        match self {
            Self::Free => "free",
            Self::Metered => "metered",
            Self::Team => "team",
            Self::Pro => "pro",
            Self::Partner => "partner",
        }
    }

    /// Of its inline override.
    fn effect(self) -> Option<Effect> {
        match self {
            Self::Free => None,
            Self::Metered => Some(Effect::Sets(Terms { limit: 5000, soft: true })),
            Self::Team => Some(Effect::Sets(Terms { limit: 10_000, soft: false })),
            Self::Pro => Some(Effect::Sets(Terms { limit: 100_000, soft: false })),
            Self::Partner => Some(Effect::Exempts),
        }
    }
}

/// What a period includes, and whether more is served as overage.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Terms {
    pub limit: i64,
    pub soft: bool,
}

/// What a customer that is not exempt gets of one limit.
#[derive(Clone, Copy)]
pub struct Contract {
    pub terms: Terms,
    pub cycle: Cycle,
}

/// What an override does.
#[derive(Clone, Copy, Debug)]
pub enum Effect {
    Exempts,
    Sets(Terms),
    SetsWithCycle(Terms, Cycle),
}

impl Effect {
    /// An override with this effect on those whose `key` has `value`.
    fn spec(self, key: &str, value: &str, limit_name: &str) -> Value {
        let mut spec = json!({"match": [{"key": key, "exact": value}]});
        match self {
            Self::Exempts => spec["exempt"] = json!(true),
            Self::Sets(terms) | Self::SetsWithCycle(terms, _) => {
                spec["limits"] = json!([{"name": limit_name, "limit": terms.limit, "soft": terms.soft}]);
            }
        }
        if let Self::SetsWithCycle(_, cycle) = self {
            spec["limits"][0]["timeZone"] = json!(cycle.zone);
            spec["limits"][0]["startsOn"] = json!(cycle.starts_on);
        }
        spec
    }
}

/// A `QuotaOverride` for one customer: a trial, a contract, a suspension or an exemption.
#[derive(Clone, Copy, Debug)]
pub struct Deal {
    pub effect: Effect,
    /// Otherwise it applies only on the free plan.
    pub beats_plans: bool,
    pub expires: Date,
    /// It stays so if the date is set back.
    pub has_expired: bool,
}

impl Deal {
    pub fn spec(&self, org: &str, limit_name: &str) -> Value {
        let mut spec = self.effect.spec("org", org, limit_name);
        spec["priority"] = json!(i32::from(self.beats_plans));
        spec["expiresAt"] = json!((self.expires != NEVER).then(|| calendar::format(self.expires)));
        spec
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
    /// The seller's own days and months.
    pub cycle: Cycle,
    /// The monthly limit has no unit, so requests can be `partial`.
    pub counts_hits: bool,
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

    /// `None` stands for hits.
    fn unit(&self, meter: Meter) -> Option<&'static str> {
        (meter != Meter::Monthly || !self.counts_hits).then(|| meter.unit())
    }

    /// Writes an amount into the body of a request, as its hits or as a cost.
    pub fn put_amount(&self, body: &mut Value, meter: Meter, amount: i64) {
        match self.unit(meter) {
            Some(unit) => body["costs"][unit] = json!(amount),
            None => body["hits"] = json!(amount),
        }
    }

    /// What a customer without any override gets.
    pub fn standard(&self, meter: Meter) -> Contract {
        let terms = match meter {
            Meter::Monthly => self.free,
            Meter::Daily => Terms { limit: IMAGES_A_DAY, soft: false },
            Meter::Credit => Terms { limit: self.starting_credit, soft: false },
        };
        Contract { terms, cycle: self.cycle }
    }

    /// What a customer with this plan and deal has at `date`. `None` is the monthly limit of an exempt one.
    pub fn contract(&self, meter: Meter, plan: Plan, deal: Option<Deal>, date: Date) -> Option<Contract> {
        let applies =
            |deal: &Deal| !deal.has_expired && date < deal.expires && (deal.beats_plans || plan == Plan::Free);
        match deal.filter(applies).map(|deal| deal.effect).or(plan.effect()).filter(|_| meter == Meter::Monthly) {
            None => Some(self.standard(meter)),
            Some(Effect::Exempts) => None,
            Some(Effect::Sets(terms)) => Some(Contract { terms, cycle: self.cycle }),
            Some(Effect::SetsWithCycle(terms, cycle)) => Some(Contract { terms, cycle }),
        }
    }

    pub fn spec(&self) -> Value {
        let limit = |limit: &Limit| {
            let terms = self.standard(limit.meter).terms;
            let (algorithm, period) = match limit.meter {
                Meter::Monthly => ("CalendarWindow", Some("Month")),
                Meter::Daily => ("CalendarWindow", Some("Day")),
                Meter::Credit => ("Balance", None),
            };
            json!({
                "name": limit.name, "algorithm": algorithm, "period": period, "unit": self.unit(limit.meter),
                "limit": terms.limit, "soft": terms.soft, "timeZone": period.map(|_| self.cycle.zone),
            })
        };
        let plan_override = |plan: Plan| Some(plan.effect()?.spec("plan", plan.name(), self.monthly()));
        json!({
            "domain": "shop",
            "countBy": ["org"],
            "limits": self.limits.iter().map(limit).collect::<Value>(),
            "overrides": Plan::WITH_OVERRIDE.into_iter().filter_map(plan_override).collect::<Value>(),
            "overdraft": if self.overdraft { "Allow" } else { "Deny" },
            "onExpiry": if self.refunds_expired { "Refund" } else { "Keep" },
            "accounts": {"thresholds": THRESHOLDS, "keepPeriods": self.keep_periods},
        })
    }
}
