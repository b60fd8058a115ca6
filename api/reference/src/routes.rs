//! Reads `api/reference/routes`. Each file but `common.yaml` is a group of routes: a fragment of `OpenAPI` with one `tag`,
//! its `paths`, and any `components` except schemas.

use std::path::Path;

use serde_json::Value;

use crate::error::Error;

pub struct Routes {
    /// What belongs to no group: `info`, `servers`, shared `components`, and `x-shared-responses`.
    pub common: Value,
    /// Sorted by name.
    pub groups: Vec<Group>,
}

pub struct Group {
    /// The name of its file and of its page.
    pub name: String,
    pub fragment: Value,
    /// In the order of the file.
    pub operations: Vec<Operation>,
}

pub struct Operation {
    /// In lower case.
    pub method: String,
    pub path: String,
}

impl Routes {
    pub fn read(directory: &Path) -> Result<Self, Error> {
        let listed = std::fs::read_dir(directory).and_then(|files| files.map(|file| Ok(file?.path())).collect());
        let mut paths: Vec<_> = listed.map_err(|source| Error::File { path: directory.to_owned(), source })?;
        paths.retain(|path| path.extension().is_some_and(|it| it == "yaml") && !path.ends_with("common.yaml"));
        paths.sort();
        let groups = paths.iter().map(|path| Group::read(path)).collect::<Result<_, _>>()?;
        Ok(Self { common: Group::read(&directory.join("common.yaml"))?.fragment, groups })
    }
}

impl Group {
    fn read(path: &Path) -> Result<Self, Error> {
        let text = std::fs::read_to_string(path).map_err(|source| Error::File { path: path.to_owned(), source })?;
        let invalid = |source| Error::Yaml { path: path.to_owned(), source };
        // Unlike the JSON value, this one keeps the order of keys and rejects a repeated key.
        let ordered: serde_yaml::Value = serde_yaml::from_str(&text).map_err(invalid)?;
        let mut operations = vec![];
        for (route, item) in ordered["paths"].as_mapping().into_iter().flatten() {
            let keys = item.as_mapping().into_iter().flatten().filter_map(|(key, _)| key.as_str());
            let methods = keys.filter(|key| ["get", "put", "post", "patch", "delete"].contains(key));
            let route = route.as_str().unwrap_or_default();
            operations.extend(methods.map(|method| Operation { method: method.to_owned(), path: route.to_owned() }));
        }
        let name = path.file_stem().unwrap_or_default().display().to_string();
        Ok(Self { name, fragment: serde_yaml::from_str(&text).map_err(invalid)?, operations })
    }
}
