//! Why nothing can be generated.

use std::path::PathBuf;

#[derive(Debug, thiserror::Error)]
pub enum Error {
    #[error("{}: {source}", path.display())]
    File { path: PathBuf, source: std::io::Error },
    #[error("{}: {source}", path.display())]
    Yaml { path: PathBuf, source: serde_yaml::Error },
    #[error("{0} is defined twice; keep one definition, or rename one")]
    Duplicate(String),
    #[error("{0} does not exist; correct the reference, or add its type to api/reference/src/schemas.rs")]
    UnknownReference(String),
}
