//! Decides a request from its head: finds its binding, and checks its limits or reserves.

use std::sync::Arc;
use std::time::{Duration, Instant};

use axum::body::Body;
use axum::http::{HeaderMap, Response, StatusCode};
use quorate_api::http::ErrorCode;
use quorate_limits::binding::{Binding, BindingCost, BindingLookup, BindingRef};
use quorate_limits::{Algorithm, Descriptor, Enforcement, Request, Rules};
use quorate_node_network::security::Role;
use quorate_node_replica::admission::{AttemptVerdict, LimitReport, Unavailable, UnavailableReason, Verdict};
use quorate_node_replica::span::{Span, in_span};
use tokio::sync::OwnedSemaphorePermit;

use super::denial::{DENY_STATUS, Reason, denied};
use super::filter_settings::FilterSettings;
use super::head::{self, RawHead};
use super::meter::Meter;
use super::reserved::{OpenReservation, Reserved, TTL_MAX, reservation};
use super::streams::StreamPlace;
use super::{Call, ExternalProcessor};
use crate::access::Denied;
use crate::caller::unknown_binding;
use crate::gateway_value::check_paths;
use crate::headers::Retry;
use crate::http::DECISION_DEADLINE;
use crate::http::authorize::{decided, refused, undecided};
use crate::metrics::{FilterMistake, Uncounted};
use crate::template;

/// A request that passes.
#[derive(Default)]
pub(super) struct Admitted {
    /// For its response. `None` if its binding was deleted, so that the response is not followed.
    pub headers: Option<HeaderMap>,
    pub reserved: Option<(Reserved, Meter)>,
}

pub(super) enum NotAdmitted {
    /// Envoy sends this response.
    Denied(Box<Response<Body>>),
    /// This node has no state. Nothing was charged, so Envoy can ask another one.
    NoState,
}

/// Why no reservation can be made at all.
struct NoReservation {
    reason: Uncounted,
    code: ErrorCode,
    why: String,
}

impl From<Response<Body>> for NotAdmitted {
    fn from(response: Response<Body>) -> Self {
        Self::Denied(Box::new(response))
    }
}

impl ExternalProcessor {
    /// `memory` is what `head` takes. It is returned before the decision, which can take as long as an election.
    pub(super) async fn admit(
        &self,
        call: &Call,
        (head, memory): (RawHead, Option<OwnedSemaphorePermit>),
        place: &mut StreamPlace,
    ) -> Result<Admitted, NotAdmitted> {
        let since = Instant::now();
        let wanted = binding_ref(call, &head).map_err(|why| self.refusal(Uncounted::UnknownBinding, why))?;
        let binding = match self.callers.binding(&wanted, DECISION_DEADLINE).await {
            Ok(BindingLookup::Found(binding)) => binding,
            Ok(BindingLookup::Deleted) => return Ok(Admitted::default()),
            Ok(BindingLookup::Unknown) => {
                return Err(refused(
                    StatusCode::SERVICE_UNAVAILABLE,
                    ErrorCode::UnknownBinding,
                    unknown_binding(&wanted),
                )
                .into());
            }
            Err(unavailable) => return self.conclude(Err(unavailable), None, &[], None),
        };
        call.sender.check_domain(&binding.domain).map_err(|denied| {
            self.access.count_refusal(&denied);
            self.refusal(Uncounted::Forbidden, forbidden(&denied))
        })?;
        if !place.assign(&binding.name.namespace) {
            let namespace = &binding.name.namespace;
            let why = format!("namespace {namespace} has too many open streams on this node; send the request again");
            return Err(self.refusal(Uncounted::Overloaded, why).into());
        }
        let settings = head.settings;
        let (request, meter) = self.request(&binding, head)?;
        drop(memory);
        let slots = Slots::of(&self.node.rules(), &request);
        self.check_settings(settings, &meter, slots.is_some())?;
        let is_settled = meter.costs().any(BindingCost::is_settled);
        if slots.is_some() || is_settled {
            // A dry run denies nothing, even if it cannot take its slots.
            let is_needed = is_settled || slots.is_some_and(|slots| slots.are_enforced);
            match Box::pin(self.reserve(call, &binding, &request, slots, since)).await {
                Ok((decision, reserved)) => {
                    return self.conclude(decision, Some(&binding), &request.descriptors, reserved.zip(Some(meter)));
                }
                Err(NoReservation { reason, code, why }) if is_needed => {
                    return Err(self.refusal_with_code(reason, code, why).into());
                }
                Err(_) => {}
            }
        }
        let decision = self.callers.decide_for_gateway(since, &request, binding.timeout).await;
        self.conclude(decision, Some(&binding), &request.descriptors, None)
    }

