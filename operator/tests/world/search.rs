//! Visits every reachable state, and reports the shortest path to each kind of violation.

use std::collections::BTreeMap;
use std::rc::Rc;

use crate::model::{Change, Event, Fault, Model, Violation};
use crate::state_map::StateMap;

struct Visit {
    model: Rc<Model>,
    /// The index of the previous state, and what has happened since.
    origin: Option<(usize, Event)>,
    /// The index of the next state if nothing more goes wrong.
    expected: Option<usize>,
}

#[derive(Default)]
struct Search {
    visits: Vec<Visit>,
    indexes: StateMap<Rc<Model>, usize>,
}

/// Returns the number of states, and panics if a property does not hold. The `changes` happen in their order, at any time.
pub fn explore(name: &str, start: Model, changes: &[Change], faults: &[Fault]) -> usize {
    let mut search = Search::default();
    let mut violations = BTreeMap::new();
    let mut index = search.add(start, None);
    while let Some(visit) = search.visits.get(index) {
        match visit.model.transitions(changes, faults) {
            Ok(next) => {
                search.visits[index].expected = next.expected.map(|it| search.add(it.model, Some((index, it.event))));
                for other in next.others {
                    search.add(other.model, Some((index, other.event)));
                }
            }
            Err(violation) => {
                violations.entry(violation).or_insert(index);
            }
        }
        index += 1;
    }
    violations.extend(search.find_cycle().map(|index| (Violation("the cluster never reaches its spec"), index)));
    let reports: Vec<_> =
        violations.iter().map(|(what, at)| format!("{name}: {}\n{}", what.0, search.trace(*at))).collect();
    assert!(reports.is_empty(), "{}", reports.join("\n\n"));
    search.visits.len()
}

impl Search {
    fn add(&mut self, model: Model, origin: Option<(usize, Event)>) -> usize {
        *self.indexes.entry(Rc::new(model)).or_insert_with_key(|model| {
            self.visits.push(Visit { model: Rc::clone(model), origin, expected: None });
            self.visits.len() - 1
        })
    }

    /// A state that recurs although nothing more goes wrong.
    fn find_cycle(&self) -> Option<usize> {
        let mut reached_from = vec![None; self.visits.len()];
        (0..self.visits.len()).find_map(|start| {
            let mut index = start;
            while reached_from[index].is_none() {
                reached_from[index] = Some(start);
                index = self.visits[index].expected?;
            }
            (reached_from[index] == Some(start)).then_some(index)
        })
    }

    fn trace(&self, last: usize) -> String {
        let origins = std::iter::successors(self.visits[last].origin, |(before, _)| self.visits[*before].origin);
        let describe = |(before, event): (usize, Event)| match (event, self.visits[before].model.planned_step()) {
            (Event::Operator, Some(step)) => format!("Operator({step})"),
            _ => format!("{event:?}"),
        };
        let mut events: Vec<_> = origins.map(describe).collect();
        events.dedup();
        events.reverse();
        format!("after {}\n{}", events.join(", "), self.visits[last].model.summary())
    }
}
