//! `ratelimiter validate PATH`: reports all errors in a policy file or a folder of them.

use std::path::Path;

use quorate_api::read_policies;

use super::{Failure, count};

pub(super) fn run(path: &Path) -> Result<(), Failure> {
    match read_policies(path) {
        Ok(policies) => {
            println!("{}: {}, no errors", path.display(), count(policies.len(), "policy", "policies"));
            Ok(())
        }
        Err(error) => {
            let errors = error.into_errors();
            for error in &errors {
                eprintln!("{error}");
            }
            Err(Failure::Failed(format!("{}: {}", path.display(), count(errors.len(), "error", "errors"))))
        }
    }
}
