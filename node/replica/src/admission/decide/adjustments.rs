//! Changes accounts. An adjustment is matched like a request, because the client's override may set its limit and its period.

use std::time::Duration;

use openraft_rt::Instant as _;
use quorate_limits::feature_level::{ACCOUNTS, INVOICES};
use quorate_limits::{
    AccountChange, AccountCommand, AccountOutcome, Adjust, Command, EncodedCommands, PolicyName, SpentAt,
};
use quorate_node_platform::Platform;

use super::rematch::Corrections;
use crate::admission::known_denials::FORGOTTEN;
use crate::admission::{Limiter, UnavailableReason};

/// The longest id that members below [`INVOICES`] have memory for.
const LEVEL_4_ID_BYTES_MAX: usize = 64;

/// A grant, a correction or a refund.
#[derive(Clone, Debug)]
pub struct AdjustRequest {
    pub policy: PolicyName,
    /// The `countBy` keys with their values, and any further keys, sorted.
    pub client: Vec<(String, String)>,
    /// The name of the limit.
    pub limit: String,
    pub change: AccountChange,
    pub id: String,
    /// The name of the sender.
    pub by: String,
    pub note: Option<String>,
    pub time: Option<SpentAt>,
}

impl AdjustRequest {
    /// The lowest feature level at which it is accepted.
    pub fn feature_level(&self) -> u32 {
        self.newer_field().map_or(ACCOUNTS, |_| INVOICES)
    }

    /// What it has that needs [`INVOICES`], as a message names it.
    pub fn newer_field(&self) -> Option<&'static str> {
        let fields = [
            ("refund", matches!(self.change, AccountChange::Refund(_))),
            ("time", self.time.is_some()),
            ("note", self.note.is_some()),
            ("an id of more than 64 bytes", self.id.len() > LEVEL_4_ID_BYTES_MAX),
        ];
        fields.into_iter().find_map(|(field, is_given)| is_given.then_some(field))
    }
}

impl<P: Platform> Limiter<P> {
    /// Adjusts an account, and waits until no node denies by its earlier state.
    ///
    /// # Errors
    /// When it is not known within `deadline` whether it took effect. The same request again counts once.
    pub async fn adjust(
        &self,
        request: &AdjustRequest,
        deadline: Duration,
    ) -> Result<AccountOutcome, UnavailableReason> {
        let until = P::now() + deadline;
        let mut rules = self.rules_with_accounts(deadline).await?;
        let mut corrections = Corrections::default();
        if !self.reaches(request.feature_level()).await {
            return Err(UnavailableReason::OlderMembers);
        }
        let AdjustRequest { policy, client, limit, change, id, by, note, time } = request;
        let fingerprint = Adjust::timed_fingerprint(Adjust::fingerprint(client, limit, *change), *time);
        loop {
            let date = corrections.date().or_else(|| rules.date(self.consensus.clock().now()));
            let Some((revision, mut charge)) = rules.match_account(policy, client, date) else {
                return Ok(AccountOutcome::NoAccounts);
            };
            charge.set_time(*time);
            corrections.correct(&mut charge);
            let limit = limit.clone();
            let id = id.clone();
            let by = by.clone();
            let adjust = Box::new(Adjust { revision, charge, limit, change: *change, id, fingerprint, by });
            let command = Command::Account(match note {
                Some(note) => AccountCommand::AdjustWithNote(adjust, note.clone()),
                None => AccountCommand::Adjust(adjust),
            });
            let outcomes = self.commits.submit(EncodedCommands::from_iter([command]), until).await?;
            (corrections.awaits, corrections.is_outdated) = (None, false);
            outcomes.iter().for_each(|outcome| corrections.note(outcome));
            if !corrections.is_outdated {
                self.forget_denials().await;
                return self.only("to adjust an account", outcomes);
            }
            let left = until.saturating_duration_since(P::now());
            let newer = P::timeout(left, self.corrected_rules(&rules, &corrections)).await;
            rules = newer.ok_or(corrections.awaits.unwrap_or(UnavailableReason::Deadline))?;
        }
    }

    /// Forgets a client, and waits until no node denies by its account.
    ///
    /// # Errors
    /// When it is not known within `deadline` whether it took effect.
    pub async fn forget_account(
        &self,
        policy: PolicyName,
        client: Vec<(String, String)>,
        deadline: Duration,
    ) -> Result<AccountOutcome, UnavailableReason> {
        if !self.reaches(ACCOUNTS).await {
            return Err(UnavailableReason::OlderMembers);
        }
        let command = Command::Account(AccountCommand::Forget { policy, client });
        let outcome = self.one(&self.commits, "to forget a client", command, P::now() + deadline).await?;
        self.forget_denials().await;
        Ok(outcome)
    }

    /// Forgets those of these accounts that are retired. They deny nothing, so no node has a denial to forget.
    ///
    /// # Errors
    /// When it is not known within `deadline` whether it took effect, or a member runs an older release.
    pub async fn forget_retired(
        &self,
        policy: PolicyName,
        accounts: Vec<[u8; 16]>,
        deadline: Duration,
    ) -> Result<AccountOutcome, UnavailableReason> {
        if !self.reaches(INVOICES).await {
            return Err(UnavailableReason::OlderMembers);
        }
        let command = Command::Account(AccountCommand::ForgetRetired { policy, accounts });
        self.one(&self.commits, "to forget retired accounts", command, P::now() + deadline).await
    }

    async fn forget_denials(&self) {
        self.freshness.forget();
        self.others_forget(FORGOTTEN).await;
    }
}
