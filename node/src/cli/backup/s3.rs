//! Objects in S3, or in storage that is compatible with it.

use std::fmt;
use std::time::Duration;

use futures::stream::BoxStream;
use futures::{StreamExt as _, TryStreamExt as _};
use object_store::aws::{AmazonS3, AmazonS3Builder};
use object_store::path::Path;
use object_store::{MultipartUpload, ObjectStore as _, ObjectStoreExt as _, RetryConfig};

use super::s3_connector::Connector;

/// Each names a source of credentials. Without one, the library would wait for the metadata service of EC2.
const CREDENTIALS: [&str; 5] = [
    "AWS_ACCESS_KEY_ID",
    "AWS_WEB_IDENTITY_TOKEN_FILE",
    "AWS_CONTAINER_CREDENTIALS_FULL_URI",
    "AWS_CONTAINER_CREDENTIALS_RELATIVE_URI",
    "AWS_METADATA_ENDPOINT",
];
/// All parts but the last have exactly this size, as some services require. S3 takes 10,000 parts.
const PART_BYTES: usize = 8 << 20;

/// An object, or a prefix of objects.
#[derive(Clone)]
pub(super) struct Object {
    store: AmazonS3,
    bucket: String,
    key: Path,
}

impl Object {
    /// Parses `BUCKET/KEY`, and reads the variables of the environment.
    pub fn parse(text: &str) -> Result<Self, String> {
        let (bucket, key) = text.split_once('/').unwrap_or((text, ""));
        if bucket.is_empty() || !bucket.bytes().all(|byte| byte.is_ascii_alphanumeric() || b".-_".contains(&byte)) {
            return Err(format!("{bucket:?} is not a valid bucket; use s3://BUCKET/KEY"));
        }
        if !CREDENTIALS.iter().any(|name| std::env::var_os(name).is_some_and(|value| !value.is_empty())) {
            return Err("there are no credentials; set AWS_ACCESS_KEY_ID and AWS_SECRET_ACCESS_KEY".to_owned());
        }
        check_variables()?;
        let retry = RetryConfig { max_retries: 3, retry_timeout: Duration::from_secs(30), ..RetryConfig::default() };
        let connector = Connector::new().map_err(|error| error.to_string())?;
        let builder =
            AmazonS3Builder::from_env().with_bucket_name(bucket).with_retry(retry).with_http_connector(connector);
        let store = builder.build().map_err(|error| error.to_string())?;
        Ok(Self { store, bucket: bucket.to_owned(), key: Path::parse(key).map_err(|error| error.to_string())? })
    }

    pub fn child(&self, name: &str) -> Self {
        Self { key: self.key.clone().join(name), ..self.clone() }
    }

    /// The names of the objects directly below this prefix.
    pub async fn names(&self) -> object_store::Result<Vec<String>> {
        let listed = self.store.list_with_delimiter(Some(&self.key)).await?;
        Ok(listed.objects.iter().filter_map(|object| object.location.filename().map(str::to_owned)).collect())
    }

    pub async fn read(&self) -> object_store::Result<BoxStream<'static, Result<bytes::Bytes, String>>> {
        Ok(self.store.get(&self.key).await?.into_stream().map_err(|error| error.to_string()).boxed())
    }

    pub async fn delete(&self) -> object_store::Result<()> {
        self.store.delete(&self.key).await
    }
}

/// `object_store` panics on a variable that does not fit into a URL or a header.
fn check_variables() -> Result<(), String> {
    for (name, value) in std::env::vars_os().filter_map(|(name, value)| Some((name.into_string().ok()?, value))) {
        let value = value.as_encoded_bytes();
        let is_url =
            || axum::http::Uri::try_from(value).is_ok_and(|url| matches!(url.scheme_str(), Some("http" | "https")));
        match name.as_str() {
            "AWS_ENDPOINT" | "AWS_ENDPOINT_URL" | "AWS_ENDPOINT_URL_S3" if !is_url() => {
                return Err(format!("{name} is not a valid URL; use https://HOST[:PORT] or http://HOST[:PORT]"));
            }
            "AWS_ACCESS_KEY_ID"
            | "AWS_SECRET_ACCESS_KEY"
            | "AWS_SESSION_TOKEN"
            | "AWS_REGION"
            | "AWS_DEFAULT_REGION"
                if !value.iter().all(u8::is_ascii_graphic) =>
            {
                return Err(format!("{name} contains a space, a line break or another invalid character; remove it"));
            }
            _ => {}
        }
    }
    Ok(())
}

impl fmt::Display for Object {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "s3://{}/{}", self.bucket, self.key)
    }
}

/// An object that exists only after [`finish`](Self::finish). The library's `BufWriter` cannot replace it: that panics
/// instead of deleting its parts when it is aborted after a failed finish.
pub(super) struct NewObject {
    object: Object,
    buffer: Vec<u8>,
    /// `None` until the first part is full.
    parts: Option<Box<dyn MultipartUpload>>,
}

impl NewObject {
    pub fn new(object: Object) -> Self {
        Self { object, buffer: Vec::new(), parts: None }
    }

    pub async fn write(&mut self, bytes: &[u8]) -> object_store::Result<()> {
        self.buffer.extend_from_slice(bytes);
        while self.buffer.len() > PART_BYTES {
            let rest = self.buffer.split_off(PART_BYTES);
            let parts = match &mut self.parts {
                Some(parts) => parts,
                none => none.insert(self.object.store.put_multipart(&self.object.key).await?),
            };
            parts.put_part(std::mem::replace(&mut self.buffer, rest).into()).await?;
        }
        Ok(())
    }

    pub async fn finish(&mut self) -> object_store::Result<()> {
        let last = std::mem::take(&mut self.buffer).into();
        let Some(parts) = &mut self.parts else { return self.object.store.put(&self.object.key, last).await.map(drop) };
        parts.put_part(last).await?;
        parts.complete().await.map(drop)
    }

    /// Deletes the parts, which would cost money. If that fails, a lifecycle rule of the bucket has to do it.
    pub async fn abort(self) {
        if let Some(mut parts) = self.parts {
            let _ = parts.abort().await;
        }
    }
}
