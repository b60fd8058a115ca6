//! The bytes of an account, in the extension of its counter. Most charges change only the counter's second word, which has the
//! newest period's total, and so encode and allocate nothing.
//!
//! | format | content |
//! |---|---|
//! | 4 | the weight, the [`Head`], the client, the older periods |
//! | 5 | the weight, 0, the [`Head`], the newest period's [`StoredTerms`], the [`StoredKeys`], the client, the older periods, their terms |
//!
//! A head begins with the number of its book, which is never 0, so the bytes show their format. Older periods that come from
//! format 4 have no terms until one of them is written again.

use std::sync::Arc;

use serde::{Deserialize, Serialize, Serializer};

use crate::base::codec::{self, take, take_kind, take_number};
use crate::base::time::ClusterTime;
use crate::log::command::CounterId;
use crate::log::decoding::{take_keys, take_long_number, take_or_default};
use crate::log::spending::{AccountKeys, ClientValues};
use crate::tables::accounts::cover::Cover;
use crate::tables::accounts::drawn::Drawn;
use crate::tables::accounts::marks::Marks;
use crate::tables::accounts::{Book, Tally, saturated};
use crate::tables::algorithm::extension_weight;

/// The encoded size that an account pays for in advance: that of its head, and of each ended period.
const HEAD_BYTES: usize = 80;
const PERIOD_BYTES: usize = 40;
/// The least room for keys that an account pays for, if it has any. Usual changes of plan then need no room in its share.
const KEY_BYTES_MIN: usize = 32;
/// Follows the weight in format 5.
const WITH_TERMS: u8 = 0;

/// What every decision reads.
#[derive(Clone, Debug, Default, Serialize)]
pub(super) struct Head {
    pub book: u64,
    pub serial: u64,
    /// It is stored with only that part of its total that the counter's second word cannot hold.
    #[serde(serialize_with = "serialize_newest")]
    pub newest: Tally,
    /// [`DatePeaks::count`](crate::tables::accounts::DatePeaks::count) when the newest period got its end.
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
#[derive(Clone, Debug, Default, Serialize)]
struct StoredKeys {
    known: Option<AccountKeys>,
    /// The revision of the policy when a request last gave the account keys.
    revision: u64,
    /// Since when they are known to hold, in seconds; 0 if they have always been empty. Older requests leave them alone.
    since: u64,
    /// The encoded size of keys that it has paid for, in each period. It never falls, because ended periods keep their keys.
    paid_bytes: usize,
}

impl StoredKeys {
    /// What it must pay for when it is written.
    #[inline]
    fn due_bytes(&self) -> usize {
        match self.known.as_ref().map_or(0, AccountKeys::bytes) {
            0 => self.paid_bytes,
            bytes => self.paid_bytes.max(bytes).max(KEY_BYTES_MIN),
        }
    }
}

/// What a decision only copies, unless it begins a period.
#[derive(Default)]
pub(super) struct History {
    pub client: ClientValues,
    /// The periods before the newest, the oldest first.
    pub older: Vec<Tally>,
}

/// What both formats have of a period.
#[derive(Serialize, Deserialize)]
struct StoredTally {
    number: u32,
    start: u64,
    end: u64,
    limit: u64,
    granted: i64,
    total: u128,
    used_at_grant: u64,
    announced: u16,
    is_late: bool,
}

impl StoredTally {
    fn of(tally: &Tally) -> Self {
        let Tally { number, start, end, limit, granted, total, used_at_grant, is_late, .. } = *tally;
        Self { number, start, end, limit, granted, total, used_at_grant, announced: tally.marks.announced(), is_late }
    }

    #[inline]
    fn into_tally(self) -> Tally {
        let Self { number, start, end, limit, granted, total, used_at_grant, announced, is_late } = self;
        let marks = Marks::of_plan(limit, announced);
        Tally { number, start, end, limit, granted, total, used_at_grant, marks, is_late, ..Tally::default() }
    }
}

/// What format 5 adds to a period.
#[derive(Serialize)]
struct StoredTerms {
    soft: Option<bool>,
    has_soft_overage: bool,
    cover: Option<Box<Cover>>,
    /// `None` if the [`StoredTally`] says all.
    marks: Option<Marks>,
    keys_at_end: Option<Box<Option<AccountKeys>>>,
    /// [`Tally::has_overflow`], [`Tally::drawn`] and [`Tally::grace_set_backs`]; `None` if it has none of them.
    overflow_and_grace: Option<(bool, Option<Box<Drawn>>, Option<u32>)>,
}

impl StoredTerms {
    fn of(tally: &Tally) -> Self {
        let is_plain = tally.marks == Marks::of_plan(tally.limit, tally.marks.announced());
        let (marks, keys_at_end) = ((!is_plain).then_some(tally.marks), tally.keys_at_end.clone());
        Self {
            soft: tally.soft,
            has_soft_overage: tally.has_soft_overage,
            cover: tally.cover.clone(),
            marks,
            keys_at_end,
            overflow_and_grace: (tally.has_overflow || tally.grace_set_backs.is_some())
                .then(|| (tally.has_overflow, tally.drawn.clone(), tally.grace_set_backs)),
        }
    }

