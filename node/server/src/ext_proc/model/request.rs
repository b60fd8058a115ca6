//! What the head of a request says about a call to a model.

use percent_encoding::percent_decode_str;
use quorate_limits::Level;
use quorate_limits::binding::ModelUsage;

use super::providers::{BATCH_PATHS, EMBEDDING_PATHS, FREE_PATHS, level_6};
use crate::ext_proc::head::Headers;
use crate::ext_proc::replies::RequestBody;

/// With one of these, a backend may refuse a changed request.
const SIGNATURES: [&str; 6] =
    ["content-digest", "content-md5", "digest", "repr-digest", "signature", "x-amz-content-sha256"];
/// The last part of Bedrock's paths, after `/model/NAME`.
const BEDROCK_CALLS: [&str; 4] = ["converse", "converse-stream", "invoke", "invoke-with-response-stream"];
/// Of a longer name in a path only the start is kept.
const MODEL_BYTES_MAX: usize = 256;

/// A request that can cost tokens.
#[derive(Clone, Debug, Default)]
pub struct ModelRequest {
    pub(super) endpoint: Endpoint,
    pub(super) is_compressed: bool,
    is_signed: bool,
    /// From the path. The responses of Bedrock, and the embeddings of Gemini, have none, or another name.
    pub(super) model: String,
    /// From any path of Gemini or Vertex. It applies if the response names none.
    pub(super) default_model: String,
}

#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub(super) enum Endpoint {
    Completions,
    /// It can run in the background.
    Responses,
    /// Only its input costs tokens.
    Embeddings,
    /// It generates nothing.
    Free,
    /// Some providers only store it, and others run a model.
    Conversation,
    Upgrade,
    Batch,
    /// It starts a WebRTC session, or returns the key for one. Its tokens never pass the gateway.
    Realtime,
    /// A run of the Assistants API. Unless it streams, its usage comes only with a later GET.
    Run,
    /// A prediction of Replicate, which is polled too.
    Prediction,
    #[default]
    Other,
}

impl ModelRequest {
    /// `None` if it costs nothing, like reading a stored response.
    pub fn of(headers: &Headers, level: Level) -> Option<Self> {
        let method = headers.single(":method").unwrap_or_default();
        let is_upgrade = method == b"CONNECT" || headers.all("upgrade").next().is_some();
        if !is_upgrade && !method.eq_ignore_ascii_case(b"POST") {
            return None;
        }
        let uri = String::from_utf8_lossy(headers.single(":path").unwrap_or_default());
        let (path, query) = uri.split_once('?').unwrap_or((&uri, ""));
        let path = percent_decode_str(path).decode_utf8_lossy();
        // Some servers ignore what follows a semicolon.
        let path = path.split(';').next().unwrap_or_default().trim_end_matches('/');
        let ends_with = |ends: &[&str]| ends.iter().any(|end| path.ends_with(end));
        let endpoint = match () {
            () if is_upgrade => Endpoint::Upgrade,
            () if ends_with(&["/completions"]) => Endpoint::Completions,
            () if ends_with(&["/responses", "/interactions"]) => Endpoint::Responses,
            () if ends_with(&EMBEDDING_PATHS) => Endpoint::Embeddings,
            () if ends_with(&FREE_PATHS) => Endpoint::Free,
            () if ends_with(&["/conversations"]) => Endpoint::Conversation,
            () if ends_with(&BATCH_PATHS) => Endpoint::Batch,
            () if level.corrects_model_usage() && ends_with(level_6::FREE_PATHS) => Endpoint::Free,
            () if level.corrects_model_usage() && ends_with(level_6::REALTIME_PATHS) => Endpoint::Realtime,
            () if level.corrects_model_usage() && path.contains("/threads/") && ends_with(level_6::RUN_PATHS) => {
                Endpoint::Run
            }
            () if level.corrects_model_usage() && ends_with(&["/predictions"]) => Endpoint::Prediction,
            () => Endpoint::Other,
        };
        let is_signed = headers.all("authorization").any(|value| value.starts_with(b"AWS4-"))
            || query.contains("X-Amz-Signature=")
            || SIGNATURES.iter().any(|name| headers.all(name).next().is_some());
        let bounded = |name: &str| name[..name.floor_char_boundary(MODEL_BYTES_MAX)].to_owned();
        let of_gemini = gemini_model(path);
        let model = bedrock_model(path).or(of_gemini.filter(|_| endpoint == Endpoint::Embeddings));
        let model = model.map_or_default(bounded);
        let default_model = of_gemini.map_or_default(bounded);
        Some(Self { endpoint, is_compressed: !headers.is_plain(), is_signed, model, default_model })
    }

    /// Why the binding does not admit it.
    pub fn refusal(&self, options: &ModelUsage) -> Option<String> {
        match self.endpoint {
            _ if options.allows_unmetered => None,
            Endpoint::Upgrade => Some(unmetered("an upgraded connection, such as a WebSocket,")),
            Endpoint::Batch => Some(unmetered("a batch")),
            Endpoint::Prediction => Some(unmetered("a prediction")),
            Endpoint::Realtime => Some(unmetered("a realtime session")),
            _ => None,
        }
    }

    /// What the node does with the body.
    pub fn body(&self, options: &ModelUsage) -> RequestBody {
        match self.endpoint {
            Endpoint::Upgrade => RequestBody::Skipped,
            Endpoint::Completions if !options.asks_for_usage => RequestBody::Read,
            Endpoint::Completions if self.is_compressed || self.is_signed => RequestBody::Sealed,
            Endpoint::Completions => RequestBody::Edited,
            _ => RequestBody::Read,
        }
    }
}

fn bedrock_model(path: &str) -> Option<&str> {
    let (before, last) = path.rsplit_once('/')?;
    before.split_once("/model/").filter(|_| BEDROCK_CALLS.contains(&last)).map(|(_, model)| model)
}

fn gemini_model(path: &str) -> Option<&str> {
    let (before, last) = path.rsplit_once('/')?;
    last.rsplit_once(':').filter(|_| before.ends_with("/models")).map(|(model, _)| model)
}

pub(super) fn unmetered(what: &str) -> String {
    format!(
        "the tokens of {what} cannot be counted; send a plain or streamed request instead, or set allowUnmetered in the binding"
    )
}
