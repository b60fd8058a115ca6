//! Reads and corrects the accounts of a policy.

use std::collections::BTreeMap;
use std::marker::PhantomData;
use std::sync::Arc;
use std::time::SystemTime;

use http::Method;
use serde::{Deserialize, Serialize};

use crate::calls::Caller;
use crate::completeness::Completeness;
use crate::encoding::{encoded, rfc_3339};
use crate::error::FailsWith;
use crate::{Call, CodedError, Error, ErrorType, Period};

/// The accounts of one policy; see [`Client::accounts`](crate::Client::accounts). A client is named by the
/// policy's `countBy` keys with their values, such as `[("team", "search")]`.
///
/// The admin port serves all methods. The data port serves them if it requires tokens, and with `UI=true` those that
/// read. Each returns [`Error::Unavailable`] whatever [`OnUnavailable`](crate::OnUnavailable) says, and
/// [`Error::Refused`] with status 404 if the port does not serve it or the policy has no accounts.
#[derive(Clone, Debug)]
pub struct Accounts<E = Error> {
    caller: Arc<Caller>,
    path: String,
    fails_with: FailsWith<E>,
}

/// The current state of one client. Both lists are empty if it was never charged or adjusted.
#[derive(Clone, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub struct Account {
    /// The open period of each `CalendarWindow` and `Balance` limit, including [retired](Period::is_retired) ones.
    pub periods: Vec<Period>,
    /// At most 100, the newest first.
    pub adjustments: Vec<Adjustment>,
}

impl Account {
    /// The open period of the limit with this name. It is a retired one only if there is no other.
    pub fn period(&self, name: &str) -> Option<&Period> {
        self.periods.iter().filter(|period| period.name == name).min_by_key(|period| period.is_retired)
    }
}

/// How to correct an account.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
#[non_exhaustive]
pub enum Change {
    /// Adds to the limit, or takes from it. On a calendar limit, a grant ends with the period.
    Grant(i64),
    /// Sets what is used in the period.
    Used(u64),
    /// Lowers what the period has spent, by at least 1. Credit that it has [drawn](Period::drawn) returns first. Nodes
    /// before 0.5 refuse it.
    Refund(u64),
}

/// An adjustment that has taken effect.
#[derive(Clone, Debug, PartialEq, Eq, Deserialize)]
#[non_exhaustive]
pub struct Adjustment {
    /// The id that its sender chose.
    pub id: String,
    /// The name of the limit.
    pub name: String,
    /// What it did.
    #[serde(flatten)]
    pub change: Change,
    /// By the date of the cluster.
    #[serde(deserialize_with = "crate::period::time")]
    pub time: SystemTime,
    /// The name of its sender's token or certificate.
    pub by: String,
    /// What its sender gave to [`Accounts::adjust_with_note`].
    pub note: Option<String>,
    /// Its period just before it. `None` for an adjustment from before release 0.5.
    pub before: Option<Figures>,
}

/// The numbers of a [`Period`] at one moment.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Deserialize)]
#[serde(rename_all = "camelCase")]
#[non_exhaustive]
pub struct Figures {
    /// See [`Period::limit`].
    pub limit: u64,
    /// See [`Period::plan_limit`].
    pub plan_limit: u64,
    /// The sum of the grants.
    pub granted: i64,
    /// What was settled.
    pub used: u64,
    /// See [`Period::drawn`].
    pub drawn: Option<u64>,
    /// What reservations had that could still be settled.
    pub reserved: u64,
}

/// The result of [`Accounts::adjust`].
#[derive(Clone, Debug, PartialEq, Eq, Deserialize)]
#[non_exhaustive]
pub struct Adjusted {
    /// The open period, or the one that contains the adjustment's time, as it is now. `None` only for a repetition whose
    /// account was deleted since.
    #[serde(flatten)]
    pub period: Option<Period>,
    /// Whether the id had already counted. That may have been in this call, if an answer was lost.
    #[serde(rename = "repeated")]
    pub is_repeated: bool,
    /// The period just before the id counted. `None` for an adjustment from before release 0.5.
    pub before: Option<Figures>,
}

#[derive(Serialize)]
struct AdjustBody<'a> {
    id: &'a str,
    client: BTreeMap<String, String>,
    name: &'a str,
    #[serde(flatten)]
    change: Change,
    /// Nodes before 0.5 refuse this field and the next, even if they are null.
    #[serde(skip_serializing_if = "Option::is_none")]
    note: Option<&'a str>,
    #[serde(skip_serializing_if = "Option::is_none")]
    time: Option<String>,
}

