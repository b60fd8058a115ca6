//! The bytes of an account, in the extension of its counter. Most charges change only the counter's second word, which has the
//! newest period's total, and so encode and allocate nothing.
//!
//! | format | content |
//! |---|---|
//! | 4 | the weight, the [`Head`], the client, the older periods |
//! | 5 | the weight, 0, the [`Head`], the newest period's [`StoredTerms`], the [`StoredKeys`], the client, the older periods, their terms |
//! | 6 | the same, with a second 0 while the account is [provisional](StoredAccount::is_provisional), and a 2 before guessed keys |
//!
//! A head begins with the number of its book, which is never 0, so the bytes show their format. Older periods that come from
//! format 4 have no terms until one of them is written again.

use std::sync::Arc;

use serde::Serialize;

use crate::base::codec::{self, TakeResult, take, take_kind, take_number};
use crate::base::time::ClusterTime;
use crate::log::command::CounterId;
use crate::log::decoding::{take_keys, take_long_number, take_or_default};
use crate::log::spending::{AccountKeys, ClientValues};
use crate::tables::accounts::tally::stored::{StoredTally, StoredTerms, serialize_newest, take_newest, take_terms};
use crate::tables::accounts::{AccountBook, AccountClock, PeriodCharges, PeriodEdit, Tally, saturated};
use crate::tables::algorithm::extension_weight;

/// The encoded size that an account pays for in advance: that of its head, and of each ended period.
const HEAD_BYTES: usize = 80;
const PERIOD_BYTES: usize = 40;
/// The least room for keys that an account pays for, if it has any. Usual changes of plan then need no room in its share.
const KEY_BYTES_MIN: usize = 32;
/// Follows the weight in format 5.
const WITH_TERMS: u8 = 0;
/// May follow that.
const PROVISIONAL: u8 = 0;
/// May precede the keys, which begin with 0 or 1.
const GUESSED_KEYS: u8 = 2;

/// What every decision reads.
#[derive(Clone, Debug, Default, PartialEq, Serialize)]
pub(super) struct Head {
    pub book: u64,
    pub serial: u64,
    /// It is stored with only that part of its total that the counter's second word cannot hold.
    #[serde(serialize_with = "serialize_newest")]
    pub newest: Tally,
    /// [`DateRewinds::count`](crate::tables::accounts::DateRewinds::count) when the newest period got its end.
    pub set_backs: u32,
    /// The cluster time that this end had then. A date that is wrong for a while cannot move it.
    pub ends_at: ClusterTime,
    pub is_end_estimated: bool,
    /// Whether the newest period has taken over the hits of a plain counter.
    pub is_inherited: bool,
    pub client_bytes: usize,
    /// The latest adjustment, and how many there have been.
    pub adjustments: Option<(CounterId, u64)>,
}

/// The keys that choose an account's plan.
#[derive(Clone, Debug, Default, PartialEq, Serialize)]
struct StoredKeys {
    known: Option<AccountKeys>,
    #[serde(skip)]
    are_guessed: bool,
    /// The revision of the policy when a request last gave the account keys.
    revision: u64,
    /// Since when they are known to hold, in seconds; 0 if they have always been empty. Older requests leave them alone.
    since: u64,
    /// The encoded size of keys that it has paid for, in each period. It never falls, because ended periods keep their keys.
    paid_bytes: usize,
}

impl StoredKeys {
    /// What it must pay for when it is written.
    fn due_bytes(&self) -> usize {
        match self.known.as_ref().map_or(0, AccountKeys::bytes) {
            0 => self.paid_bytes,
            bytes => self.paid_bytes.max(bytes).max(KEY_BYTES_MIN),
        }
    }
}

/// What a decision only copies, unless it begins a period.
#[derive(Debug, PartialEq)]
pub(super) struct History {
    pub client: ClientValues,
    /// The periods before the newest, the oldest first.
    pub older: Vec<Tally>,
}

