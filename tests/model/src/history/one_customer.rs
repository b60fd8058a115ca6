//! A history of one customer with small plans. Only here do many corrections, reservations and draws meet in one period.

use quorate_limits::{
    AccountChange, AccountCommand, ClusterTime, Command, Date, KeyMatch, LimitValues, OverrideChange, Owner,
    PeriodSpan, Policy, PolicyChange, QuotaOverride, ValueMatch,
};

use super::History;
use super::stories::{Scene, Story, descriptor};
use crate::adjusting::Adjusting;
use crate::client_of;
use crate::generator::{CLIENTS, PLANS};
use crate::model::Checked;

impl History {
    /// From now on every step concerns the first client.
    pub fn favour_one_customer(&mut self) {
        self.favour_accounts();
        self.favours_one_customer = true;
    }

    /// Returns the name of the step with its result.
    pub(super) fn serve_customer(&mut self) -> (&'static str, Checked) {
        if self.machine.date().is_none() {
            return ("a date", self.change_date());
        }
        if self.is_memory_short() {
            return ("a new maximum", self.apply(Some(Command::SetCountersMax(100_000))));
        }
        if self.story.is_some() {
            return self.play_scene();
        }
        let policy = self.price_list([6, 15, 40]);
        let mut scenes = self.failed_calls();
        if self.generator.happens(40) {
            let late = Scene::LateReport(PLANS[0], self.generator.one_of(&[1, 3, 5, 6]));
            scenes.extend([Scene::Delete, Scene::Trial, Scene::Wait(1), Scene::Trial, Scene::Wait(5), late]);
        }
        if self.generator.happens(20) {
            // A wrong date makes the cluster forget the trial.
            let leap = self.generator.one_of(&[50, -3]) * 86_400;
            scenes.extend([Scene::Delete, Scene::Trial, Scene::Wait(5), Scene::MoveDate(leap), Scene::MoveDate(-leap)]);
            scenes.extend([Scene::LateReport(PLANS[0], 5); 4]);
        }
        scenes.extend((0..200).map(|_| self.random_scene()));
        self.story = Some(Story::new(policy.clone(), scenes.into()));
        ("a price list", self.apply(Some(Command::ChangePolicies(PolicyChange::ReplaceAll(Owner::Api, vec![policy])))))
    }

    /// A new client's calls cost nothing, while periods end and limits are renamed.
    pub(super) fn failed_calls(&mut self) -> Vec<Scene> {
        let mut scenes = vec![Scene::Delete];
        for _ in 0..12 {
            scenes.push(match self.generator.below(20) {
                0..7 => Scene::Reserve(self.generator.one_of(&PLANS)),
                7..15 => Scene::SettleAny(0),
                15..17 => Scene::Wait(self.generator.one_of(&[70, 130, 87_000])),
                17 => Scene::Rename,
                18 => Scene::Adjust,
                _ => Scene::Delete,
            });
        }
        scenes
    }

    /// An override that ends soon, with a limit that no plan has.
    pub(super) fn trial(&mut self, policy: &Policy) -> Command {
        let today = self.machine.last_date().unwrap_or_default();
        let limit = Some(self.generator.one_of(&[3, 10, 25, 60]));
        let trial = QuotaOverride {
            matches: vec![KeyMatch { key: "client_id".to_owned(), value: ValueMatch::Exact(CLIENTS[0].to_owned()) }],
            limits: vec![LimitValues { name: policy.limits[0].name.clone(), limit, ..LimitValues::default() }],
            priority: 1,
            expires_at: Some(Date::from_seconds(today.seconds() + self.generator.one_of(&[1, 2, 4]))),
            ..self.generator.quota_override(policy, today)
        };
        Command::ChangeOverrides(OverrideChange { owner: Owner::Direct, put: vec![trial], delete: Vec::new() })
    }

    fn random_scene(&mut self) -> Scene {
        let plan = self.generator.one_of(&[PLANS[0], PLANS[0], PLANS[1], PLANS[2]]);
        match self.generator.below(100) {
            0..8 => Scene::Check(plan),
            8..22 => Scene::Report(plan),
            22..30 => Scene::LateReport(plan, self.generator.one_of(&[1, 3, 10, 4000])),
            30..46 => Scene::Reserve(plan),
            46..58 => Scene::SettleAny(self.generator.one_of(&[0, 0, 1, 5, 12])),
            58..84 => Scene::Adjust,
            84..87 => Scene::GiveBack,
            87..89 => Scene::ChangeOverflow,
            89..92 => Scene::Trial,
            92..98 => Scene::Wait(self.generator.one_of(&[2, 2, 2, 2, 2, 2, 5, 4000])),
            _ => Scene::AwaitEnd,
        }
    }

    /// Corrections often undo the one before.
    pub(super) fn small_adjustment(&mut self, policy: &Policy) -> Option<AccountCommand> {
        let plan = self.generator.happens(30).then(|| self.generator.one_of(&PLANS));
        let client = client_of(&descriptor(plan));
        let limit = if self.generator.happens(75) { policy.limits.first() } else { policy.limits.last() }?.name.clone();
        let page = self.machine.account(&policy.name, &client)?;
        let used = page.periods(PeriodSpan::Open).find(|(_, it)| *it.name == limit).map_or(0, |(_, it)| it.used);
        let amount = self.generator.one_of(&[1, 3, 7, 20]);
        let change = match self.generator.below(10) {
            0..2 => AccountChange::Grant(self.generator.one_of(&[1, -1]) * amount),
            2..4 => AccountChange::Refund(amount.unsigned_abs()),
            4..7 => AccountChange::Used(used.saturating_add_signed(self.generator.one_of(&[1, -1]) * amount)),
            _ => AccountChange::Used(self.memory.used_before_adjustment),
        };
        self.memory.used_before_adjustment = used;
        let time = self.generator.time(self.machine.last_date()).filter(|_| self.generator.happens(20));
        let id = self.log.len().to_string();
        let adjusting = Adjusting { policy: policy.name.clone(), client, limit, change, id, note: None, time };
        adjusting.command(&self.machine.rules(), ClusterTime(self.now))
    }
}