    #[inline(always)]
    fn add_to(self, tally: &mut Tally) {
        (tally.soft, tally.cover, tally.keys_at_end) = (self.soft, self.cover, self.keys_at_end);
        (tally.marks, tally.has_soft_overage) = (self.marks.unwrap_or(tally.marks), self.has_soft_overage);
        if let Some(fields) = self.overflow_and_grace {
            (tally.has_overflow, tally.drawn, tally.grace_set_backs) = fields;
        }
    }
}

/// The part of a total that a counter's word cannot hold.
fn beyond_word(total: u128) -> u128 {
    total - u128::from(saturated(total))
}

fn serialize_newest<S: Serializer>(newest: &Tally, serializer: S) -> Result<S::Ok, S::Error> {
    StoredTally { total: beyond_word(newest.total), ..StoredTally::of(newest) }.serialize(serializer)
}

/// Every decision reads a head, and the derived decoder would take three times as long.
#[inline(always)]
fn take_head(bytes: &mut &[u8]) -> postcard::Result<Head> {
    Ok(Head {
        book: take_long_number(bytes)?,
        serial: take_long_number(bytes)?,
        newest: StoredTally {
            number: take_number(bytes)?,
            start: take_long_number(bytes)?,
            end: take_long_number(bytes)?,
            limit: take_long_number(bytes)?,
            granted: take_or_default(bytes)?,
            total: take_or_default(bytes)?,
            used_at_grant: take_or_default(bytes)?,
            announced: take_number(bytes)?,
            is_late: take_or_default(bytes)?,
        }
        .into_tally(),
        set_backs: take_number(bytes)?,
        ends_at: ClusterTime(take_long_number(bytes)?),
        is_end_estimated: take_or_default(bytes)?,
        is_inherited: take_or_default(bytes)?,
        client_bytes: take_number(bytes)?,
        adjustments: take_or_default(bytes)?,
    })
}

#[inline(always)]
fn take_terms(bytes: &mut &[u8]) -> postcard::Result<StoredTerms> {
    Ok(StoredTerms {
        soft: take(bytes)?,
        has_soft_overage: take_or_default(bytes)?,
        cover: take_or_default(bytes)?,
        marks: take_or_default(bytes)?,
        keys_at_end: take_or_default(bytes)?,
        overflow_and_grace: take_or_default(bytes)?,
    })
}

fn take_history(bytes: &mut &[u8]) -> postcard::Result<History> {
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
    bytes: Arc<[u8]>,
    /// Where the encoded [`History`] begins in `bytes`.
    history_at: usize,
    /// Whether `bytes` are still the whole extension.
    is_encoded: bool,
}

impl StoredAccount {
    pub fn new(head: Head, client: &ClientValues, has_terms: bool) -> Self {
        let keys = StoredKeys::default();
        let mut stored = Self { head, keys, has_terms, bytes: Arc::default(), history_at: 0, is_encoded: false };
        stored.set_history(&History { client: client.clone(), older: Vec::new() });
        stored
    }

    /// `total` is the counter's second word.
    #[inline(always)]
    pub fn decode(bytes: &Arc<[u8]>, total: u64) -> Option<Self> {
        let mut rest: &[u8] = bytes;
        take_number::<u64>(&mut rest).ok()?;
        let has_terms = take_kind(&mut rest, WITH_TERMS);
        let (mut head, mut keys) = (take_head(&mut rest).ok()?, StoredKeys::default());
        if has_terms {
            take_terms(&mut rest).ok()?.add_to(&mut head.newest);
            keys.known = take_keys(&mut rest).ok()?;
            keys.revision = take_long_number(&mut rest).ok()?;
            keys.since = take_long_number(&mut rest).ok()?;
            keys.paid_bytes = take_number(&mut rest).ok()?;
        }
        head.newest.total = head.newest.total.saturating_add(total.into());
        let history_at = bytes.len() - rest.len();
        Some(Self { head, keys, has_terms, bytes: Arc::clone(bytes), history_at, is_encoded: true })
    }

    pub fn is_valid(extension: &[u8]) -> bool {
        let stored = Self::decode(&extension.into(), 0);
        stored.is_some_and(|stored| codec::decode_with(stored.history_bytes(), "account", take_history).is_ok())
    }

