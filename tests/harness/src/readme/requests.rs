//! Sends the requests of the README's `curl` and `grpcurl` commands, so that tests need neither program.

use std::net::SocketAddr;
use std::ops::RangeInclusive;

use bytes::Bytes;
use hyper::Method;
use serde_json::Value;

use crate::client::{Client, HttpResponse};
use crate::grpc::{Descriptor, Entry, GrpcConnection, RateLimitRequest};

/// Sends the request of a `curl` command, and returns what `curl` would print.
pub async fn run_curl(words: &[String], address_of: impl Fn(u16) -> SocketAddr) -> String {
    CurlRequest::parse(words).run(address_of).await
}

/// A request that a `curl` command of the README sends.
pub(super) struct CurlRequest {
    method: Method,
    /// The request is sent to each of these in turn.
    ports: RangeInclusive<u16>,
    path: String,
    header: Option<String>,
    body: String,
    include_headers: bool,
    discard_body: bool,
    /// The format of `-w`, which is printed after each response.
    write_out: String,
}

impl CurlRequest {
    pub(super) fn parse(words: &[String]) -> Self {
        assert_eq!(words[0], "curl", "{words:?}");
        let mut request = Self {
            method: Method::GET,
            ports: 0..=0,
            path: String::new(),
            header: None,
            body: String::new(),
            include_headers: false,
            discard_body: false,
            write_out: String::new(),
        };
        let mut words = words[1..].iter();
        while let Some(word) = words.next() {
            let mut value = || words.next().unwrap_or_else(|| panic!("a value of {word}")).clone();
            match word.as_str() {
                "-i" => request.include_headers = true,
                "-s" => {}
                "-X" => request.method = value().parse().unwrap(),
                "-H" => request.header = Some(value()),
                "-d" => request.body = value(),
                "-w" => request.write_out = value(),
                "-o" => {
                    assert_eq!(value(), "/dev/null");
                    request.discard_body = true;
                }
                url => {
                    let (target, path) = url.split_at(url.find('/').expect("a path"));
                    request.ports = ports(target.strip_prefix("localhost:").expect(url));
                    path.clone_into(&mut request.path);
                }
            }
        }
        request
    }

    /// The path without its query.
    pub(super) fn route(&self) -> &str {
        self.path.split('?').next().unwrap_or_default()
    }

    /// Returns what `curl` would print.
    pub(super) async fn run(&self, address_of: impl Fn(u16) -> SocketAddr) -> String {
        let mut printed = String::new();
        for port in self.ports.clone() {
            let response = self.send(address_of(port)).await;
            if !self.discard_body {
                printed += &self.curl_output(&response);
            }
            printed += &self.write_out.replace("%{http_code}", &response.status.to_string()).replace(r"\n", "\n");
        }
        printed
    }

    async fn send(&self, address: SocketAddr) -> HttpResponse {
        let mut client = Client::new(address);
        if let Some((name, value)) = self.header.as_ref().and_then(|header| header.split_once(": ")) {
            let name = match name {
                "X-Api-Id" => "x-api-id",
                "X-Client-Id" => "x-client-id",
                _ => panic!("unexpected header {name}"),
            };
            client = client.header(name, value.as_bytes());
        }
        client.send(self.method.clone(), &self.path, Bytes::from(self.body.clone())).await.unwrap()
    }

    /// The output of `curl`. Of the headers it contains only the limiter's own.
    fn curl_output(&self, response: &HttpResponse) -> String {
        let head = ["x-ratelimit-decision", "ratelimit-policy", "ratelimit"];
        let head = head.map(|name| format!("{name}: {}\n", response.header(name))).concat();
        if self.include_headers { format!("HTTP/1.1 {} OK\n{head}", response.status) } else { response.text() }
    }
}

/// A port, or one of curl's ranges, such as `[20001-20003]`.
fn ports(text: &str) -> RangeInclusive<u16> {
    let range = text.strip_prefix('[').and_then(|rest| rest.strip_suffix(']')?.split_once('-'));
    let (first, last) = range.unwrap_or((text, text));
    first.parse().unwrap()..=last.parse().unwrap()
}

/// Sends the request of a `grpcurl` command.
pub(super) async fn overall_code(address_of: impl Fn(u16) -> SocketAddr, words: &[String]) -> i32 {
    let [program, plain, data, json, target, method] = words else { panic!("{words:?}") };
    assert_eq!([program, plain, data].map(String::as_str), ["grpcurl", "-plaintext", "-d"]);
    assert_eq!(method, "envoy.service.ratelimit.v3.RateLimitService/ShouldRateLimit");
    let port = target.strip_prefix("localhost:").expect(target).parse().unwrap();
    let json: Value = serde_json::from_str(json).unwrap();
    let text = |value: &Value| value.as_str().unwrap().to_owned();
    let entry = |entry: &Value| Entry { key: text(&entry["key"]), value: text(&entry["value"]) };
    let list = |value: &Value| value.as_array().unwrap().clone();
    let descriptor = |descriptor: &Value| Descriptor {
        entries: list(&descriptor["entries"]).iter().map(entry).collect(),
        ..Descriptor::default()
    };
    let request = RateLimitRequest {
        domain: text(&json["domain"]),
        descriptors: list(&json["descriptors"]).iter().map(descriptor).collect(),
        ..RateLimitRequest::default()
    };
    let mut connection = GrpcConnection::open(address_of(port)).await.unwrap();
    connection.should_rate_limit(&request).await.overall_code
}
