//! Lines that end with a JSON object: those of Caddy, Traefik and Envoy Gateway, or others with `--field`.

use std::borrow::Cow;

use memchr::memchr_iter;

use crate::error::Flaw;
use crate::json_pointers::{PointerId, Pointers};
use crate::keys::{Attribute, Source, is_absent};
use crate::request_line::is_method;
use crate::time;

/// A prefix may have braces too. Each attempt can read the whole line.
const ATTEMPTS_MAX: usize = 8;
const TIMES: [&str; 3] = ["/ts", "/StartUTC", "/start_time"];

/// Those of Caddy, Traefik and Envoy Gateway, in this order. Older releases of Caddy have no `client_ip`.
fn known_pointers(attribute: Attribute) -> &'static [&'static str] {
    match attribute {
        Attribute::Address => &[
            "/request/client_ip",
            "/request/remote_ip",
            "/request/remote_addr",
            "/client_ip",
            "/ClientHost",
            "/downstream_remote_address",
        ],
        Attribute::Method => &["/request/method", "/RequestMethod", "/method"],
        Attribute::Path => &["/request/uri", "/RequestPath", "/x-envoy-origin-path"],
        Attribute::User => &["/user_id", "/ClientUsername"],
        Attribute::UserAgent => &["/request/headers/User-Agent/0", "/request_User-Agent", "/user-agent"],
        Attribute::Host => &["/request/host", "/RequestHost", "/:authority"],
    }
}

/// The places where a value may be. The first that exists counts.
type Choices = Vec<PointerId>;

pub struct JsonFormat {
    pointers: Pointers,
    /// With `--field time`, nothing is known about the other fields.
    is_custom: bool,
    time: Choices,
    logger: Choices,
    address: Choices,
    method: Choices,
    path: Choices,
    keys: Vec<Choices>,
}

pub struct JsonEntry<'a> {
    pub time_micros: u64,
    format: &'a JsonFormat,
    object: &'a [u8],
}

impl JsonFormat {
    pub fn new(time: Option<&str>, sources: &[Source<'_>]) -> Self {
        let mut pointers = Pointers::default();
        let mut add = |choices: &[&str]| choices.iter().map(|pointer| pointers.add(pointer)).collect::<Choices>();
        let keys = sources.iter().map(|source| match source.pointer {
            // Caddy writes each header as a list.
            Some(pointer) => add(&[pointer, &format!("{pointer}/0")]),
            None => add(source.attribute.map_or_default(known_pointers)),
        });
        Self {
            keys: keys.collect(),
            is_custom: time.is_some(),
            time: add(if time.is_some() { time.as_slice() } else { &TIMES }),
            logger: add(&["/logger"]),
            address: add(known_pointers(Attribute::Address)),
            method: add(known_pointers(Attribute::Method)),
            path: add(known_pointers(Attribute::Path)),
            pointers,
        }
    }

    pub fn parse<'a>(&'a mut self, line: &'a [u8]) -> Result<JsonEntry<'a>, Flaw> {
        let mut objects = memchr_iter(b'{', line).take(ATTEMPTS_MAX).map(|start| &line[start..]);
        let object = objects.find(|object| self.pointers.locate(object)).ok_or(Flaw::Format)?;
        let text = self.first(&self.time, object).ok_or(Flaw::Time)?;
        let time_micros = time::unix_seconds(&text).or_else(|| time::rfc_3339(&text)).ok_or(Flaw::Time)?;
        if !self.is_custom && !self.is_request(object) {
            return Err(Flaw::Request);
        }
        Ok(JsonEntry { time_micros, format: self, object })
    }

    /// Gateways write other events to the same stream.
    fn is_request(&self, object: &[u8]) -> bool {
        let has = |choices: &Choices| self.first(choices, object).is_some_and(|value| !is_absent(&value));
        // Caddy's errors and debug messages repeat a request that also has a line of its own.
        let logger = self.first(&self.logger, object).unwrap_or_default();
        if logger.starts_with(b"http.") && !logger.starts_with(b"http.log.access") {
            return false;
        }
        match self.first(&self.method, object) {
            Some(method) if is_absent(&method) => has(&self.path),
            Some(method) => is_method(&method),
            None => has(&self.address) || self.keys.iter().any(has),
        }
    }

    fn first<'a>(&self, choices: &[PointerId], object: &'a [u8]) -> Option<Cow<'a, [u8]>> {
        choices.iter().find_map(|id| self.pointers.value(*id, object))
    }
}

impl<'a> JsonEntry<'a> {
    /// `key` is an index into the sources of the format.
    pub fn value(&self, key: usize) -> Option<Cow<'a, [u8]>> {
        self.format.first(self.format.keys.get(key)?, self.object)
    }
}