/// Every decision reads a head, and the derived decoder would take three times as long.
#[inline(always)]
fn take_head(bytes: &mut &[u8], total: u64) -> TakeResult<Head> {
    Ok(Head {
        book: take_long_number(bytes)?,
        serial: take_long_number(bytes)?,
        newest: take_newest(bytes, total)?,
        set_backs: take_number(bytes)?,
        ends_at: ClusterTime(take_long_number(bytes)?),
        is_end_estimated: take_or_default(bytes)?,
        is_inherited: take_or_default(bytes)?,
        client_bytes: take_number(bytes)?,
        adjustments: take_or_default(bytes)?,
    })
}

fn take_history(bytes: &mut &[u8]) -> TakeResult<History> {
    let (client, older): (ClientValues, Vec<StoredTally>) = take(bytes)?;
    let mut older: Vec<_> = older.into_iter().map(StoredTally::into_tally).collect();
    if !bytes.is_empty() {
        for tally in &mut older {
            take_terms(bytes)?.add_to(tally);
        }
    }
    Ok(History { client, older })
}

/// The values of an account, with the bytes from which they were read.
#[derive(Clone, Debug)]
pub(super) struct StoredAccount {
    head: Head,
    keys: StoredKeys,
    /// Whether it is written in format 5.
    has_terms: bool,
    is_provisional: bool,
    bytes: Arc<[u8]>,
    /// Where the encoded [`History`] begins in `bytes`.
    history_at: usize,
    /// Whether `bytes` are still the whole extension.
    is_encoded: bool,
}

impl StoredAccount {
    pub fn new(head: Head, client: &ClientValues, clock: AccountClock<'_>) -> Self {
        let has_terms = clock.has_terms();
        let is_provisional = clock.level.removes_unused_accounts();
        let keys = StoredKeys::default();
        let mut stored =
            Self { head, keys, has_terms, is_provisional, bytes: Arc::default(), history_at: 0, is_encoded: false };
        stored.set_history(&History { client: client.clone(), older: Vec::new() });
        stored
    }

    /// `total` is the counter's second word.
    #[inline(always)]
    pub fn decode(bytes: &Arc<[u8]>, total: u64) -> Option<Self> {
        let mut rest: &[u8] = bytes;
        take_number::<u64>(&mut rest).ok()?;
        let has_terms = take_kind(&mut rest, WITH_TERMS);
        let is_provisional = take_kind(&mut rest, PROVISIONAL);
        let mut head = take_head(&mut rest, total).ok()?;
        let mut keys = StoredKeys::default();
        if has_terms {
            take_terms(&mut rest).ok()?.add_to(&mut head.newest);
            keys.are_guessed = take_kind(&mut rest, GUESSED_KEYS);
            keys.known = take_keys(&mut rest).ok()?;
            keys.revision = take_long_number(&mut rest).ok()?;
            keys.since = take_long_number(&mut rest).ok()?;
            keys.paid_bytes = take_number(&mut rest).ok()?;
        }
        let history_at = bytes.len() - rest.len();
        Some(Self { head, keys, has_terms, is_provisional, bytes: Arc::clone(bytes), history_at, is_encoded: true })
    }

    pub fn is_valid(extension: &[u8]) -> bool {
        Self::decode(&extension.into(), 0).is_some_and(|stored| stored.has_valid_history())
    }

    pub fn has_valid_history(&self) -> bool {
        codec::decode_with(self.history_bytes(), "account", take_history).is_ok()
    }

