//! Reads the variables that configure S3 as the settings of a node are read: spaces around a value are ignored, an empty
//! variable is unset, and every error names its variable. The library panics on some values, and without complete
//! credentials it would ask the metadata service of EC2.

use std::collections::BTreeMap;
use std::ffi::OsString;

use object_store::aws::{AmazonS3Builder, AmazonS3ConfigKey as Key};
use url::Url;

use super::s3_proxy::Proxy;

/// The sources of credentials, each with the variables that it needs, in the order in which the library tries them.
const CREDENTIALS: [&[(Key, &str)]; 5] = [
    &[(Key::AccessKeyId, "AWS_ACCESS_KEY_ID"), (Key::SecretAccessKey, "AWS_SECRET_ACCESS_KEY")],
    &[(Key::WebIdentityTokenFile, "AWS_WEB_IDENTITY_TOKEN_FILE"), (Key::RoleArn, "AWS_ROLE_ARN")],
    &[(Key::ContainerCredentialsRelativeUri, "AWS_CONTAINER_CREDENTIALS_RELATIVE_URI")],
    &[
        (Key::ContainerCredentialsFullUri, "AWS_CONTAINER_CREDENTIALS_FULL_URI"),
        (Key::ContainerAuthorizationTokenFile, "AWS_CONTAINER_AUTHORIZATION_TOKEN_FILE"),
    ],
    &[(Key::MetadataEndpoint, "AWS_METADATA_ENDPOINT")],
];
/// Of each pair, the first one that is set applies.
const PROXY: [&str; 2] = ["HTTPS_PROXY", "https_proxy"];
const NO_PROXY: [&str; 2] = ["NO_PROXY", "no_proxy"];

pub(super) struct S3Variables {
    pub builder: AmazonS3Builder,
    pub proxy: Option<Proxy>,
}

impl S3Variables {
    /// No error contains a value, which may be a secret.
    pub fn read(environment: impl Iterator<Item = (OsString, OsString)>) -> Result<Self, Vec<String>> {
        let mut given = BTreeMap::new();
        for (name, value) in environment {
            let value = value.to_string_lossy().trim().to_owned();
            given.extend(name.into_string().ok().filter(|_| !value.is_empty()).map(|name| (name, value)));
        }
        let has_endpoint = given.keys().any(|name| matches!(key_of(name), Some(Key::Endpoint | Key::S3Endpoint)));
        // Every storage has `DELETE`, but not every one has `POST ?delete`.
        let mut builder = AmazonS3Builder::new().with_disable_bulk_delete(true);
        let mut errors = Vec::new();
        for (name, value) in &given {
            let Some(key) = key_of(name) else { continue };
            errors.extend(check(key, value, has_endpoint).err().map(|error| format!("{name} {error}")));
            builder = builder.with_config(key, value);
        }
        errors.extend(missing_credentials(&builder));
        let first = |names: [&str; 2]| names.into_iter().find_map(|name| given.get_key_value(name));
        let excluded = first(NO_PROXY).map_or("", |(_, value)| value);
        let proxy = first(PROXY).and_then(|(name, url)| {
            let proxy = Proxy::parse(url, excluded);
            if proxy.is_none() {
                errors
                    .push(format!("{name} is not a valid proxy; use http://[USER:PASSWORD@]HOST[:PORT], or unset it"));
            }
            proxy
        });
        if errors.is_empty() { Ok(Self { builder, proxy }) } else { Err(errors) }
    }
}

fn key_of(name: &str) -> Option<Key> {
    Some(name).filter(|name| name.starts_with("AWS_"))?.to_ascii_lowercase().parse().ok()
}

fn check(key: Key, value: &str, has_endpoint: bool) -> Result<(), &'static str> {
    let is_one_of = |words: &[&str]| words.iter().any(|word| word.eq_ignore_ascii_case(value));
    let (is_valid, error) = match key {
        Key::Endpoint
        | Key::S3Endpoint
        | Key::StsEndpoint
        | Key::MetadataEndpoint
        | Key::ContainerCredentialsFullUri => {
            // The library uses both parsers.
            let is_url = Url::parse(value).is_ok()
                && value.parse::<axum::http::Uri>().is_ok_and(|url| matches!(url.scheme_str(), Some("http" | "https")));
            (is_url, "is not a valid URL; use https://HOST[:PORT] or http://HOST[:PORT]")
        }
        Key::ContainerCredentialsRelativeUri => (value.starts_with('/'), "is not a valid path; begin it with /"),
        // It becomes a part of Amazon's host name.
        Key::Region | Key::DefaultRegion if !has_endpoint => (
            value.bytes().all(|byte| byte.is_ascii_alphanumeric() || byte == b'-'),
            "is not a valid region; use one such as eu-west-1",
        ),
        Key::AccessKeyId | Key::SecretAccessKey | Key::Token | Key::Region | Key::DefaultRegion => (
            value.bytes().all(|byte| byte.is_ascii_graphic()),
            "contains a space, a line break or another invalid character; remove it",
        ),
        Key::VirtualHostedStyleRequest
        | Key::UnsignedPayload
        | Key::SkipSignature
        | Key::ImdsV1Fallback
        | Key::DisableTagging
        | Key::DisableBulkDelete
        | Key::S3Express => {
            (is_true(value) || is_one_of(&["false", "0", "off", "no", "n"]), "is not valid; use true or false")
        }
        Key::Checksum => (is_one_of(&["sha256", "crc64nvme"]), "is not a valid algorithm; use SHA256 or CRC64NVME"),
        _ => return Ok(()),
    };
    if is_valid { Ok(()) } else { Err(error) }
}

