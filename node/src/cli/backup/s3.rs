//! Objects in S3, or in storage that is compatible with it.

use std::fmt;
use std::sync::Arc;
use std::time::Duration;

use axum::http::{HeaderMap, HeaderName, HeaderValue};
use base64::prelude::{BASE64_STANDARD, Engine as _};
use futures::stream::BoxStream;
use futures::{StreamExt as _, TryStreamExt as _};
use md5::{Digest as _, Md5};
use object_store::aws::{AmazonS3, AmazonS3Builder, AmazonS3ConfigKey};
use object_store::multipart::{MultipartStore as _, PartId};
use object_store::path::Path;
use object_store::{BackoffConfig, ClientOptions, MultipartId, ObjectStore as _, ObjectStoreExt as _, RetryConfig};

use super::s3_connector::Connector;
use super::s3_variables::{S3Variables, is_true};
use crate::cli::Failure;

/// All parts but the last have exactly this size, as some services require. S3 takes 10,000 parts.
const PART_BYTES: usize = 8 << 20;
/// `SlowDown` lasts until S3 has scaled. A request is not signed again, and its signature is valid for 5 minutes or more.
const RETRY: RetryConfig = RetryConfig {
    backoff: BackoffConfig { init_backoff: Duration::from_millis(100), max_backoff: Duration::from_secs(15), base: 4. },
    max_retries: 100,
    retry_timeout: Duration::from_mins(3),
};
/// For all pages of a listing: a storage may send pages without end.
const LIST_TIMEOUT: Duration = Duration::from_mins(5);

/// An object, or a prefix of objects.
#[derive(Clone)]
pub(super) struct Object {
    store: AmazonS3,
    /// Builds further clients with the connections and the credentials of `store`.
    builder: Arc<AmazonS3Builder>,
    bucket: String,
    key: Path,
}

impl Object {
    /// Parses `BUCKET/KEY`.
    pub fn parse(text: &str, S3Variables { builder, proxy }: S3Variables) -> Result<Self, Failure> {
        let (bucket, key) = text.split_once('/').unwrap_or((text, ""));
        if bucket.is_empty() || !bucket.bytes().all(|byte| byte.is_ascii_alphanumeric() || b".-_".contains(&byte)) {
            return Err(failure!("{bucket:?} is not a valid bucket; use s3://BUCKET/KEY"));
        }
        let connector = Connector::new(proxy).map_err(Failure::of)?;
        let builder = builder.with_bucket_name(bucket).with_retry(RETRY).with_http_connector(connector);
        let store = builder.clone().build().map_err(Failure::of)?;
        let builder = Arc::new(builder.with_credentials(Arc::clone(store.credentials())));
        let key = Path::parse(key).map_err(Failure::of)?;
        Ok(Self { store, builder, bucket: bucket.to_owned(), key })
    }

    /// A client that sends `body` with `Content-MD5`. Object Lock demands a checksum, and many storages reject the newer
    /// ones. The header must be signed, and the library signs only the headers of a whole client.
    fn store_for(&self, body: &[u8]) -> object_store::Result<AmazonS3> {
        let given = |key| self.builder.get_config_value(&key);
        // Directory buckets have no MD5.
        if given(AmazonS3ConfigKey::Checksum).is_some()
            || given(AmazonS3ConfigKey::S3Express).is_some_and(|it| is_true(&it))
        {
            return Ok(self.store.clone());
        }
        let digest = HeaderValue::try_from(BASE64_STANDARD.encode(Md5::digest(body)));
        let headers: HeaderMap =
            digest.map(|digest| (HeaderName::from_static("content-md5"), digest)).into_iter().collect();
        AmazonS3Builder::clone(&self.builder)
            .with_client_options(ClientOptions::new().with_default_headers(headers))
            .build()
    }

    pub fn child(&self, name: &str) -> Self {
        Self { key: self.key.clone().join(name), ..self.clone() }
    }

    /// The names of the objects directly below this prefix.
    pub async fn names(&self) -> Result<Vec<String>, Failure> {
        let listed = tokio::time::timeout(LIST_TIMEOUT, self.store.list_with_delimiter(Some(&self.key))).await;
        let listed = listed.map_err(|_| failure!("the list has not ended within {LIST_TIMEOUT:?}"))?;
        let listed = listed.map_err(Failure::of)?;
        Ok(listed.objects.iter().filter_map(|object| object.location.filename().map(str::to_owned)).collect())
    }

    pub async fn read(&self) -> object_store::Result<BoxStream<'static, Result<bytes::Bytes, Failure>>> {
        Ok(self.store.get(&self.key).await?.into_stream().map_err(Failure::of).boxed())
    }

    pub async fn delete(&self) -> object_store::Result<()> {
        self.store.delete(&self.key).await
    }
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
    upload: Option<MultipartId>,
    parts: Vec<PartId>,
}

impl NewObject {
    pub fn new(object: Object) -> Self {
        Self { object, buffer: Vec::new(), upload: None, parts: Vec::new() }
    }

    pub async fn write(&mut self, bytes: &[u8]) -> object_store::Result<()> {
        self.buffer.extend_from_slice(bytes);
        while self.buffer.len() > PART_BYTES {
            let rest = self.buffer.split_off(PART_BYTES);
            let part = std::mem::replace(&mut self.buffer, rest);
            self.put_part(part).await?;
        }
        Ok(())
    }

    async fn put_part(&mut self, part: Vec<u8>) -> object_store::Result<()> {
        let Object { store, key, .. } = &self.object;
        let upload = match &mut self.upload {
            Some(upload) => upload,
            none => none.insert(store.create_multipart(key).await?),
        };
        let part = self.object.store_for(&part)?.put_part(key, upload, self.parts.len(), part.into()).await?;
        self.parts.push(part);
        Ok(())
    }

    pub async fn finish(&mut self) -> object_store::Result<()> {
        let last = std::mem::take(&mut self.buffer);
        let Some(upload) = self.upload.clone() else {
            return self.object.store_for(&last)?.put(&self.object.key, last.into()).await.map(drop);
        };
        self.put_part(last).await?;
        self.object.store.complete_multipart(&self.object.key, &upload, std::mem::take(&mut self.parts)).await.map(drop)
    }

    /// Deletes the parts, which would cost money. If that fails, a lifecycle rule of the bucket has to do it.
    pub async fn abort(self) {
        if let Some(upload) = self.upload {
            let _ = self.object.store.abort_multipart(&self.object.key, &upload).await;
        }
    }
}
