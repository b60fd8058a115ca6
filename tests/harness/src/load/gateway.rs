//! Requests to a gateway. Their responses come from the backend, so only the status shows an admission.

use std::time::{Duration, Instant};

use serde_json::Value;

use super::Workload;
use crate::client::{Client, HttpResponse, Outcome, RequestError};

/// What became of a request.
#[derive(Debug)]
pub struct Exchange {
    pub took: Duration,
    pub response: Result<HttpResponse, RequestError>,
}

impl Exchange {
    /// Sends a `POST`, which gateways are the least willing to repeat.
    pub async fn of(client: &mut Client) -> Self {
        let started = Instant::now();
        let response = client.post("/", &Value::Null).await;
        Self { took: started.elapsed(), response }
    }

    pub fn is_admitted(&self) -> bool {
        self.response.as_ref().is_ok_and(|response| response.status == 200)
    }
}

/// A load of [`Exchange`]s. It counts no denials, because each gateway reports them differently.
pub struct GatewayRequests;

impl Workload for GatewayRequests {
    type Record = Exchange;

    async fn send(&self, client: &mut Client, _: u64, _: Instant) -> (Outcome, Exchange) {
        let exchange = Exchange::of(client).await;
        (if exchange.is_admitted() { Outcome::Admitted } else { Outcome::Failed }, exchange)
    }
}
