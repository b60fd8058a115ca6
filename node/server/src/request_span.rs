//! The span of an HTTP or gRPC request, which is the parent of all its steps.

use axum::http::{HeaderMap, Method, Request, StatusCode};
use opentelemetry::propagation::TextMapPropagator as _;
use opentelemetry::trace::{SpanBuilder, SpanContext, SpanKind, TraceContextExt as _, TraceState};
use opentelemetry::{Context, KeyValue};
use opentelemetry_http::HeaderExtractor;
use opentelemetry_sdk::propagation::TraceContextPropagator;
use quorate_node_replica::span::{Span, TRACER};

const ROUTE_BYTES_MAX: usize = 100;

/// Begins the span of a request, if it is traced.
pub(super) fn begin<B>(request: &Request<B>) -> Option<Span> {
    TRACER.get()?;
    let method = if is_known(request.method()) { request.method().as_str() } else { "_OTHER" };
    let route = route(request.uri().path()).to_owned();
    let attributes =
        [KeyValue::new("http.request.method", method.to_owned()), KeyValue::new("http.route", route.clone())];
    let span = SpanBuilder::from_name(format!("{method} {route}"));
    Span::begin(span.with_kind(SpanKind::Server).with_attributes(attributes), &sender(request.headers()))
}

pub(super) fn set_status(span: &Span, status: StatusCode) {
    span.set_attribute(KeyValue::new("http.response.status_code", i64::from(status.as_u16())));
}

/// The span of a request's sender, if it names one. Without its `tracestate`, which can be long and contain anything.
fn sender(headers: &HeaderMap) -> Context {
    let context = TraceContextPropagator::new().extract_with_context(&Context::new(), &HeaderExtractor(headers));
    let span = context.span().span_context().clone();
    if !span.is_valid() {
        return Context::new();
    }
    let span = SpanContext::new(span.trace_id(), span.span_id(), span.trace_flags(), true, TraceState::NONE);
    Context::new().with_remote_span_context(span)
}

/// Strangers may send methods of any length.
fn is_known(method: &Method) -> bool {
    [Method::GET, Method::POST, Method::PUT, Method::DELETE, Method::HEAD, Method::OPTIONS, Method::PATCH]
        .contains(method)
}

/// The path without the names of locks, policies and others, which come third. Strangers may send long ones.
fn route(path: &str) -> &str {
    let end = path.match_indices('/').nth(2).map_or(path.len(), |(end, _)| end);
    &path[..path.floor_char_boundary(end.min(ROUTE_BYTES_MAX))]
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn names_in_a_path_are_left_out() {
        for (path, expected) in [
            ("/rate/increment", "/rate/increment"),
            ("/v1/locks/nightly", "/v1/locks"),
            ("/v1/usage/shop/search", "/v1/usage"),
            ("/", "/"),
        ] {
            assert_eq!(route(path), expected);
        }
        assert_eq!(route(&"/ä".repeat(100)), "/ä/ä");
        assert_eq!(route(&"ä".repeat(100)).len(), ROUTE_BYTES_MAX);
    }
}