    /// The extension. Its first field is where [`CounterValue::weight`](crate::tables::algorithm::CounterValue::weight) reads it.
    pub fn encode(mut self, book: &AccountBook) -> Arc<[u8]> {
        self.keys.paid_bytes = self.keys.due_bytes();
        let weight = self.weight(self.keys.paid_bytes, book);
        let mut body: &[u8] = &self.bytes;
        self.head.newest.debug_assert_invariants();
        if self.is_encoded && take_number::<u64>(&mut body).ok() == Some(weight) {
            debug_assert_eq!(body, self.body(), "a change of an account would be lost");
            return self.bytes;
        }
        let body = self.body();
        let mut bytes = Vec::with_capacity(body.len() + 2);
        codec::append_to(&mut bytes, &weight);
        bytes.extend_from_slice(&body);
        let bytes = bytes.into();
        if cfg!(debug_assertions) {
            self.debug_assert_invariants(&bytes);
        }
        bytes
    }

    /// Checks that the periods follow each other, and that the handwritten decoder reads what was `encoded`.
    fn debug_assert_invariants(&self, encoded: &Arc<[u8]>) {
        let decoded = Self::decode(encoded, saturated(self.head.newest.total()));
        debug_assert_eq!(decoded.as_ref().map(Self::body), Some(self.body()), "an account is decoded wrongly");
        if self.has_terms {
            debug_assert_eq!(decoded.as_ref().map(Self::head), Some(&self.head), "a field is not stored");
        }
        let older = self.older();
        for (period, next) in older.iter().zip(older.iter().skip(1).chain([&self.head.newest])) {
            period.debug_assert_invariants();
            debug_assert!(period.number() < next.number(), "periods are out of order: {period:?}, {next:?}");
            debug_assert!(period.end() <= next.start(), "periods overlap: {period:?}, {next:?}");
        }
    }

    /// What it pays for in advance. No share refuses a client that has an account, so time and charges must add nothing to it.
    /// Its stints are left out: they exist only while it has reservations, whose number is bounded.
    fn weight(&self, key_bytes: usize, book: &AccountBook) -> u64 {
        let kept = if book.calendar.is_some() { usize::from(book.keep_periods) } else { 0 };
        let bytes = if self.has_terms {
            let periods = kept.max(self.older_count());
            // Once the newest period has ended, it has a copy of the keys too.
            let copies = periods + 1 + usize::from(book.calendar.is_some());
            self.head.client_bytes + periods * PERIOD_BYTES + copies * key_bytes
        } else {
            (self.head.client_bytes + kept * PERIOD_BYTES).max(self.history_bytes().len())
        };
        extension_weight(HEAD_BYTES + bytes) + book.other_counters
    }

    /// The number of [`History::older`].
    fn older_count(&self) -> usize {
        let mut rest = self.history_bytes();
        let client_bytes = take_number::<usize>(&mut rest).unwrap_or(0);
        take_number(&mut rest.get(client_bytes..).unwrap_or_default()).unwrap_or(0)
    }

    /// The weight that its keys add because they are longer than any that it has paid for.
    pub fn key_growth(&self, book: &AccountBook) -> u64 {
        let paid = self.keys.paid_bytes.max(KEY_BYTES_MIN);
        let due = self.keys.due_bytes();
        if due > paid { self.weight(due, book) - self.weight(paid, book) } else { 0 }
    }

    pub fn prepay_keys(&mut self) {
        self.keys.paid_bytes = self.keys.paid_bytes.max(KEY_BYTES_MIN);
        self.is_encoded = false;
    }

    /// Everything behind the weight.
    fn body(&self) -> Vec<u8> {
        let mut bytes = Vec::with_capacity(HEAD_BYTES + self.history_bytes().len());
        let head = &self.head;
        if self.has_terms {
            bytes.push(WITH_TERMS);
            if self.is_provisional {
                bytes.push(PROVISIONAL);
            }
            codec::append_to(&mut bytes, &(head, StoredTerms::of(&head.newest)));
            if self.keys.are_guessed {
                bytes.push(GUESSED_KEYS);
            }
            codec::append_to(&mut bytes, &self.keys);
        } else {
            codec::append_to(&mut bytes, head);
        }
        bytes.extend_from_slice(self.history_bytes());
        bytes
    }

