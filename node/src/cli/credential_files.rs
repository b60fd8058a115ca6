//! The token and the certificates of a command. They are read again for each request, because `lock` and `top` may run
//! for longer than these are valid.

use std::path::{Path, PathBuf};
use std::sync::Arc;

use parking_lot::Mutex;
use quorate_api::text::{lines, read_credentials};
use quorate_client::Credentials;
use quorate_node_network::security::client_config;
use rustls::ClientConfig;

use super::Failure;

pub(super) struct CredentialFiles(Mutex<Files>);

struct Files {
    token: Option<TextFile>,
    ca: Option<TextFile>,
    cert: Option<TextFile>,
    key: Option<TextFile>,
    /// From the last certificates that were valid together.
    tls: Option<Arc<ClientConfig>>,
}

struct TextFile {
    path: PathBuf,
    text: String,
}

impl CredentialFiles {
    /// Reads `--token-file`, `--ca`, `--cert` and `--key`.
    ///
    /// # Errors
    /// Which file is missing or invalid.
    pub(super) fn read(paths: [Option<&Path>; 4]) -> Result<Self, Failure> {
        let [token, ca, cert, key] = paths.map(|path| path.map(TextFile::read).transpose());
        let mut files = Files { token: token?, ca: ca?, cert: cert?, key: key?, tls: None };
        if let Some(token) = files.token.as_ref().filter(|token| lines(&token.text).count() > 1) {
            return Err(Failure::invalid(format!(
                "{}: has several lines; write only the token into it",
                token.path.display()
            )));
        }
        files.tls = files.tls_config()?;
        Ok(Self(Mutex::new(files)))
    }

    /// What the files contain now. While one is being replaced, this is what it contained before.
    pub(super) fn current(&self) -> Credentials {
        let files = &mut *self.0.lock();
        if let Some(token) = &mut files.token {
            token.read_again();
        }
        let changed = [&mut files.ca, &mut files.cert, &mut files.key]
            .map(|file| file.as_mut().is_some_and(TextFile::read_again));
        if changed.contains(&true)
            && let Ok(tls) = files.tls_config()
        {
            files.tls = tls;
        }
        let mut credentials = Credentials::default();
        credentials.token =
            files.token.as_ref().map(|token| lines(&token.text).map(|(_, line)| line).take(1).collect());
        credentials.tls.clone_from(&files.tls);
        credentials
    }
}

impl Files {
    fn tls_config(&self) -> Result<Option<Arc<ClientConfig>>, Failure> {
        let pair = self.cert.as_ref().zip(self.key.as_ref()).map(|(cert, key)| (cert.text.clone(), key.text.clone()));
        self.ca.as_ref().map(|ca| client_config(&ca.text, pair)).transpose().map_err(Failure::invalid)
    }
}

impl TextFile {
    fn read(path: &Path) -> Result<Self, Failure> {
        let text = read_credentials(path).map_err(|error| Failure::invalid(format!("{}: {error}", path.display())))?;
        Ok(Self { path: path.to_owned(), text })
    }

    /// Returns whether the text has changed.
    fn read_again(&mut self) -> bool {
        // A pipe, as in `<(…)`, has its content once.
        let file = self.path.is_file().then(|| Self::read(&self.path).ok()).flatten();
        let Some(file) = file.filter(|file| !file.text.trim().is_empty() && file.text != self.text) else {
            return false;
        };
        *self = file;
        true
    }
}

#[cfg(test)]
mod tests {
    use std::fs;

    use super::*;

    #[test]
    fn token_is_read_again_and_survives_a_missing_or_empty_file() {
        let folder = tempfile::tempdir().unwrap();
        let path = folder.path().join("token");
        fs::write(&path, "first\n").unwrap();
        let files = CredentialFiles::read([Some(&path), None, None, None]).unwrap();
        fs::remove_file(&path).unwrap();
        assert_eq!(files.current().token.unwrap(), "first");
        for (content, token) in [("", "first"), ("second\r\n", "second"), ("\u{feff}# shop\rthird # new", "third")] {
            fs::write(&path, content).unwrap();
            assert_eq!(files.current().token.unwrap(), token);
        }
    }
}
