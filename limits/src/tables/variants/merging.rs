//! Makes one variant of two, so that no use is lost.

use std::cmp::Reverse;

use super::{VARIANTS_MAX, Variant, Variants};
use crate::policy::Algorithm;
use crate::tables::{algorithm, views};

impl Variants {
    /// Adds a variant. Of two with the same terms, the one with the higher use stays.
    pub(super) fn merge(&mut self, variant: Option<Variant>) {
        let Some(mut variant) = variant else { return };
        let Some(position) = self.list.iter().position(|other| other.has_terms_of(&variant.limit)) else {
            return self.list.push(variant);
        };
        let other = &mut self.list[position];
        let height = |it: &Variant| {
            (algorithm::used(Some(&it.value), self.now, &it.limit), algorithm::end(&it.value, &it.limit))
        };
        if height(&variant) > height(other) {
            std::mem::swap(other, &mut variant);
        }
        other.own_end = other.own_end.max(variant.own_end);
        other.is_overridden |= variant.is_overridden;
    }

    /// Combines the variants that end first until [`VARIANTS_MAX`] are left. The first one, which the last request has used, stays
    /// as it is.
    pub(super) fn bound(&mut self) {
        while self.list.len() > VARIANTS_MAX {
            self.list[1..].sort_by_key(|variant| Reverse(variant.own_end));
            let Some((one, other)) = self.list.pop().zip(self.list.pop()) else { return };
            self.merge(self.combined(&one, &other));
        }
    }

    /// A variant in which hits count at least as long as in either. Requests with their terms start from it.
    fn combined(&self, one: &Variant, other: &Variant) -> Option<Variant> {
        let limit = views::slowest(&[&one.limit, &other.limit].into_iter().collect())?;
        let height =
            |it: &&Variant| (algorithm::used(Some(&it.value), self.now, &limit), algorithm::end(&it.value, &limit));
        let mut value = std::cmp::max_by_key(one, other, height).value.clone();
        if limit.algorithm == Algorithm::FixedWindow {
            // From the later start, both windows are still open by their own lengths.
            value.words.0[0] = one.value.words.0[0].max(other.value.words.0[0]);
        }
        let own_end = one.own_end.max(other.own_end);
        let refunds_from = one.refunds_from.max(other.refunds_from);
        Some(Variant { limit, is_overridden: true, own_end, refunds_from, value })
    }
}
