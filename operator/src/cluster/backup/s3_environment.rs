//! The environment variables with which a Job reaches S3. Pure.

use std::collections::BTreeMap;

use k8s_openapi::api::core::v1::{EnvVar, EnvVarSource, SecretKeySelector};
use quorate_crds::cluster_backup::S3Connection;

/// The keys of `credentialsSecretName` that a Job gets, and whether each is optional. It gets no other keys: who may edit a
/// cluster must not be able to read any Secret.
const SECRET_KEYS: [(&str, bool); 5] = [
    ("AWS_ACCESS_KEY_ID", false),
    ("AWS_SECRET_ACCESS_KEY", false),
    ("AWS_SESSION_TOKEN", true),
    ("AWS_SSE_CUSTOMER_KEY_BASE64", true),
    ("HTTPS_PROXY", true),
];

/// Each name occurs once, as server-side apply demands.
pub(super) fn s3_environment(connection: &S3Connection) -> Vec<EnvVar> {
    let mut variables = BTreeMap::new();
    if let Some(secret) = &connection.credentials_secret_name {
        for (key, is_optional) in SECRET_KEYS {
            let key_ref =
                SecretKeySelector { name: secret.clone(), key: key.to_owned(), optional: is_optional.then_some(true) };
            let value_from = Some(EnvVarSource { secret_key_ref: Some(key_ref), ..EnvVarSource::default() });
            variables.insert(key, EnvVar { name: key.to_owned(), value: None, value_from });
        }
    }
    let fields = [
        ("AWS_ENDPOINT_URL", connection.endpoint.as_deref()),
        ("AWS_REGION", connection.region.as_deref()),
        ("SSL_CERT_FILE", connection.ca_secret_name.as_ref().map(|_| "/s3-ca/ca.crt")),
    ];
    let fields = fields.into_iter().filter_map(|(name, value)| Some((name, value?)));
    for (name, value) in connection.env.iter().map(|(name, value)| (name.as_str(), value.as_str())).chain(fields) {
        // Kubernetes would expand `$(NAME)`.
        variables
            .insert(name, EnvVar { name: name.to_owned(), value: Some(value.replace('$', "$$")), value_from: None });
    }
    variables.into_values().collect()
}