    fn request(&self, binding: &Arc<Binding>, head: RawHead) -> Result<(Request, Meter), NotAdmitted> {
        let invalid = |why| self.refusal(Uncounted::Invalid, why);
        let level = self.callers.feature_level();
        let settings = head.settings;
        let head = head.decode(binding, level).map_err(invalid)?;
        let descriptor = template::descriptor(&binding.keys, &head, level).map_err(invalid)?;
        self.callers.missing_keys.note(Some(&binding.name), &binding.keys, &descriptor);
        let mut meter = Meter::new(binding, &head.headers, settings, level)
            .map_err(|why| self.refusal_of_call(Uncounted::Invalid, why))?;
        if self.logs_calls {
            meter.keep_request_id(&head.headers);
        }
        let costs = meter.costs().map(|cost| (cost.unit.as_str(), cost.reserve)).collect();
        let request = Request::of(&binding.domain, Descriptor { costs, ..descriptor });
        check_paths(&self.node, &request).map_err(|error| invalid(error.to_string()))?;
        Ok((request, meter))
    }

    /// Reports a mistake in Envoy's filter. The request is refused if its bodies would break, or its tokens would not be counted.
    fn check_settings(&self, settings: FilterSettings, meter: &Meter, has_slots: bool) -> Result<(), NotAdmitted> {
        let Some(mistake) = settings.mistake(meter.has_call(), meter.passage.asks_for_identity || has_slots) else {
            return Ok(());
        };
        self.metrics.count_mistake(mistake);
        if mistake == FilterMistake::DuplexBody || (mistake == FilterMistake::BodyWithoutWaiting && meter.has_call()) {
            return Err(refused(StatusCode::SERVICE_UNAVAILABLE, ErrorCode::Invalid, mistake.text().to_owned()).into());
        }
        Ok(())
    }

    async fn reserve(
        &self,
        call: &Call,
        binding: &Arc<Binding>,
        request: &Request,
        slots: Option<Slots>,
        since: Instant,
    ) -> Result<(Result<Verdict, Unavailable>, Option<Reserved>), NoReservation> {
        let may_hold = self.access.check(call.token.as_ref(), Some(&call.origin), Role::Hold);
        may_hold.map_err(|denied| NoReservation {
            reason: Uncounted::Forbidden,
            code: ErrorCode::Forbidden,
            why: forbidden(&denied),
        })?;
        let wanted = reservation(slots.map_or(TTL_MAX, |slots| slots.timeout.min(TTL_MAX)));
        let left = binding.timeout.saturating_sub(since.elapsed());
        let attempt = self.node.limiter().reserve_for_gateway(request, wanted, left);
        let (decision, reserved) = match in_span(Span::step("admission"), attempt).await {
            Ok(Ok(AttemptVerdict { verdict, reservation, .. })) => {
                self.callers.check_request(request, &verdict);
                let has_slots = slots.is_some();
                let reserved = reservation.map(|(id, ttl)| {
                    let first = OpenReservation::new(&self.node, id, &verdict);
                    Reserved { first, ttl, has_slots, binding: Arc::clone(binding), request: request.clone() }
                });
                (Ok(verdict), reserved)
            }
            // A reservation without an id and an owner can only be refused for lack of memory.
            Ok(Err(_)) => {
                let why = "reservations have used up their memory in this cluster; send the request again later";
                return Err(NoReservation {
                    reason: Uncounted::Overloaded,
                    code: ErrorCode::MemoryFull,
                    why: why.to_owned(),
                });
            }
            Err(unavailable) => (Err(unavailable), None),
        };
        self.callers.count(since, &decision);
        Ok((decision, reserved))
    }

