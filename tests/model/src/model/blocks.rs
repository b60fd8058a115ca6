//! Checks lockouts: which denial blocks a client, and what a blocked client is answered.

use std::collections::BTreeSet;

use quorate_limits::{Decision, LimitState};

use super::decisions::Line;
use super::{Checked, Event, Model};
use crate::SECOND;

impl Model {
    /// For how long the client of a line is still blocked. A limit without `blockFor` ignores a block.
    pub(super) fn blocked_ns(&self, line: &Line) -> u64 {
        let end = self.blocks.get(&line.key).filter(|_| line.limit.block_ns > 0);
        end.map_or(0, |end| end.saturating_sub(self.now))
    }

    /// Refunds and reports pass a block.
    pub(super) fn is_locked_out(&self, line: &Line) -> bool {
        self.blocked_ns(line) > 0 && line.amount >= 0 && !line.charge.is_report()
    }

    /// Checks which blocks a decision has started, and follows them.
    pub(super) fn start_blocks(&mut self, lines: &[Line], decision: &Decision) -> Checked {
        let mut checked = BTreeSet::new();
        let hopeless: Vec<bool> =
            lines.iter().map(|line| line.limit.block_ns > 0 && self.could_never_fit(lines, decision, line)).collect();
        for ((line, state), is_hopeless) in lines.iter().zip(&decision.limits).zip(hopeless) {
            if line.limit.block_ns == 0 || !checked.insert(line.key) {
                continue;
            }
            if self.blocked_ns(line) > 0 {
                self.note_during_block(line);
                continue;
            }
            let (certain, possible) = self.denials(lines, line);
            // With several overrides for one counter, it is open by which of them nothing must be left.
            let is_denied =
                if self.is_partial { !certain.contains(&false) } else { certain.contains(&true) || state.exceeded };
            let is_spared = self.is_waiting || is_hopeless;
            if state.blocked_seconds > 0 {
                self.ensure_of(line, !is_spared && possible.contains(&true), "blocks without a reason", state)?;
                self.blocks.insert(line.key, self.now + line.limit.block_ns);
                self.note(if line.is_enforced { Event::Block } else { Event::ShadowBlock });
                if line.is_enforced && self.expires_in(&line.charge).is_some_and(|span| span < line.limit.block_ns) {
                    self.note(Event::BlockOutlastsOverride);
                }
            } else if is_denied {
                let may_be_spared = is_spared || self.awaits_date(&line.charge);
                self.ensure_of(line, may_be_spared, "denies without a block", state)?;
                self.note(if self.is_waiting { Event::SparedWaiter } else { Event::SparedOversize });
            }
        }
        Ok(())
    }

    fn note_during_block(&mut self, line: &Line) {
        if !self.is_locked_out(line) {
            self.note(Event::RefundOrReportDuringBlock);
        } else if line.amount > 0 && self.used(line, 0).1 == 0 {
            self.note(Event::BlockWithoutHits);
        }
    }

    /// For each line on the counter of `line`, whether it denies the request for certain, and whether it may.
    /// A partial request needs only one hit.
    fn denials(&self, lines: &[Line], line: &Line) -> (Vec<bool>, Vec<bool>) {
        let denial = |at: usize| {
            let needed = if self.is_partial { 1 } else { self.needed(&lines[..=at]) };
            let denies = |used: u64| needed > 0 && used + needed > lines[at].view.capacity;
            let (least, most) = self.used(&lines[at], 0);
            (denies(least), denies(most))
        };
        (0..lines.len()).filter(|at| lines[*at].key == line.key).map(denial).unzip()
    }

    /// Whether no wait would help, because of an enforced limit or one in the policy of `line`.
    fn could_never_fit(&self, lines: &[Line], decision: &Decision, line: &Line) -> bool {
        lines.iter().zip(&decision.limits).enumerate().any(|(at, (other, state))| {
            // Under an override that expires, such a request has a retry time.
            let is_too_large = other.limit.block_ns > 0 && self.needed(&lines[..=at]) > other.view.capacity;
            // A request that fits only under an override has no retry time once its own block outlasts that override.
            let new_block_ns = if self.blocked_ns(other) == 0 { u64::from(state.blocked_seconds) * SECOND } else { 0 };
            let outlasts_override =
                self.expires_in(&other.charge).is_some_and(|span| span <= new_block_ns && new_block_ns > 0);
            let has_no_retry = state.retry_ns == u64::MAX && !outlasts_override;
            (other.is_enforced || other.key.0 == line.key.0) && (has_no_retry || is_too_large)
        })
    }

    /// Whether a limit admits `needed` hits after `span`, if `used` count then.
    pub(super) fn admits_after(&self, line: &Line, needed: u64, span: u64, used: u64) -> bool {
        let is_blocked = self.is_locked_out(line) && span < self.blocked_ns(line);
        !is_blocked && (needed == 0 || used + needed <= line.view.capacity)
    }

    pub(super) fn check_blocked_seconds(&self, line: &Line, state: &LimitState) -> Checked {
        let is_right = u64::from(state.blocked_seconds) == self.blocked_ns(line).div_ceil(SECOND);
        self.ensure_of(line, is_right, "reports a wrong block", state)
    }

    /// A reset also deletes a block that its limit ignores.
    pub(super) fn unblock(&mut self, line: &Line) {
        if self.blocks.remove(&line.key).is_some_and(|end| end > self.now) {
            self.note(Event::ResetOfBlock);
        }
    }
}
