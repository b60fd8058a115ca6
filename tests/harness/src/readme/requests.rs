//! Sends the requests of the README's `curl` and `grpcurl` commands, and compares the responses with those in the
//! README.

use std::net::SocketAddr;
use std::path::Path;

use bytes::Bytes;
use hyper::Method;
use serde_json::Value;

use super::{ReadmeCommand, commands_with_output, split_words};
use crate::client::{Client, HttpResponse};
use crate::grpc::{Descriptor, Entry, GrpcConnection, OK, RateLimitRequest};

/// Sends all requests below a heading, in order, and returns their paths, with `grpc` for a gRPC request. `address_of`
/// maps the README's ports to the addresses of nodes.
pub async fn send_requests(page: &Path, heading: &str, address_of: impl Fn(u16) -> SocketAddr) -> Vec<String> {
    let mut paths = vec![];
    // The value of the shell variable `id`, which one command takes from its response and a later one sends.
    let mut id = String::new();
    for ReadmeCommand { command, output } in commands_with_output(page, heading) {
        let assignment = command.strip_prefix("id=$(").and_then(|rest| rest.split_once(" | "));
        let request = match assignment {
            Some((request, _)) => request.to_owned(),
            None => command.replace(r#""X-Api-Id: $id""#, &format!("'X-Api-Id: {id}'")),
        };
        let words = split_words(&request);
        let shown = output.join("\n");
        if words[0] == "grpcurl" {
            assert_eq!(overall_code(&address_of, &words).await, OK, "{command}");
            assert!(shown.contains(r#""overallCode": "OK""#), "{shown}");
            paths.push("grpc".to_owned());
            continue;
        }
        let request = CurlRequest::parse(&words);
        let response = request.send(address_of(request.port)).await;
        if assignment.is_some() {
            response.json::<Value>()["id"].as_str().expect("an id").clone_into(&mut id);
        } else {
            assert_eq!(normalize_times(&request.curl_output(&response)), normalize_times(&shown), "{command}");
        }
        paths.push(request.path.split('?').next().unwrap_or_default().to_owned());
    }
    paths
}

/// Sends the request of a `curl` command, and returns what `curl` would print.
pub async fn run_curl(words: &[String], address_of: impl Fn(u16) -> SocketAddr) -> String {
    let request = CurlRequest::parse(words);
    request.curl_output(&request.send(address_of(request.port)).await)
}

/// A request that a `curl` command of the README sends.
struct CurlRequest {
    method: Method,
    port: u16,
    path: String,
    header: Option<String>,
    body: String,
    include_headers: bool,
}

impl CurlRequest {
    fn parse(words: &[String]) -> Self {
        assert_eq!(words[0], "curl", "{words:?}");
        let mut request = Self {
            method: Method::GET,
            port: 0,
            path: String::new(),
            header: None,
            body: String::new(),
            include_headers: false,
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
                url => {
                    let (target, path) = url.split_at(url.find('/').expect("a path"));
                    request.port = target.strip_prefix("localhost:").expect(url).parse().unwrap();
                    path.clone_into(&mut request.path);
                }
            }
        }
        request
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

/// Replaces the times that may differ by one second.
fn normalize_times(text: &str) -> String {
    [";t=60", ";t=59", r#""resetSeconds":60"#, r#""resetSeconds":59"#]
        .iter()
        .fold(text.trim_end().to_owned(), |text, time| {
            text.replace(time, &format!("{}60", time.trim_end_matches(|c: char| c.is_ascii_digit())))
        })
}

async fn overall_code(address_of: impl Fn(u16) -> SocketAddr, words: &[String]) -> i32 {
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
