//! Chooses the size of a list's pages.
//!
//! A page is in memory as a whole, and each resource in it may have 1.5 MiB, so only small pages are always safe. But a list
//! must end before its continue token expires, after about five minutes. So pages grow while their resources are small.

use std::sync::Arc;
use std::sync::atomic::{AtomicUsize, Ordering};

use http_body_util::{BodyExt as _, LengthLimitError, Limited};
use hyper::{Method, Request, Response};
use kube::Client;
use kube::client::Body;
use tower::BoxError;

/// The `limit` that callers ask for, and of the first page.
pub const PAGE_SIZE_MIN: u16 = 20;
const PAGE_SIZE_MAX: usize = 2000;
const PAGE_BYTES_TARGET: usize = 2 << 20;
/// A larger page is dropped, and requested again with [`PAGE_SIZE_MIN`].
const PAGE_BYTES_MAX: usize = 8 << 20;

/// A client that enlarges the pages of lists with a `limit` of [`PAGE_SIZE_MIN`]. kube's watcher has only a fixed size.
pub fn with_growing_pages(client: Client) -> Client {
    let namespace = client.default_namespace().to_owned();
    let size = Arc::new(AtomicUsize::new(PAGE_SIZE_MIN.into()));
    let send = move |request| {
        let client = client.clone();
        let size = Arc::clone(&size);
        async move { send(&client, request, &size).await }
    };
    Client::new(tower::service_fn(send), namespace)
}

async fn send(client: &Client, request: Request<Body>, size: &AtomicUsize) -> Result<Response<Body>, BoxError> {
    let smallest = usize::from(PAGE_SIZE_MIN);
    let uri = request.uri().to_string();
    let limit = format!("limit={smallest}");
    if request.method() != Method::GET || !uri.split(['?', '&']).any(|parameter| parameter == limit) {
        return Ok(client.send(request).await?);
    }
    let head = request.into_parts().0;
    let mut count = size.load(Ordering::Relaxed);
    loop {
        let mut page = Request::from_parts(head.clone(), Body::empty());
        *page.uri_mut() = uri.replacen(&limit, &format!("limit={count}"), 1).parse()?;
        let (response, body) = client.send(page).await?.into_parts();
        match Limited::new(body, if count > smallest { PAGE_BYTES_MAX } else { usize::MAX }).collect().await {
            Ok(body) => {
                let body = body.to_bytes();
                let fitting = count * PAGE_BYTES_TARGET / body.len().max(1);
                size.store(fitting.min(4 * count).clamp(smallest, PAGE_SIZE_MAX), Ordering::Relaxed);
                return Ok(Response::from_parts(response, body.into()));
            }
            Err(error) if error.is::<LengthLimitError>() => count = smallest,
            Err(error) => return Err(error),
        }
    }
}

#[cfg(test)]
mod tests {
    use std::convert::Infallible;

    use parking_lot::Mutex;

    use super::*;

    #[tokio::test]
    async fn pages_of_small_resources_grow_and_one_of_large_resources_is_read_in_small_pages() {
        let limits = Arc::new(Mutex::new(Vec::new()));
        let seen = Arc::clone(&limits);
        // The continue token is the size of each resource.
        let server = tower::service_fn(move |request: Request<Body>| {
            let numbers = request.uri().query().unwrap().split(['=', '&']).filter_map(|it| it.parse().ok());
            let [limit, bytes]: [usize; 2] = numbers.collect::<Vec<_>>().try_into().unwrap();
            seen.lock().push(limit);
            async move { Ok::<_, Infallible>(Response::new(Body::from(vec![b' '; limit * bytes]))) }
        });
        let client = with_growing_pages(Client::new(server, "default"));
        let mut lengths = Vec::new();
        for bytes in [500, 500, 500, 500, 500, 10_000, 500, 1 << 20, 1 << 20] {
            let request = Request::get(format!("/list?&limit=20&continue={bytes}")).body(Vec::new()).unwrap();
            lengths.push(client.request_text(request).await.unwrap().len() / bytes);
            if bytes == 10_000 {
                assert_eq!(*limits.lock(), [20, 80, 320, 1280, 2000, 2000, 20]);
                limits.lock().clear();
            }
        }
        assert_eq!(lengths, [20, 80, 320, 1280, 2000, 20, 80, 20, 20]);
        assert_eq!(*limits.lock(), [80, 320, 20, 20]);
    }
}
