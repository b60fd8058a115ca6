//! Finds the templates that match a path, in a tree of their segments.

use std::collections::BTreeMap;

use smallvec::SmallVec;

use super::{PathMatch, PathTemplate, Segment, for_each_reading};

/// A value for each template. Templates that differ only in names or case share one.
#[derive(Debug, Default)]
pub(crate) struct TemplateIndex<T> {
    root: Branch,
    values: Vec<T>,
}

#[derive(Debug, Default)]
struct Branch {
    literals: BTreeMap<Vec<u8>, Branch>,
    one: Option<Box<Branch>>,
    /// The position of the value whose template ends here, and of the one that goes on with `**`.
    end: Option<usize>,
    rest: Option<usize>,
}

impl Branch {
    fn position<'a>(&mut self, mut segments: impl Iterator<Item = Segment<'a>>) -> &mut Option<usize> {
        match segments.next() {
            None => &mut self.end,
            Some(Segment::Rest) => &mut self.rest,
            Some(Segment::One) => self.one.get_or_insert_default().position(segments),
            Some(Segment::Literal(text)) => {
                self.literals.entry(text.as_bytes().to_ascii_lowercase()).or_default().position(segments)
            }
        }
    }

    fn find(&self, path: &[&[u8]], found: &mut SmallVec<usize, 4>) {
        found.extend(self.rest.as_slice());
        let Some((first, others)) = path.split_first() else { return found.extend(self.end.as_slice()) };
        if let Some(branch) = self.literals.get(*first) {
            branch.find(others, found);
        }
        if let Some(branch) = &self.one {
            branch.find(others, found);
        }
    }
}

impl<T: Default> TemplateIndex<T> {
    pub fn get_or_default(&mut self, template: &PathTemplate) -> &mut T {
        let position = *self.root.position(template.segments()).get_or_insert(self.values.len());
        if position == self.values.len() {
            self.values.push(T::default());
        }
        &mut self.values[position]
    }

    pub fn map<U>(self, convert: impl FnMut(T) -> U) -> TemplateIndex<U> {
        TemplateIndex { root: self.root, values: self.values.into_iter().map(convert).collect() }
    }

    /// Calls `found` once for each matching template. A path that is too long or too ambiguous to be read may be any path.
    pub fn matching(&self, path: &[u8], mut found: impl FnMut(&T, PathMatch)) {
        let mut positions = SmallVec::new();
        let Some(readings) = for_each_reading(path, &mut |segments| self.root.find(segments, &mut positions)) else {
            return self.values.iter().for_each(|value| found(value, PathMatch::Sometimes));
        };
        positions.sort_unstable();
        for same in positions.chunk_by(PartialEq::eq) {
            found(&self.values[same[0]], PathMatch::of(same.len(), readings));
        }
    }
}