    /// The extension. Its first field is where [`CounterValue::weight`](crate::tables::algorithm::CounterValue::weight) reads it.
    #[inline]
    pub fn encode(mut self, book: &Book) -> Arc<[u8]> {
        self.keys.paid_bytes = self.keys.due_bytes();
        let (mut body, weight): (&[u8], _) = (&self.bytes, self.weight(self.keys.paid_bytes, book));
        if self.is_encoded && take_number::<u64>(&mut body).ok() == Some(weight) {
            debug_assert_eq!(body, self.body(), "a change of an account would be lost");
            return self.bytes;
        }
        let body = self.body();
        let mut bytes = Vec::with_capacity(body.len() + 2);
        codec::append_to(&mut bytes, &weight);
        bytes.extend_from_slice(&body);
        bytes.into()
    }

    /// What it pays for in advance. No share refuses a client that has an account, so time and charges must add nothing to it.
    /// Its stints are left out: they exist only while it has reservations, whose number is bounded.
    #[inline]
    fn weight(&self, key_bytes: usize, book: &Book) -> u64 {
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
    #[inline]
    fn older_count(&self) -> usize {
        let mut rest = self.history_bytes();
        let client_bytes = take_number::<usize>(&mut rest).unwrap_or(0);
        take_number(&mut rest.get(client_bytes..).unwrap_or_default()).unwrap_or(0)
    }

    /// The weight that its keys add because they are longer than any that it has paid for.
    #[inline]
    pub fn key_growth(&self, book: &Book) -> u64 {
        let (paid, due) = (self.keys.paid_bytes.max(KEY_BYTES_MIN), self.keys.due_bytes());
        if due > paid { self.weight(due, book) - self.weight(paid, book) } else { 0 }
    }

    pub fn prepay_keys(&mut self) {
        (self.keys.paid_bytes, self.is_encoded) = (self.keys.paid_bytes.max(KEY_BYTES_MIN), false);
    }

    /// Everything behind the weight.
    fn body(&self) -> Vec<u8> {
        let (mut bytes, head) = (Vec::with_capacity(HEAD_BYTES + self.history_bytes().len()), &self.head);
        if self.has_terms {
            codec::append_to(&mut bytes, &(WITH_TERMS, head, StoredTerms::of(&head.newest), &self.keys));
        } else {
            codec::append_to(&mut bytes, head);
        }
        bytes.extend_from_slice(self.history_bytes());
        bytes
    }

    /// From now on it is written in format 5.
    #[inline]
    pub fn add_terms(&mut self) {
        self.is_encoded &= self.has_terms;
        self.has_terms = true;
    }

    #[inline]
    pub fn head(&self) -> &Head {
        &self.head
    }

    pub fn head_mut(&mut self) -> &mut Head {
        self.is_encoded = false;
        &mut self.head
    }

    /// Unlike [`Self::head_mut`], it keeps the bytes.
    #[inline]
    pub fn set_total(&mut self, total: u128) {
        self.is_encoded &= beyond_word(total) == beyond_word(self.head.newest.total);
        self.head.newest.total = total;
    }

    /// It keeps the bytes if only the total changes.
    #[inline]
    pub fn set_newest(&mut self, tally: Tally) {
        self.set_total(tally.total);
        let newest = &mut self.head.newest;
        if *newest != tally {
            (*newest, self.is_encoded) = (tally, false);
        }
    }

    pub fn keys(&self) -> Option<&AccountKeys> {
        self.keys.known.as_ref()
    }

    pub fn set_keys(&mut self, keys: Option<AccountKeys>) {
        (self.keys.known, self.is_encoded) = (keys, false);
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

    #[inline]
    pub fn set_keys_revision(&mut self, revision: u64) {
        self.is_encoded &= self.keys.revision == revision;
        self.keys.revision = revision;
    }

    fn history_bytes(&self) -> &[u8] {
        &self.bytes[self.history_at..]
    }

    pub fn client(&self) -> ClientValues {
        take(&mut self.history_bytes()).unwrap_or_default()
    }

    pub fn history(&self) -> History {
        take_history(&mut self.history_bytes()).unwrap_or_default()
    }

    pub fn set_history(&mut self, History { client, older }: &History) {
        let mut bytes = codec::encode(&(client, older.iter().map(StoredTally::of).collect::<Vec<_>>()));
        if self.has_terms {
            for tally in older {
                codec::append_to(&mut bytes, &StoredTerms::of(tally));
            }
        }
        (self.bytes, self.history_at, self.is_encoded) = (bytes.into(), 0, false);
    }
}
