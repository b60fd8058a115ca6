use axum::http::HeaderName;
use quorate_limits::feature_level::ISOLATION;
use quorate_node_replica::testing::{admits, exceeded, policy, verdict};
use serde_json::json;

use super::*;
use crate::http::testing::whole;

fn parsed(path: &str) -> Result<GatewayParameters<'static>, String> {
    GatewayParameters::read(Box::leak(Box::new(path.parse().unwrap())))
}

fn headers(pairs: &[(&'static str, &'static [u8])]) -> HeaderMap {
    let pair = |(name, value): &(&'static str, &'static [u8])| {
        (HeaderName::from_static(name), HeaderValue::from_bytes(value).unwrap())
    };
    let mut headers = HeaderMap::new();
    for (name, value) in pairs.iter().map(pair) {
        headers.append(name, value);
    }
    headers
}

fn filled(template: &str, head: &[(&'static str, &'static [u8])], original: Option<&str>) -> Result<String, String> {
    let head = ForwardedHead { headers: &headers(head), original };
    let descriptor = template.parse::<DescriptorTemplate>().unwrap().fill(&head, Level(ISOLATION))?;
    Ok(descriptor.entries.iter().map(|(key, value)| format!("{key}={value}")).collect::<Vec<_>>().join(" "))
}

#[test]
fn url_contains_domain_status_timeout_and_original_request() {
    let with = |domain: &str, status: u16, millis, original| GatewayParameters {
        domain: domain.to_owned(),
        deny_status: StatusCode::from_u16(status).unwrap(),
        deadline: Duration::from_millis(millis),
        original,
    };
    for (path, expected) in [
        ("/v1/authorize", with("default", 429, 2000, None)),
        ("/v1/authorize?domain=edge&deny_status=403&timeout=15ms", with("edge", 403, 15, None)),
        ("/v1/authorize?other=1", with("default", 429, 2000, None)),
        ("/v1/authorize/", with("default", 429, 2000, Some("/"))),
        ("/v1/authorize/a/b?domain=evil&deny_status=x&timeout=1ms", with("default", 429, 2000, Some("/a/b"))),
        (
            "/v1/authorize?uri=/a?domain=evil&timeout=1ms",
            with("default", 429, 2000, Some("/a?domain=evil&timeout=1ms")),
        ),
        ("/v1/authorize?domain=e&uri=/a&uri=/b&domain=x", with("e", 429, 2000, Some("/a&uri=/b&domain=x"))),
    ] {
        assert_eq!(parsed(path), Ok(expected), "{path}");
    }
}

#[test]
fn invalid_parameter_is_refused_with_its_name() {
    for (query, name) in [
        ("deny_status=200", "deny_status"),
        ("deny_status=", "deny_status"),
        ("timeout=4s", "timeout"),
        ("timeout=fast", "timeout"),
        ("timeout=%", "timeout"),
        ("domain=%ff", "domain"),
    ] {
        let error = parsed(&format!("/v1/authorize?{query}")).unwrap_err();
        assert!(error.starts_with(name), "{query}: {error}");
    }
}

#[test]
fn descriptor_is_filled_from_headers_and_path() {
    let template = "client_id=header:X-Client-Id, path=uri";
    for (head, original, expected) in [
        (&[("x-client-id", &b"a b"[..])][..], Some("/x/y?z=1"), "client_id=a b path=/x/y"),
        (&[("x-client-id", b"a"), ("x-forwarded-uri", b"/z?q")], None, "client_id=a path=/z"),
        (&[("x-forwarded-uri", b"/evil")], Some("/real"), "client_id= path=/real"),
        (&[("x-client-id", "é".as_bytes())], Some("/#f"), "client_id=é path=/"),
        (&[], None, "client_id= path="),
    ] {
        assert_eq!(filled(template, head, original), Ok(expected.to_owned()));
    }
}

#[test]
fn long_path_is_truncated_only_while_older_members_do_so() {
    let long = format!("/{}é", "x".repeat(254));
    let template: DescriptorTemplate = "path=uri".parse().unwrap();
    let head = ForwardedHead { headers: &HeaderMap::new(), original: Some(&long) };
    let path = |level| template.fill(&head, Level(level)).unwrap().entries.remove(0).1;
    assert_eq!(path(ISOLATION - 1), long[..255], "cut at a character");
    assert!(path(ISOLATION).starts_with(&long[..255]) && path(ISOLATION).ends_with(&long[1..]));
}

