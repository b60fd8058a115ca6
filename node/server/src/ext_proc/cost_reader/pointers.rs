//! The places in a JSON document that a reader wants, as a tree.

use std::fmt::Display;

/// One of the places. The default is the whole document.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct Place(pub(super) usize);

/// What a scanner does with the strings at a place.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub enum Strings {
    #[default]
    Skip,
    /// Adds their size to the text of the body. Those inside an object or array count too, unless it has places of its own.
    Measure,
    /// Keeps the last one.
    Keep(Name),
}

/// The strings that a scanner can keep.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Name {
    EventType,
    Model,
    /// A model that has worked on a part of the call.
    OtherModel,
    FinishReason,
    Error,
}

pub struct Pointers {
    nodes: Vec<Node>,
    key_bytes_max: usize,
}

#[derive(Default)]
pub(super) struct Node {
    pub children: Vec<(Step, Place)>,
    pub strings: Strings,
    /// Whether it stands for a place in each element of an array. Their numbers are added up.
    pub is_repeated: bool,
}

#[derive(PartialEq, Eq)]
pub(super) enum Step {
    /// `index` is the position in an array, if the key is one.
    Member {
        key: String,
        index: Option<u64>,
    },
    EachElement,
}

impl Default for Pointers {
    fn default() -> Self {
        Self { nodes: vec![Node::default()], key_bytes_max: 0 }
    }
}

impl Step {
    fn of(segment: &str) -> Self {
        let index = segment.parse().ok().filter(|index: &u64| index.to_string() == segment);
        Self::Member { key: segment.replace("~1", "/").replace("~0", "~"), index }
    }
}

impl Pointers {
    /// Adds a pointer of RFC 6901.
    pub fn add(&mut self, pointer: &str) -> Place {
        self.add_steps(pointer.split('/').skip(1).map(Step::of))
    }

    /// The same, but `*` stands for each element of an array.
    pub fn add_pattern(&mut self, pattern: impl Display, strings: Strings) -> Place {
        let step = |segment| if segment == "*" { Step::EachElement } else { Step::of(segment) };
        let place = self.add_steps(pattern.to_string().split('/').skip(1).map(step));
        if strings != Strings::Skip {
            self.nodes[place.0].strings = strings;
        }
        place
    }

    pub fn add_patterns(&mut self, patterns: &[&str], strings: Strings) -> Vec<Place> {
        patterns.iter().map(|pattern| self.add_pattern(pattern, strings)).collect()
    }

    fn add_steps(&mut self, steps: impl Iterator<Item = Step>) -> Place {
        steps.fold(Place::default(), |parent, step| {
            self.child(parent, |known| *known == step).unwrap_or_else(|| self.add_child(parent, step))
        })
    }

    fn add_child(&mut self, parent: Place, step: Step) -> Place {
        if let Step::Member { key, .. } = &step {
            self.key_bytes_max = self.key_bytes_max.max(key.len());
        }
        let child = Place(self.nodes.len());
        let is_repeated = step == Step::EachElement || self.node(parent).is_repeated;
        self.nodes.push(Node { is_repeated, ..Node::default() });
        self.nodes[parent.0].children.push((step, child));
        child
    }

    /// Whether a pointer begins with a position in an array.
    pub fn indexes_the_document(&self) -> bool {
        self.child(Place::default(), |step| matches!(step, Step::Member { index: Some(_), .. })).is_some()
    }

    pub(super) fn count(&self) -> usize {
        self.nodes.len()
    }

    pub(super) fn key_bytes_max(&self) -> usize {
        self.key_bytes_max
    }

    pub(super) fn node(&self, place: Place) -> &Node {
        &self.nodes[place.0]
    }

    pub(super) fn member(&self, object: Place, name: &[u8]) -> Option<Place> {
        self.child(object, |step| matches!(step, Step::Member { key, .. } if key.as_bytes() == name))
    }

    pub(super) fn element(&self, array: Place, position: u64) -> Option<Place> {
        self.child(array, |step| match step {
            Step::Member { index, .. } => *index == Some(position),
            Step::EachElement => true,
        })
    }

    fn child(&self, parent: Place, is_wanted: impl Fn(&Step) -> bool) -> Option<Place> {
        self.node(parent).children.iter().find(|(step, _)| is_wanted(step)).map(|(_, child)| *child)
    }
}