#[derive(Deserialize)]
struct Page {
    periods: Vec<Period>,
    next: Option<String>,
    /// Only if the request names one client.
    adjustments: Option<Vec<Adjustment>>,
    #[serde(flatten)]
    completeness: Completeness,
}

type Query = BTreeMap<String, String>;

impl<E: ErrorType> Accounts<E> {
    pub(crate) fn new(caller: Arc<Caller>, policy: &str) -> Self {
        let (namespace, name) = policy.split_once('/').unwrap_or(("default", policy));
        let path = format!("/v1/accounts/{}/{}", encoded(namespace), encoded(name));
        Self { caller, path, fails_with: PhantomData }
    }

    /// Reads the account of one client. [`Periods::of`] also finds retired accounts that were counted by further keys.
    ///
    /// # Errors
    /// See [`Accounts`]. [`Error::Invalid`] if one of the policy's keys is missing.
    pub async fn get<K: Into<String>, V: Into<String>>(
        &self,
        client: impl IntoIterator<Item = (K, V)>,
    ) -> Result<Account, E> {
        let query = keys(client);
        let Page { mut periods, adjustments, .. } = self.page(&query).await?;
        // The first page has all periods of this client. Retired ones with further keys belong to others.
        periods.retain(|period| period.client.len() <= query.len());
        let several = || Error::Invalid("these keys do not name one client; give each countBy key".to_owned());
        Ok(Account { periods, adjustments: adjustments.ok_or_else(several)? })
    }

    /// Lists the open periods of all clients. The methods of [`Periods`] select others.
    pub fn periods(&self) -> Periods<E> {
        Periods {
            accounts: self.clone(),
            query: Query::new(),
            page: Vec::new().into_iter(),
            is_last: false,
            completeness: Completeness::of_no_pages(),
        }
    }

    /// Corrects the limit `name` of a client, and creates its account if necessary. `client` may have further keys,
    /// which choose an override. The account supplies those that it lacks.
    ///
    /// An `id` counts once for at least 35 days, so use that of the payment or ticket, and repeat the call after
    /// [`Error::Unavailable`]. It has at most 255 bytes, or 64 with nodes before 0.5.
    ///
    /// # Errors
    /// See [`Accounts`]. The status is 409 if the id was used for another adjustment (code `id_reused`), a grant
    /// would make the limit too large (`out_of_bounds`), or a refund is more than was spent (`refund_too_large`). It is
    /// 507 if the policy has no memory left for it.
    pub async fn adjust<K: Into<String>, V: Into<String>>(
        &self,
        id: &str,
        client: impl IntoIterator<Item = (K, V)>,
        name: &str,
        change: Change,
    ) -> Result<Adjusted, E> {
        self.send(AdjustBody { id, client: entries(client), name, change, note: None, time: None }).await
    }

    /// Like [`adjust`](Self::adjust), with a `note` of at most 256 bytes that says why. A repetition keeps the first note.
    ///
    /// # Errors
    /// Those of `adjust`. A note needs release 0.5 on all members: an older node refuses it, and during the upgrade the
    /// result is [`Error::Unavailable`] with the code `older_members`.
    pub async fn adjust_with_note<K: Into<String>, V: Into<String>>(
        &self,
        id: &str,
        client: impl IntoIterator<Item = (K, V)>,
        name: &str,
        change: Change,
        note: &str,
    ) -> Result<Adjusted, E> {
        self.send(AdjustBody { id, client: entries(client), name, change, note: Some(note), time: None }).await
    }

    /// Like [`adjust_with_note`](Self::adjust_with_note), for the period that contains `time`. A balance ignores the time.
    ///
    /// # Errors
    /// Those of `adjust_with_note`, also without a note. The status is 409 and the code `period_final` if that period
    /// is final.
    pub async fn adjust_at<K: Into<String>, V: Into<String>>(
        &self,
        id: &str,
        client: impl IntoIterator<Item = (K, V)>,
        name: &str,
        change: Change,
        time: SystemTime,
        note: Option<&str>,
    ) -> Result<Adjusted, E> {
        self.send(AdjustBody { id, client: entries(client), name, change, note, time: Some(rfc_3339(time)) }).await
    }

    /// Deletes the account of one client with all its periods, and returns whether it had one. It is not repeated after
    /// a lost answer, because the client may have a new account by then.
    ///
    /// # Errors
    /// See [`Accounts`].
    pub async fn delete<K: Into<String>, V: Into<String>>(
        &self,
        client: impl IntoIterator<Item = (K, V)>,
    ) -> Result<bool, E> {
        #[derive(Deserialize)]
        struct Body {
            deleted: bool,
        }
        let answer = self.caller.call(&Call::new(Method::DELETE, self.path_with(&keys(client)))).await?;
        Ok(answer.parse_ok::<Body>()?.deleted)
    }