    fn conclude(
        &self,
        decision: Result<Verdict, Unavailable>,
        binding: Option<&Arc<Binding>>,
        descriptors: &[Descriptor],
        reserved: Option<(Reserved, Meter)>,
    ) -> Result<Admitted, NotAdmitted> {
        let response = match decision {
            Ok(mut verdict) if let Some(binding) = binding.filter(|_| !verdict.admitted) => {
                let is_settled = |unit: &str| binding.costs.iter().any(|cost| cost.unit == unit && cost.is_settled());
                let may_return = |limit: &LimitReport<'_>| limit.unit.map_or(limit.is_slots(), is_settled);
                let reserved = self.node.limiter().shorten_reserved_waits(&mut verdict, may_return);
                denied(&verdict, &reserved, descriptors)
            }
            Ok(verdict) => decided(&verdict, DENY_STATUS),
            Err(unavailable) => match unavailable.reason {
                UnavailableReason::NotJoined | UnavailableReason::Removed => return Err(NotAdmitted::NoState),
                reason @ UnavailableReason::TooLarge(_) => self.refusal(Uncounted::Invalid, reason.to_string()),
                _ => undecided(&unavailable, DENY_STATUS),
            },
        };
        if response.status() != StatusCode::OK {
            return Err(response.into());
        }
        Ok(Admitted { headers: Some(response.into_parts().0.headers), reserved })
    }

    /// Counts and logs a request that cannot be decided, and returns its response. Only an invalid one is the client's fault.
    pub(super) fn refusal(&self, reason: Uncounted, why: String) -> Response<Body> {
        let code = match reason {
            Uncounted::UnknownBinding => ErrorCode::UnknownBinding,
            Uncounted::DeletedBinding => ErrorCode::DeletedBinding,
            Uncounted::Invalid => ErrorCode::Invalid,
            Uncounted::Forbidden => ErrorCode::Forbidden,
            Uncounted::Overloaded => ErrorCode::Overloaded,
        };
        self.refusal_with_code(reason, code, why)
    }

    /// The same for a call to a model, with the reason where its SDK looks.
    pub(super) fn refusal_of_call(&self, reason: Uncounted, why: String) -> Response<Body> {
        let mut response = self.refusal(reason, why.clone());
        response.extensions_mut().insert(Reason(why));
        response
    }

    fn refusal_with_code(&self, reason: Uncounted, code: ErrorCode, why: String) -> Response<Body> {
        self.callers.note_uncounted(reason, &why);
        let status = if reason == Uncounted::Invalid { DENY_STATUS } else { StatusCode::SERVICE_UNAVAILABLE };
        let mut response = refused(status, code, why);
        if reason == Uncounted::Overloaded {
            Retry::SOON.set(response.headers_mut());
        }
        response
    }
}

/// The gateway's client reads it, and must not think that its own token is meant.
pub(super) fn forbidden(denied: &Denied) -> String {
    format!("the rate limiter does not accept the gateway's credentials: {denied}")
}

/// The binding that the gateway names, or else that of the route.
fn binding_ref(call: &Call, head: &RawHead) -> Result<BindingRef, String> {
    let Some(named) = &call.binding else {
        return head.route().map(BindingRef::Route).ok_or_else(|| {
            let route = &head.route_name[..head.route_name.floor_char_boundary(256)];
            format!(
                "the gateway names no binding, and the route {route:?} is not an HTTPRoute of Envoy Gateway; send the \
                 gRPC metadata x-quorate-binding, or the attribute xds.route_name"
            )
        });
    };
    let name = named.to_str().ok().and_then(|text| text.split_once('/')).and_then(|(ns, name)| head::name(ns, name));
    name.map(BindingRef::Name)
        .ok_or_else(|| "the gRPC metadata x-quorate-binding is not a valid name; use NAMESPACE/NAME".to_owned())
}

/// The concurrency limits that apply to a request.
#[derive(Clone, Copy)]
struct Slots {
    /// The shortest `holdTimeout`.
    timeout: Duration,
    /// `false` if all belong to `Shadow` policies.
    are_enforced: bool,
}

impl Slots {
    /// `None` if no such limit applies.
    fn of(rules: &Rules, request: &Request) -> Option<Self> {
        let charges = rules.match_request(request).charges;
        let of_each = charges.iter().filter(|charge| !charge.counters.is_empty()).filter_map(|charge| {
            let limits = rules.limits(charge);
            let timeouts =
                limits.iter().filter(|limit| limit.algorithm == Algorithm::Concurrency).map(|it| it.window_ns);
            let timeout = Duration::from_nanos(timeouts.min()?);
            Some(Self { timeout, are_enforced: rules.policy(charge.policy)?.enforcement == Enforcement::Enforce })
        });
        of_each
            .reduce(|a, b| Self { timeout: a.timeout.min(b.timeout), are_enforced: a.are_enforced || b.are_enforced })
    }
}
