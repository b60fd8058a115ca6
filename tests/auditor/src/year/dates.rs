//! Time that passes, and dates that leap.

use super::Year;
use crate::api::{OLD_LEVEL, Span};
use crate::calendar::{self, DAY, Date, HOUR, NEVER};
use crate::ledger::Org;
use crate::price_list::Meter;
use crate::script::{Amount, Call, Usage};

/// No step starts within this many seconds before a period ends or something expires.
const MARGIN: i64 = 30;
/// How far the date is ever behind its latest value. An idle account is kept for longer, so no period comes back.
const BEHIND_MAX: i64 = 26 * DAY;

impl Year {
    /// Waits until `date`, or a little longer if the ledger could not know on which side of a boundary that is.
    pub(super) fn wait_until(&mut self, date: Date) {
        let now = self.api.date();
        let mut date = date.max(now);
        while let Some(clear) = self.boundary_passed(date) {
            date = clear;
        }
        if date == now {
            self.ledger.now = now;
            return;
        }
        self.api.wait_until(date);
        self.ledger.pass(date);
        self.audit_accounts(false);
    }

    /// When a boundary that is near `date` will have passed.
    fn boundary_passed(&self, date: Date) -> Option<Date> {
        // An expired reservation can be settled for another minute.
        let mut reservations =
            self.ledger.reservations.iter().map(|held| held.expires - MARGIN..held.expires + 60 + MARGIN);
        self.date_passed(date).or(reservations.find(|unclear| unclear.contains(&date)).map(|unclear| unclear.end))
    }

    /// When an end of a day or of a deal that is near `date` will have passed.
    fn date_passed(&self, date: Date) -> Option<Date> {
        let deals = self.ledger.customers.values().filter_map(|customer| customer.deal);
        let expiries = deals.map(|deal| deal.expires).filter(|&expiry| expiry != NEVER);
        let instants = expiries.chain([calendar::half_hour_end(date - MARGIN)]);
        instants.filter(|instant| (instant - MARGIN..instant + 5).contains(&date)).map(|instant| instant + 5).next()
    }

    pub(super) fn wait_for_month_end(&mut self, early: i64) {
        self.correct_date();
        self.wait_until(self.ledger.price_list.cycle.month_end(self.ledger.now) - early);
    }

    pub(super) fn wait_for_billing_day(&mut self, org: Org, early: i64) {
        self.correct_date();
        self.wait_until(self.ledger.pages[self.ledger.open_page(org, Meter::Monthly)].key.end - early);
    }

    pub(super) fn catch_up(&mut self, seconds: i64) {
        if self.date_error.is_none() {
            self.leap(seconds);
        }
    }

    pub(super) fn falsify_date(&mut self, seconds: i64) {
        let is_far = self.ledger.now + seconds.min(0) < self.ledger.latest - BEHIND_MAX;
        // The window of a plain counter follows other rules than an account's period.
        let has_plain_counter = self.ledger.open_pages().any(|page| page.period.is_unnamed);
        if self.date_error.is_none() && !is_far && !has_plain_counter {
            self.date_error = Some(seconds);
            self.leap(seconds);
        }
    }

    pub(super) fn correct_date(&mut self) {
        if let Some(seconds) = self.date_error.take() {
            self.leap(-seconds);
        }
    }

    fn leap(&mut self, seconds: i64) {
        self.ledger.now = self.api.date();
        let mut date = self.ledger.now + seconds;
        while let Some(clear) = self.date_passed(date) {
            date = clear;
        }
        self.note(&format!("the date leaps to {}", calendar::format(date)));
        if seconds < 0 {
            self.disturb_month();
            // A cluster that is restored from it could not know that earlier spans have changed since.
            self.saved = None;
        }
        self.api.set_date(date);
        self.shown = self.api.open_rows("");
        let mut rows = self.shown.clone();
        if seconds > 0 {
            rows.extend(self.api.statement(&Span { after: self.ledger.now, by: date, name: None }).rows);
        }
        self.ledger.leap(date, &rows);
        // The clocks may have been behind at the restore.
        if self.was_restored && seconds > 0 {
            self.disturb_month();
        }
        self.leaped_to = date;
        self.audit_shown(false);
    }

    pub(super) fn report_in_the_past(&mut self, org: Org) {
        if self.level == OLD_LEVEL {
            return;
        }
        self.note("the date goes back by an hour");
        self.api.set_date(self.ledger.now - HOUR);
        self.ledger.expect_estimates();
        let cycle = self.ledger.price_list.cycle;
        if self.ledger.now - HOUR < cycle.month_start(self.ledger.now, 0) {
            // The estimated end of the new month may lie in the one after it.
            self.quiet_from = self.quiet_from.max(cycle.month_end(self.ledger.now) + HOUR);
        }
        self.send_usage(&Usage::monthly(org, Call::Report, None, Amount::Units(7)));
        self.api.set_date(self.api.date() + HOUR);
        self.note("the date is right again");
    }
}