/// As the library reads it.
pub(super) fn is_true(value: &str) -> bool {
    ["true", "1", "on", "yes", "y"].iter().any(|word| word.eq_ignore_ascii_case(value))
}

/// What to set, unless one source of credentials is complete.
fn missing_credentials(builder: &AmazonS3Builder) -> Option<String> {
    let mut incomplete = None;
    for source in CREDENTIALS {
        let find = |is_set: bool| source.iter().find(|(key, _)| builder.get_config_value(key).is_some() == is_set);
        match (find(true), find(false)) {
            (_, None) => return None,
            (Some((key, set)), Some((_, unset))) => {
                incomplete.get_or_insert(format!("{set} is set, but {unset} is not; set both"));
                // The library skips other incomplete sources, but not this one.
                if matches!(key, Key::AccessKeyId | Key::SecretAccessKey) {
                    break;
                }
            }
            (None, _) => {}
        }
    }
    Some(incomplete.unwrap_or_else(|| {
        "there are no credentials; set AWS_ACCESS_KEY_ID and AWS_SECRET_ACCESS_KEY, or use IRSA, EKS Pod Identity or \
         AWS_METADATA_ENDPOINT"
            .to_owned()
    }))
}

#[cfg(test)]
mod tests {
    use super::*;

    const KEYS: &str = "AWS_ACCESS_KEY_ID=a,AWS_SECRET_ACCESS_KEY=b";

    /// No client is built, so nothing can be sent.
    fn read(variables: &str) -> Result<S3Variables, Vec<String>> {
        let pairs = variables.split(',').filter_map(|pair| pair.split_once('='));
        S3Variables::read(pairs.map(|(name, value)| (name.into(), value.into())))
    }

    #[test]
    fn spaces_are_ignored_and_an_empty_variable_is_unset() {
        let given =
            read("AWS_ACCESS_KEY_ID=a\n,AWS_SECRET_ACCESS_KEY= b,AWS_SESSION_TOKEN=,AWS_ENDPOINT_URL= ,HTTPS_PROXY=");
        let S3Variables { builder, proxy } = given.unwrap();
        let values = [Key::AccessKeyId, Key::Token, Key::Endpoint].map(|key| builder.get_config_value(&key));
        assert_eq!((values, proxy.is_some()), ([Some("a".to_owned()), None, None], false));
    }

    #[test]
    fn credentials_need_one_complete_source() {
        for (variables, error) in [
            ("AWS_METADATA_ENDPOINT=", "there are no credentials"),
            ("AWS_ACCESS_KEY_ID=a,AWS_SECRET_ACCESS_KEY=", "AWS_SECRET_ACCESS_KEY is not"),
            ("AWS_SECRET_ACCESS_KEY=b,AWS_WEB_IDENTITY_TOKEN_FILE=f,AWS_ROLE_ARN=r", "AWS_ACCESS_KEY_ID is not"),
            ("AWS_WEB_IDENTITY_TOKEN_FILE=f", "AWS_ROLE_ARN is not"),
            ("AWS_CONTAINER_CREDENTIALS_FULL_URI=http://127.0.0.1:1", "AWS_CONTAINER_AUTHORIZATION_TOKEN_FILE is not"),
        ] {
            let errors = read(variables).err().unwrap_or_default();
            assert!(matches!(&errors[..], [only] if only.contains(error)), "{variables}: {errors:?}");
        }
        for variables in [
            "AWS_ACCESS_KEY_ID=a,AWS_SECRET_ACCESS_KEY=b,AWS_ROLE_ARN=r",
            "AWS_ACCESS_KEY_ID=,AWS_WEB_IDENTITY_TOKEN_FILE=f,AWS_ROLE_ARN=r",
            "AWS_ROLE_ARN=r,AWS_METADATA_ENDPOINT=http://127.0.0.1:1",
        ] {
            assert_eq!(read(variables).err(), None, "{variables}");
        }
    }

    #[test]
    fn all_invalid_variables_are_named_without_their_values() {
        let invalid = [
            "AWS_CHECKSUM_ALGORITHM=secret",
            "AWS_ENDPOINT_URL_STS=http://secret:99999",
            "AWS_REGION=secret:1",
            "AWS_SESSION_TOKEN=secret token",
            "AWS_VIRTUAL_HOSTED_STYLE_REQUEST=secret",
            "https_proxy=socks5://u:secret@proxy",
        ];
        let errors = read(&format!("{KEYS},{}", invalid.join(","))).err().unwrap();
        let named: Vec<_> = errors.iter().map(|error| error.split(' ').next()).collect();
        assert_eq!(named, invalid.map(|variable| variable.split('=').next()));
        assert!(!errors.concat().contains("secret"), "{errors:?}");
    }
}
