//! Requests that lack a key which overrides test, have a second one, or have more than an account remembers.

use quorate_limits::Descriptor;

use super::Generator;

const KEY: &str = "region";
const REGIONS: [&str; 2] = ["eu", "us"];
/// With the name of its key it just fits into an account, but not together with a plan.
const LONG_REGION_BYTES: usize = 250;

impl Generator {
    /// Without this, every descriptor has a client and a plan, and nothing else.
    pub fn vary_keys(&mut self) {
        self.varies_keys = self.has_invoices;
    }

    /// Sometimes the key and a value for a condition on the region.
    pub(super) fn tested_region(&mut self) -> Option<(&'static str, &'static str)> {
        (self.varies_keys && self.happens(20)).then(|| (KEY, self.one_of(&REGIONS)))
    }

    pub(super) fn keys(&mut self, client: &str, plan: &str) -> Descriptor {
        let long = REGIONS[0].repeat(LONG_REGION_BYTES / REGIONS[0].len());
        let mut entries = vec![("client_id", client)];
        if !(self.varies_keys && self.happens(20)) {
            entries.push(("plan", plan));
        }
        if self.varies_keys && self.happens(30) {
            entries.push((KEY, if self.happens(20) { &long } else { self.one_of(&REGIONS) }));
        }
        Descriptor::of(entries)
    }
}
