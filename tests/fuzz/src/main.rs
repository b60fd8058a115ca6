//! Runs one of the node's parsers, named by `PARSER`, under libFuzzer. `tests/fuzz.sh` builds and runs it.
#![no_main]
#![allow(clippy::panic, reason = "libFuzzer reports panics")]

use std::env;
use std::sync::LazyLock;

use libfuzzer_sys::fuzz_target;
use quorate_fuzz::parsers::{ALL, Parser};
use quorate_fuzz::{largest, run_parser};

static PARSER: LazyLock<Parser> = LazyLock::new(selected_parser);

fn selected_parser() -> Parser {
    let names = || ALL.map(|(name, _)| name).join(", ");
    let selected = env::var("PARSER").unwrap_or_default();
    let parser = ALL.into_iter().find(|(name, _)| *name == selected);
    parser.unwrap_or_else(|| panic!("PARSER is {selected:?}; set it to one of {}", names())).1
}

fn run_largest() {
    for bytes in largest::inputs(&env::var("PARSER").unwrap_or_default()) {
        run_parser(*PARSER, &bytes);
    }
}

// Runs the largest inputs once at the start, because libFuzzer generates only small ones.
fuzz_target!(init: run_largest(), |bytes: &[u8]| run_parser(*PARSER, bytes));
