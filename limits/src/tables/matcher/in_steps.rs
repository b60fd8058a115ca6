//! Matches a request one descriptor at a time, so that the caller can do other work in between.

use super::{DomainIndex, Matched, Rules};
use crate::policy::request::Request;

impl Rules {
    /// Each item is one step. The last one has the result of [`match_request`](Self::match_request).
    pub fn match_in_steps<'a>(&'a self, request: &'a Request) -> impl Iterator<Item = Option<Matched>> + Send + 'a {
        let domain = self.domains.get(request.domain.as_str());
        let count = request.descriptors.len();
        let mut matched = Matched::default();
        let mut next = 0;
        let mut is_done = false;
        let mut is_displaced = false;
        if let Some(domain) = domain {
            domain.begin(&mut matched);
        }
        std::iter::from_fn(move || {
            if is_done {
                return None;
            }
            // The descriptors are matched a second time, against the fallbacks, unless those are displaced.
            let is_regular = next < count;
            let is_open = is_regular || (next < 2 * count && !is_displaced);
            if let Some(domain) = domain.filter(|_| is_open) {
                let (index, at) = if is_regular { (&domain.regular, next) } else { (&domain.fallback, next - count) };
                is_displaced |= domain.add(&mut matched, index, (request, at..at + 1), self) && is_regular;
                next += 1;
                return Some(None);
            }
            is_done = true;
            DomainIndex::finish(&mut matched, request, self);
            if matched.charges.is_empty() {
                matched.revision = self.revision();
            }
            Some(Some(std::mem::take(&mut matched)))
        })
    }
}

#[cfg(test)]
mod tests {
    use crate::Policy;
    use crate::testing::{World, policy, request};

    #[test]
    fn steps_end_with_the_match_of_the_whole_request() {
        let mut fallback = Policy { count_by: vec!["user".to_owned()], ..policy("fallback") };
        fallback.options.fallback = true;
        let rules = World::new(vec![policy("p"), fallback]).machine.rules();
        let kinds: [&[(&str, &str)]; 3] = [&[("client_id", "a")], &[("user", "b")], &[("other", "c")]];
        for number in 0..27 {
            let mut request = request(1, &[kinds[number % 3], kinds[number / 3 % 3], kinds[number / 9]]);
            if number == 5 {
                request.domain.push('x');
            }
            assert_eq!(rules.match_in_steps(&request).flatten().collect::<Vec<_>>(), [rules.match_request(&request)]);
        }
    }
}