#[test]
fn header_that_cannot_be_counted_is_an_error() {
    let twice = [("x-client-id", &b"a"[..]), ("x-client-id", b"b")];
    assert!(filled("c=header:X-Client-Id", &twice, None).unwrap_err().contains("more than once"));
    assert!(filled("c=header:X-Client-Id", &[("x-client-id", b"\xff")], None).unwrap_err().contains("not UTF-8"));
    let long = filled("c=header:X-Client-Id", &[("x-client-id", &[b'x'; 257])], None);
    assert_eq!(long.unwrap_err(), "the header x-client-id has 257 bytes; give at most 256");
    assert_eq!(filled("c=header:X-Other", &twice, None), Ok("c=".to_owned()), "only what is counted matters");
}

#[test]
fn template_is_parsed_or_refused_with_the_invalid_entry() {
    let text = "client_id=header:x-client-id,path=uri,ip=header:x-forwarded-for:-2";
    assert_eq!(text.parse::<DescriptorTemplate>().unwrap().to_string(), text);
    assert_eq!("client_id=header:X-Client-Id".parse(), Ok(DescriptorTemplate::default()));
    let many = (0..17).map(|i| format!("k{i}=uri")).collect::<Vec<_>>().join(",");
    for (text, entry, why) in [
        ("client_id", "client_id", "is not of the form key=source"),
        ("a=uri,", "", "is not of the form key=source"),
        ("=uri", "=uri", "has a key of 0 bytes"),
        ("a=uri,a=header:b", "a=header:b", "has the same key as another entry"),
        ("a=cookie:b", "a=cookie:b", "has a source"),
        ("a=uri:b", "a=uri:b", "has a source"),
        ("a=header:b c", "a=header:b c", "has an invalid header name"),
        ("a=header:b:1", "a=header:b:1", "has an invalid position"),
        ("a=header:b:-0", "a=header:b:-0", "has an invalid position"),
        ("a=header:b:-17", "a=header:b:-17", "has an invalid position"),
        ("a=header:", "a=header:", "has an invalid header name"),
        (many.as_str(), "k16=uri", "exceeds the maximum of 16 entries"),
    ] {
        let error = text.parse::<DescriptorTemplate>().unwrap_err();
        assert_eq!(error.entry, entry);
        assert!(error.why.starts_with(why), "{error:?}");
    }
}

#[tokio::test]
async fn denial_has_the_configured_status_and_lists_the_limits_that_deny() {
    let limits = [("minute", 1, 60_000), ("day", 9, 86_400_000)];
    let denied = verdict(vec![policy("p", &limits)], vec![exceeded(0, Some(7_000)), admits(3, 1)]);
    for status in [StatusCode::FORBIDDEN, StatusCode::TOO_MANY_REQUESTS] {
        let answer = whole(decided(&denied, status)).await;
        assert_eq!(answer.status, status);
        assert_eq!(answer.json()["violated-policies"], json!(["test/p/minute"]));
        assert_eq!(answer.json()["type"], QUOTA_EXCEEDED);
        assert_eq!((answer.header("retry-after"), answer.header("x-ratelimit-decision")), ("7", "deny"));
        assert_eq!(answer.header("content-type"), "application/problem+json");
    }
    let admitted =
        whole(decided(&verdict(vec![policy("p", &limits)], vec![admits(0, 1), admits(3, 1)]), StatusCode::FORBIDDEN))
            .await;
    assert_eq!((admitted.status, admitted.header("x-ratelimit-decision")), (StatusCode::OK, "admit"));
    assert_ne!(admitted.header("ratelimit"), "");
}

#[tokio::test]
async fn missing_decision_is_a_denial_unless_policies_allow_or_state_is_missing() {
    let deny = OnUnavailable::Deny;
    let allow = OnUnavailable::Allow;
    for (reason, on_unavailable, status, decision) in [
        (UnavailableReason::Deadline, deny, StatusCode::FORBIDDEN, "unavailable"),
        (UnavailableReason::CountersFull, deny, StatusCode::FORBIDDEN, "unavailable"),
        (UnavailableReason::Removed, deny, StatusCode::FORBIDDEN, "unavailable"),
        (UnavailableReason::Deadline, allow, StatusCode::OK, "allow-unavailable"),
        (UnavailableReason::NotJoined, deny, StatusCode::SERVICE_UNAVAILABLE, "unavailable"),
    ] {
        let answer = whole(undecided(&Unavailable { reason, on_unavailable }, StatusCode::FORBIDDEN)).await;
        assert_eq!((answer.status, answer.header("x-ratelimit-decision")), (status, decision), "{reason:?}");
    }
}
