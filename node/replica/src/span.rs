//! Spans: the steps of single requests, on all nodes that take part.
//!
//! Only some requests are traced, and those whose sender asks for it with `traceparent`. The others cost almost nothing.
//! Spans name no clients.

use std::pin::Pin;
use std::sync::OnceLock;
use std::task::{self, Poll};

use opentelemetry::trace::{
    Link, SpanBuilder, SpanContext, SpanId, TraceContextExt as _, TraceFlags, TraceId, TraceState,
};
use opentelemetry::{Context, KeyValue};
use opentelemetry_sdk::trace::SdkTracer;
use pin_project_lite::pin_project;

/// Set once by the program, if it has a collector. Without it there are no spans.
pub static TRACER: OnceLock<SdkTracer> = OnceLock::new();

/// A request that is traced, or a step of it. It ends when its last copy is dropped.
#[derive(Clone, Debug)]
pub struct Span(Context);

/// A span on another node: the ids of its trace and of the span.
pub type RemoteSpan = [u8; REMOTE_SPAN_BYTES];
pub const REMOTE_SPAN_BYTES: usize = 24;

impl Span {
    /// Begins a span, if it is sampled.
    pub fn begin(span: SpanBuilder, parent: &Context) -> Option<Self> {
        let span = span.start_with_context(TRACER.get()?, parent);
        let context = parent.with_span(span);
        let is_sampled = context.span().span_context().is_sampled();
        is_sampled.then_some(Self(context))
    }

    /// The span in which this code runs, if its request is traced.
    pub fn current() -> Option<Self> {
        TRACER.get()?;
        Context::map_current(|context| context.span().span_context().is_sampled().then(|| Self(context.clone())))
    }

    /// Begins a step of the request in which this code runs.
    pub fn step(name: &'static str) -> Option<Self> {
        Self::shared(name, Self::current().as_slice())
    }

    /// Begins a step that requests share. It belongs to the first, and names the others.
    pub fn shared(name: &'static str, requests: &[Self]) -> Option<Self> {
        let (first, others) = requests.split_first()?;
        let links = others.iter().map(|other| Link::with_context(other.0.span().span_context().clone()));
        Self::begin(SpanBuilder::from_name(name).with_links(links.collect()), &first.0)
    }

    /// What another node needs to add steps.
    pub fn to_remote(&self) -> RemoteSpan {
        let span = self.0.span();
        let context = span.span_context();
        let mut remote = [0; REMOTE_SPAN_BYTES];
        remote[..16].copy_from_slice(&context.trace_id().to_bytes());
        remote[16..].copy_from_slice(&context.span_id().to_bytes());
        remote
    }

    /// A span on another node. Steps of it can be added here.
    pub fn from_remote(remote: &RemoteSpan) -> Option<Self> {
        TRACER.get()?;
        let mut trace = [0; 16];
        let mut span = [0; 8];
        trace.copy_from_slice(&remote[..16]);
        span.copy_from_slice(&remote[16..]);
        let trace = TraceId::from_bytes(trace);
        let span = SpanId::from_bytes(span);
        let context = SpanContext::new(trace, span, TraceFlags::SAMPLED, true, TraceState::NONE);
        Some(Self(Context::new().with_remote_span_context(context)))
    }

    pub fn set_attribute(&self, attribute: KeyValue) {
        self.0.span().set_attribute(attribute);
    }
}

pin_project! {
    /// A future that runs in a span.
    pub struct InSpan<F> {
        #[pin]
        future: F,
        span: Option<Span>,
    }
}

/// Runs a future in a span, and ends the span with it. Without a span, it only runs the future.
pub fn in_span<F: Future>(span: Option<Span>, future: F) -> InSpan<F> {
    InSpan { future, span }
}

impl<F: Future> Future for InSpan<F> {
    type Output = F::Output;

    fn poll(self: Pin<&mut Self>, cx: &mut task::Context<'_>) -> Poll<F::Output> {
        let this = self.project();
        let _in_span = this.span.as_ref().map(|span| span.0.clone().attach());
        let polled = this.future.poll(cx);
        if polled.is_ready()
            && let Some(span) = this.span.take()
        {
            span.0.span().end();
        }
        polled
    }
}