    async fn send(&self, adjustment: AdjustBody<'_>) -> Result<Adjusted, E> {
        let call = Call::new(Method::POST, format!("{}:adjust", self.path)).json(&adjustment)?;
        Ok(self.caller.call(&call.repeatable(true)).await?.parse_ok()?)
    }

    async fn page(&self, query: &Query) -> Result<Page, CodedError> {
        self.caller.call(&Call::new(Method::GET, self.path_with(query)).repeatable(true)).await?.parse_ok()
    }

    fn path_with(&self, query: &Query) -> String {
        let parameters: Vec<_> = query.iter().map(|(key, value)| [encoded(key), encoded(value)].join("=")).collect();
        format!("{}?{}", self.path, parameters.join("&"))
    }
}

fn entries<K: Into<String>, V: Into<String>>(client: impl IntoIterator<Item = (K, V)>) -> BTreeMap<String, String> {
    client.into_iter().map(|(key, value)| (key.into(), value.into())).collect()
}

fn keys<K: Into<String>, V: Into<String>>(client: impl IntoIterator<Item = (K, V)>) -> Query {
    client.into_iter().map(|(key, value)| (format!("key.{}", key.into()), value.into())).collect()
}

/// A list of periods in no particular order, which is read page by page. Choose the periods before the first call of
/// [`next`](Self::next).
#[derive(Debug)]
#[must_use = "it is read by `next`"]
pub struct Periods<E = Error> {
    accounts: Accounts<E>,
    /// Of the next page.
    query: Query,
    page: std::vec::IntoIter<Period>,
    is_last: bool,
    completeness: Completeness,
}

impl<E: ErrorType> Periods<E> {
    /// Lists the periods that ended after this time, instead of the open ones.
    pub fn ended_after(self, time: SystemTime) -> Self {
        self.with("endedAfter", rfc_3339(time))
    }

    /// Lists the periods that ended at this time or before, instead of the open ones.
    pub fn ended_by(self, time: SystemTime) -> Self {
        self.with("endedBy", rfc_3339(time))
    }

    /// Only those of the clients with these values. It need not be all of the policy's keys.
    pub fn of<K: Into<String>, V: Into<String>>(mut self, client: impl IntoIterator<Item = (K, V)>) -> Self {
        self.query.extend(keys(client));
        self
    }

    /// Only those of the limit with this name.
    pub fn name(self, name: impl Into<String>) -> Self {
        self.with("name", name.into())
    }

    /// Makes [`next`](Self::next) fail with status 409 and the code `pending` until the span has ended and all its periods
    /// are final. It needs [`ended_by`](Self::ended_by). Waiting does not bring back what is [`lost`](Self::lost), so that
    /// is no error: check [`is_complete`](Self::is_complete) after the last period.
    pub fn complete(self) -> Self {
        self.with("complete", "true".to_owned())
    }

    /// How many periods one request reads: 1 to 1,000, which is the default.
    pub fn page_size(self, periods: usize) -> Self {
        self.with("limit", periods.to_string())
    }

    /// The next period, or `None` after the last. Each account that exists throughout is listed exactly once.
    ///
    /// # Errors
    /// See [`Accounts`]. After an error, or if the call is cancelled, the next call continues at the same place.
    pub async fn next(&mut self) -> Result<Option<Period>, E> {
        if self.query.contains_key("complete") && !self.query.contains_key("endedBy") {
            return Err(Error::Invalid("a span without an end is never complete; call ended_by".to_owned()).into());
        }
        while self.page.as_slice().is_empty() && !self.is_last {
            let Page { periods, next, completeness, .. } = self.accounts.page(&self.query).await?;
            self.completeness.add(completeness);
            (self.page, self.is_last) = (periods.into_iter(), next.is_none());
            self.query.extend(next.map(|cursor| ("after".to_owned(), cursor)));
        }
        Ok(self.page.next())
    }

    /// Whether the list has all periods of its span, and none of them can change. `None` if that is not known: before
    /// the last page is read, for open periods, and with nodes before 0.5.
    pub fn is_complete(&self) -> Option<bool> {
        self.completeness.complete.filter(|is_complete| !is_complete || self.is_last)
    }

    /// Why the list is not complete yet. Each sentence begins with a stable reason and a colon, such as `not_final:`.
    pub fn pending(&self) -> &[String] {
        &self.completeness.pending
    }

    /// Why periods may be missing or wrong for good, in sentences like those of [`pending`](Self::pending).
    pub fn lost(&self) -> &[String] {
        &self.completeness.lost
    }

    fn with(mut self, parameter: &str, value: String) -> Self {
        self.query.insert(parameter.to_owned(), value);
        self
    }
}
