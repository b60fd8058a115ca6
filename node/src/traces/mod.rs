//! Sends the spans of traced requests to a collector, over OTLP. `settings` reads where they go, and `collector` sends
//! them there.

use std::time::Duration;

use opentelemetry::KeyValue;
use opentelemetry::trace::TracerProvider as _;
use opentelemetry_otlp::{SpanExporter, WithExportConfig as _, WithHttpConfig as _};
use opentelemetry_sdk::Resource;
use opentelemetry_sdk::trace::{Sampler, SdkTracerProvider};
use quorate_node_replica::span::TRACER;

mod collector;
mod settings;

use collector::Collector;
use settings::Export;
pub use settings::TraceSettings;

/// How long sending the last spans may take when the node stops.
const STOP_TIMEOUT: Duration = Duration::from_secs(2);

/// Sends spans until it is stopped. It keeps at most 2048 of them, and drops further ones.
pub struct Traces(SdkTracerProvider);

impl Traces {
    /// Begins to trace requests of this process, if it has a collector.
    ///
    /// A platform often sets `OTEL_…` for all of its programs. So a value that is of no use here costs only the traces, and
    /// is logged.
    pub fn start(settings: &TraceSettings, node: &str) -> Option<Self> {
        let started = Export::read(settings, |name| std::env::var(name).ok())
            .and_then(|export| export.map(|export| Self::with(&export, settings.one_in, node)).transpose());
        started.inspect_err(|error| tracing::warn!("this node sends no traces: {error}")).ok().flatten()
    }

    fn with(export: &Export, one_in: u32, node: &str) -> Result<Self, String> {
        let exporter = SpanExporter::builder()
            .with_http()
            .with_http_client(Collector::new(export)?)
            .with_endpoint(export.url.to_string());
        // It also contains what `OTEL_RESOURCE_ATTRIBUTES` lists.
        let resource = Resource::builder()
            .with_service_name(export.service_name.clone())
            .with_attribute(KeyValue::new("service.instance.id", node.to_owned()))
            .with_attribute(KeyValue::new("service.version", env!("CARGO_PKG_VERSION")));
        let portion = Sampler::TraceIdRatioBased(1.0 / f64::from(one_in));
        let provider = SdkTracerProvider::builder()
            .with_batch_exporter(exporter.build().map_err(|error| error.to_string())?)
            .with_resource(resource.build())
            .with_sampler(Sampler::ParentBased(Box::new(portion)))
            .build();
        TRACER.set(provider.tracer("quorate")).map_err(|_| "traces were started before".to_owned())?;
        Ok(Self(provider))
    }

    /// Sends the remaining spans.
    pub async fn stop(self) {
        let stopped = tokio::task::spawn_blocking(move || self.0.shutdown_with_timeout(STOP_TIMEOUT)).await;
        if let Ok(Err(error)) = stopped {
            tracing::warn!("the last traces were not sent: {error}");
        }
    }
}
