//! Errors of calls to the API server, and how they are counted.

#[derive(Debug, thiserror::Error)]
pub enum Error {
    #[error("{what}: {source}")]
    Api { what: String, source: kube::Error },
    #[error("{what} took longer than {seconds} s")]
    TooSlow { what: String, seconds: u64 },
    /// The keys of a cluster cannot be used. The text says why, and what to do.
    #[error("{0}")]
    Keys(String),
}

impl Error {
    /// For `map_err`: adds the attempted action.
    pub fn api(what: impl Into<String>) -> impl FnOnce(kube::Error) -> Self {
        move |source| Self::Api { what: what.into(), source }
    }

    fn status_code(&self) -> Option<u16> {
        match self {
            Self::Api { source: kube::Error::Api(status), .. } => Some(status.code),
            _ => None,
        }
    }

    /// The value of the label `reason` of `quorate_operator_errors_total`.
    pub fn label(&self) -> &'static str {
        match self.status_code() {
            Some(401 | 403) => "Forbidden",
            Some(404) => "NotFound",
            Some(409) => "Conflict",
            Some(422) => "Invalid",
            Some(429) => "TooManyRequests",
            Some(_) => "ApiServer",
            None => match self {
                Self::TooSlow { .. } => "TooSlow",
                Self::Keys(_) => "Keys",
                Self::Api { .. } => "Unreachable",
            },
        }
    }

    pub fn is_forbidden(&self) -> bool {
        matches!(self.status_code(), Some(401 | 403))
    }

    pub fn is_not_found(&self) -> bool {
        self.status_code() == Some(404)
    }

    /// Whether the object was deleted, or replaced by a new one of the same name, since it was read.
    pub fn is_gone_or_replaced(&self) -> bool {
        matches!(self.status_code(), Some(404 | 409))
    }

    /// Whether a retry helps only after somebody changes something.
    pub fn is_rejection(&self) -> bool {
        match self {
            // Forbidden by permissions, quotas or webhooks; invalid; too large.
            Self::Api { source: kube::Error::Api(status), .. } => {
                matches!(status.code, 400 | 403 | 413 | 422) && !is_new_definition(status)
            }
            Self::Keys(_) => true,
            Self::Api { .. } | Self::TooSlow { .. } => false,
        }
    }

    /// The text for a status, whose length is limited: only the API server's own message.
    pub fn short_message(&self) -> String {
        match self {
            Self::Api { what, source: kube::Error::Api(status) } => format!("{what}: {}", status.message),
            other => other.to_string(),
        }
    }

    /// Whether the object's namespace is being deleted. Nothing can be created in it, and its objects will be deleted.
    pub fn is_end_of_namespace(&self) -> bool {
        matches!(self, Self::Api { source, .. } if is_end_of_namespace(source))
    }
}

/// For some seconds after the CRDs were installed, the API server's admission does not know them and rejects owners of
/// these kinds (Kubernetes, `plugin/pkg/admission/gc/gc_admission.go`). Only the message identifies this error.
fn is_new_definition(status: &kube::core::Status) -> bool {
    status.code == 403 && status.message.contains("cannot find RESTMapping")
}

/// See [`Error::is_end_of_namespace`].
pub fn is_end_of_namespace(error: &kube::Error) -> bool {
    let kube::Error::Api(status) = error else { return false };
    // Forbidden with this cause while the namespace is being deleted; `NotFound` afterwards.
    let details = status.details.as_ref();
    let terminating = details.is_some_and(|d| d.causes.iter().any(|cause| cause.reason == "NamespaceTerminating"));
    let gone = details.is_some_and(|d| d.kind == "namespaces");
    (status.code == 403 && terminating) || (status.code == 404 && gone)
}

/// Treats an object that is gone or was replaced as success. The next reconciliation observes the change.
pub fn done_or_gone<T>(result: kube::Result<T>, what: String) -> Result<(), Error> {
    match result {
        Err(kube::Error::Api(status)) if matches!(status.code, 404 | 409) => Ok(()),
        result => result.map(drop).map_err(Error::api(what)),
    }
}
