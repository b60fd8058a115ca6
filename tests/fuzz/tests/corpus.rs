//! Replays the fuzzer's corpus without instrumentation. This file has one test, because the memory of all threads counts.

use std::fs;
use std::path::Path;

use quorate_fuzz::{largest, parsers, run_parser};

#[test]
fn corpus_and_largest_inputs_are_parsed_within_the_memory_bound() {
    for (name, parser) in parsers::ALL {
        let directory = Path::new(env!("CARGO_MANIFEST_DIR")).join("corpus").join(name);
        let files: Vec<_> = fs::read_dir(directory).unwrap().map(|entry| entry.unwrap().path()).collect();
        assert!(!files.is_empty(), "{name} has no corpus");
        for file in files {
            println!("{}", file.display());
            run_parser(parser, &fs::read(file).unwrap());
        }
        println!("the largest inputs of {name}");
        for bytes in largest::inputs(name) {
            run_parser(parser, &bytes);
        }
    }
}