    /// Whether it was created at feature level 6 or later, and has begun no period after a final one. Only then can its stored
    /// periods show that it was never used.
    pub fn is_provisional(&self) -> bool {
        self.is_provisional
    }

    pub fn make_permanent(&mut self) {
        self.is_provisional = false;
        self.is_encoded = false;
    }

    /// From now on it is written in format 5.
    pub fn add_terms(&mut self) {
        self.is_encoded &= self.has_terms;
        self.has_terms = true;
    }

    pub fn head(&self) -> &Head {
        &self.head
    }

    pub fn head_mut(&mut self) -> &mut Head {
        self.is_encoded = false;
        &mut self.head
    }

    /// Unlike [`Self::head_mut`], it keeps the bytes if only the total changes.
    pub fn edit_newest<T>(
        &mut self,
        open: PeriodCharges<'_>,
        clock: AccountClock<'_>,
        change: impl FnOnce(&mut PeriodEdit<'_>) -> T,
    ) -> T {
        let mut edit = PeriodEdit::begin(&mut self.head.newest, open, clock);
        let result = change(&mut edit);
        self.is_encoded &= !edit.needs_encoding();
        result
    }

    pub fn keys(&self) -> Option<&AccountKeys> {
        self.keys.known.as_ref()
    }

    pub fn set_keys(&mut self, keys: Option<AccountKeys>) {
        self.keys.known = keys;
        self.is_encoded = false;
    }

    pub fn are_keys_guessed(&self) -> bool {
        self.keys.are_guessed
    }

    pub fn set_keys_guessed(&mut self, are_guessed: bool) {
        self.is_encoded &= self.keys.are_guessed == are_guessed;
        self.keys.are_guessed = are_guessed;
    }

    pub fn keys_since(&self) -> u64 {
        self.keys.since
    }

    pub fn set_keys_since(&mut self, since: u64) {
        self.is_encoded &= self.keys.since == since;
        self.keys.since = since;
    }

    pub fn keys_revision(&self) -> u64 {
        self.keys.revision
    }

    pub fn set_keys_revision(&mut self, revision: u64) {
        self.is_encoded &= self.keys.revision == revision;
        self.keys.revision = revision;
    }

    fn history_bytes(&self) -> &[u8] {
        &self.bytes[self.history_at..]
    }

    pub fn client(&self) -> ClientValues {
        let client = take(&mut self.history_bytes());
        debug_assert!(client.is_ok(), "the client of an account is undecodable");
        client.unwrap_or_default()
    }

    /// `None` if the account is [corrupt](super::Account::is_corrupt).
    fn history(&self) -> Option<History> {
        let history = take_history(&mut self.history_bytes());
        debug_assert!(history.is_ok(), "the history of an account is undecodable");
        history.ok()
    }

    /// [`History::older`], only for reading.
    pub fn older(&self) -> Vec<Tally> {
        self.history().map_or_else(Vec::new, |history| history.older)
    }

    /// Keeps the bytes if `change` returns `None`, or if they are undecodable: an empty history must not replace them.
    pub fn try_change_history<T>(&mut self, change: impl FnOnce(&mut History) -> Option<T>) -> Option<T> {
        let mut history = self.history()?;
        let result = change(&mut history)?;
        self.set_history(&history);
        Some(result)
    }

    pub fn change_history(&mut self, change: impl FnOnce(&mut History)) {
        self.try_change_history(|history| {
            change(history);
            Some(())
        });
    }

    fn set_history(&mut self, History { client, older }: &History) {
        let mut bytes = codec::encode(&(client, older.iter().map(StoredTally::of).collect::<Vec<_>>()));
        if self.has_terms {
            for tally in older {
                codec::append_to(&mut bytes, &StoredTerms::of(tally));
            }
        }
        self.bytes = bytes.into();
        self.history_at = 0;
        self.is_encoded = false;
    }
}
