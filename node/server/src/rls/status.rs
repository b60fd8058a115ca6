//! The statuses of calls that are refused before their message is read.

use std::error::Error;
use std::io;

use axum::http::header::AUTHORIZATION;
use axum::http::{Request, Response};
use quorate_node_network::security::Role;
use tonic::Status;

use crate::access::{Access, Denied, Origin, Sender};
use crate::request_body::given_up;

/// Who sends a request, if that client may ask for decisions.
pub(super) fn sender<B>(access: &Access, request: &Request<B>, origin: Option<&Origin>) -> Result<Sender, Status> {
    let token = request.headers().get(AUTHORIZATION);
    access.check(token, origin, Role::Decide).map_err(|denied| of_denied(&denied))
}

pub(super) fn of_denied(denied: &Denied) -> Status {
    match denied {
        Denied::Unknown(_) => Status::unauthenticated(denied.to_string()),
        Denied::Forbidden(_) => Status::permission_denied(denied.to_string()),
    }
}

/// A specific status for a late or broken body. Otherwise it would be UNKNOWN, which Envoy treats as OK.
pub(super) fn of_body(error: &(dyn Error + 'static)) -> Status {
    match given_up(error) {
        Some(io::ErrorKind::ResourceBusy) => Status::unavailable(error.to_string()),
        _ => Status::deadline_exceeded(format!("cannot receive the request: {error}")),
    }
}

/// Clients of Envoy can fill the memory for bodies with long headers. That is answered like a message that is too large.
pub(super) fn of_decision_body(error: &(dyn Error + 'static)) -> Status {
    if given_up(error) == Some(io::ErrorKind::ResourceBusy) {
        Status::out_of_range(error.to_string())
    } else {
        of_body(error)
    }
}

/// Whether a response has the status UNAUTHENTICATED.
pub fn is_unauthenticated<B>(response: &Response<B>) -> bool {
    response.headers().get(Status::GRPC_STATUS).is_some_and(|status| status == "16")
}
