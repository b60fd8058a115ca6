use clap::{Args as _, CommandFactory as _};

use super::*;
use crate::telemetry::LogFormat;

fn machine() -> Host {
    Host { host_name: Some("host-1".to_owned()), has_ipv6: true, ..Host::default() }
}

fn with(change: impl FnOnce(&mut ServeArgs)) -> ServeArgs {
    let mut args = ServeArgs::default();
    change(&mut args);
    args
}

fn read(change: impl FnOnce(&mut ServeArgs)) -> Result<Settings, Vec<String>> {
    Settings::read(&with(change), &machine()).map_err(|errors| errors.iter().map(ToString::to_string).collect())
}

fn refusal(change: impl FnOnce(&mut ServeArgs)) -> String {
    let errors = read(change).unwrap_err();
    assert_eq!(errors.len(), 1, "{errors:?}");
    errors[0].clone()
}

#[allow(clippy::unnecessary_wraps, reason = "what the arguments hold")]
fn text(value: &str) -> Option<String> {
    Some(value.to_owned())
}

#[test]
fn unset_settings_have_their_defaults() {
    let settings = read(|_| {}).unwrap();
    let expected = Settings {
        security: SecurityFiles::default(),
        node_name: "host-1".to_owned(),
        listen: Listen {
            server: "[::]:20001".parse().unwrap(),
            admin: "127.0.0.1:20101".parse().unwrap(),
            raft: "127.0.0.1:50001".parse().unwrap(),
            discovery: "127.0.0.1:50011".parse().unwrap(),
            grpc: "[::]:20201".parse().unwrap(),
            health: "[::]:20301".parse().unwrap(),
            resp: None,
        },
        advertise_host: None,
        contacts: ContactList::default(),
        bootstrap_expect: 1,
        data_dir: "./data/host-1".into(),
        data_dir_source: DataDirSource::HostName,
        policies: None,
        policies_watch: false,
        default_limit: Some(DefaultLimit { limit: 10, window: Duration::from_mins(1) }),
        http_state: HttpSettings::default(),
        connections_max: 20_000,
        client_threads: ThreadCount::Derived(Cpus::Cores(2)),
        counters_max: 4_000_000,
        log: LogSettings { filter: "info".to_owned(), format: LogFormat::Text },
        traces: TraceSettings { endpoint: None, one_in: 100 },
        dns_server: None,
        replacing: ReplacementRules { lost_after: Duration::from_secs(10), interval: Duration::from_hours(1) },
        drain_delay: Duration::from_secs(10),
        processor: ProcessorSettings { drain_timeout: Duration::from_mins(2), logs_calls: false },
        disk_reserve: 64 << 20,
        stop_with_stdin: false,
    };
    assert_eq!(settings, expected);
}

#[test]
fn every_flag_is_an_environment_variable_of_the_same_name() {
    let command = ServeArgs::augment_args(clap::Command::new("ratelimiter"));
    let flags: Vec<_> = command.get_arguments().filter(|arg| arg.get_long().is_some()).collect();
    assert_eq!(flags.len(), 41);
    for arg in flags {
        let flag = arg.get_long().unwrap();
        assert_eq!(arg.get_env().unwrap().to_str().unwrap(), flag.to_ascii_uppercase().replace('-', "_"));
    }
    crate::cli::Cli::command().debug_assert();
}

#[test]
fn empty_value_counts_as_unset() {
    let settings = read(|args| {
        args.node_id = text("");
        args.server_port = text(" ");
        args.clusters = text("");
        args.default_limit = text("");
    });
    assert_eq!(settings, read(|_| {}));
}

#[test]
fn ports_follow_the_server_port() {
    let settings = read(|args| args.server_port = text("20003")).unwrap();
    assert_eq!(settings.listen.admin, "127.0.0.1:20103".parse().unwrap());
    assert_eq!((settings.listen.grpc.port(), settings.listen.health.port()), (20203, 20303));
    let errors = read(|args| args.server_port = text("65500")).unwrap_err();
    assert_eq!(
        errors,
        [
            "ADMIN_PORT (--admin-port): SERVER_PORT + 100 is above 65535; set a port, as in ADMIN_PORT=20101",
            "GRPC_PORT (--grpc-port): SERVER_PORT + 200 is above 65535; set a port, as in GRPC_PORT=20201",
            "HEALTH_PORT (--health-port): SERVER_PORT + 300 is above 65535; set a port, as in HEALTH_PORT=20301",
        ]
    );
}

#[test]
fn invalid_port_is_refused_with_its_setting() {
    for wrong in ["0", "-1", "65536", "http", "20001.0"] {
        assert_eq!(
            refusal(|args| args.raft_port = text(wrong)),
            format!("RAFT_PORT (--raft-port): {wrong:?} is not a valid port; use 1 to 65535, as in RAFT_PORT=50001")
        );
    }
}

#[test]
fn equal_tcp_ports_are_refused_but_udp_may_share_a_number() {
    assert_eq!(
        refusal(|args| args.raft_port = text("20101")),
        "ADMIN_PORT (--admin-port): 20101 is already the port of RAFT_PORT; use another port"
    );
    assert_eq!(
        refusal(|args| args.health_port = text("20201")),
        "HEALTH_PORT (--health-port): 20201 is already the port of GRPC_PORT; use another port"
    );
    assert!(read(|args| args.discovery_port = text("50001")).is_ok());
}

#[test]
fn redis_protocol_listens_on_its_own_port_of_the_bind_host() {
    assert_eq!(read(|args| args.resp_port = text("6379")).unwrap().listen.resp, "[::]:6379".parse().ok());
    assert_eq!(read(|args| args.resp_port = text("")).unwrap().listen.resp, None);
    assert_eq!(
        refusal(|args| args.resp_port = text("20001")),
        "RESP_PORT (--resp-port): 20001 is already the port of SERVER_PORT; use another port"
    );
    assert!(refusal(|args| args.resp_port = text("true")).ends_with("use 1 to 65535, as in RESP_PORT=6379"));
}

#[test]
fn invalid_node_name_is_refused() {
    for good in ["a", "node-1", "A.b_c-9", &"x".repeat(63)] {
        assert_eq!(read(|args| args.node_id = text(good)).unwrap().node_name, good);
    }
    for bad in ["..", ".", "a/b", "a b", "é", &"x".repeat(64)] {
        let error = refusal(|args| args.node_id = text(bad));
        assert!(error.starts_with(&format!("NODE_ID (--node-id): {bad:?} is not a valid node name;")), "{error}");
    }
}

#[test]
fn missing_host_name_requires_node_id() {
    let errors = Settings::read(&ServeArgs::default(), &Host::default()).unwrap_err();
    assert_eq!(
        errors[0].to_string(),
        "NODE_ID (--node-id): not set, and this machine has no host name; set a name, as in NODE_ID=node-1"
    );
}

#[test]
fn contacts_are_addresses_and_names() {
    let settings = read(|args| args.clusters = text("10.0.0.7:50011, [::1]:50012,node-3.local:50013")).unwrap();
    assert_eq!(settings.contacts.to_string(), "10.0.0.7:50011,[::1]:50012,node-3.local:50013");
    assert_eq!(settings.bootstrap_expect, 3);
}

#[test]
fn invalid_contact_is_refused_with_its_position() {
    let error = refusal(|args| args.clusters = text("10.0.0.7:50011,10.0.0.8"));
    assert!(
        error.starts_with("CLUSTERS (--clusters): entry 2, \"10.0.0.8\", has no port; use HOST:DISCOVERY_PORT"),
        "{error}"
    );
}

#[test]
fn one_dns_name_needs_bootstrap_expect() {
    let error = refusal(|args| args.clusters = text("limiter.shop.svc:50011"));
    assert!(
        error.starts_with("BOOTSTRAP_EXPECT (--bootstrap-expect): not set, but CLUSTERS is the single DNS name"),
        "{error}"
    );
    for (clusters, expect) in [("127.0.0.1:1", 1), ("localhost:1", 1), ("[::1]:1", 1), ("a:1,b:1", 2)] {
        assert_eq!(read(|args| args.clusters = text(clusters)).unwrap().bootstrap_expect, expect, "{clusters}");
    }
    let settings = read(|args| {
        args.clusters = text("limiter.shop.svc:50011");
        args.bootstrap_expect = text("5");
    });
    assert_eq!(settings.unwrap().bootstrap_expect, 5);
}

#[test]
fn bootstrap_expect_is_a_number_of_nodes() {
    assert_eq!(read(|args| args.bootstrap_expect = text("0")).unwrap().bootstrap_expect, 0);
    for wrong in ["-1", "three", "65"] {
        let error = refusal(|args| {
            args.clusters = text("a:1,b:1");
            args.bootstrap_expect = text(wrong);
        });
        assert!(error.contains(&format!("{wrong:?} is not a valid number of nodes")), "{error}");
    }
    let error = refusal(|args| args.bootstrap_expect = text("3"));
    assert!(error.contains("3 nodes cannot find each other without contacts"), "{error}");
}

#[test]
fn data_dir_has_two_names_that_must_agree() {
    let read = |dir: Option<&str>, other: Option<&str>| {
        let machine = Host { raft_vol_dir: other.map(str::to_owned), ..machine() };
        Settings::read(&with(|args| args.data_dir = dir.map(str::to_owned)), &machine).map(|s| s.data_dir)
    };
    assert_eq!(read(Some("/a"), None).unwrap(), PathBuf::from("/a"));
    assert_eq!(read(None, Some("/b")).unwrap(), PathBuf::from("/b"));
    assert_eq!(read(Some("/a"), Some("/a")).unwrap(), PathBuf::from("/a"));
    assert_eq!(
        read(Some("/a"), Some("/b")).unwrap_err()[0].to_string(),
        "DATA_DIR (--data-dir): \"/a\" differs from its alias RAFT_VOL_DIR, \"/b\"; unset one of them"
    );
}

#[test]
fn default_limit_is_hits_per_window_or_none() {
    let limit = |value: &str| read(|args| args.default_limit = text(value)).unwrap().default_limit;
    assert_eq!(limit("none"), None);
    assert_eq!(limit("0/1h30m"), Some(DefaultLimit { limit: 0, window: Duration::from_mins(90) }));
    for wrong in ["10", "10/60", "/60s", "-1/60s", "10/0s", "10/9000h", "1000000000000001/1s", "never", "10/60s/2"] {
        let error = refusal(|args| args.default_limit = text(wrong));
        assert!(
            error.starts_with(&format!("DEFAULT_LIMIT (--default-limit): {wrong:?} is not a valid limit; use")),
            "{error}"
        );
    }
}

#[test]
fn default_limit_becomes_the_fallback_policy() {
    let policy = DefaultLimit { limit: 10, window: Duration::from_mins(1) }.policy();
    assert_eq!((policy.name.namespace.as_str(), policy.name.name.as_str()), ("quorate", "default"));
    assert!(policy.options.fallback);
    assert_eq!(policy.limits[0].window_ns, 60_000_000_000);
}

#[test]
fn hosts_are_addresses() {
    assert_eq!(
        read(|args| args.bind_host = text("localhost")).unwrap().listen.raft,
        "127.0.0.1:50001".parse().unwrap()
    );
    assert_eq!(read(|args| args.admin_host = text("[::1]")).unwrap().listen.admin, "[::1]:20101".parse().unwrap());
    let error = refusal(|args| args.bind_host = text("node-1"));
    assert!(error.starts_with("BIND_HOST (--bind-host): \"node-1\" is not a valid IP address;"), "{error}");
    assert_eq!(read(|args| args.advertise_host = text("node-1.x")).unwrap().advertise_host, text("node-1.x"));
    for wrong in ["0.0.0.0", "::", "a:1", "a/b"] {
        let error = refusal(|args| args.advertise_host = text(wrong));
        assert!(error.contains(&format!("{wrong:?} is not a host that other nodes can reach")), "{error}");
    }
}

#[test]
fn default_bind_host_is_every_address_with_or_without_ipv6() {
    let bound = |has_ipv6, given: Option<&str>| {
        let machine = Host { has_ipv6, ..machine() };
        let args = with(|args| {
            args.bind_host = given.map(str::to_owned);
            args.clusters = text("10.0.0.7:50011,10.0.0.8:50011");
        });
        Settings::read(&args, &machine).unwrap().listen.discovery.to_string()
    };
    for (has_ipv6, given, expected) in [
        (true, None, "[::]:50011"),
        (false, None, "0.0.0.0:50011"),
        (true, Some("0.0.0.0"), "0.0.0.0:50011"),
        (true, Some("::1"), "[::1]:50011"),
        (true, Some("::ffff:10.0.0.7"), "10.0.0.7:50011"),
    ] {
        assert_eq!(bound(has_ipv6, given), expected, "{has_ipv6} {given:?}");
    }
}

#[test]
fn ports_for_other_nodes_are_closed_to_them_only_if_none_are_expected() {
    let listen = |change: fn(&mut ServeArgs)| read(change).unwrap().listen;
    assert!(listen(|_| {}).raft.ip().is_loopback() && listen(|_| {}).discovery.ip().is_loopback());
    assert!(!listen(|_| {}).server.ip().is_loopback());
    assert!(!listen(|args| args.clusters = text("10.0.0.7:50011")).raft.ip().is_loopback());
    assert_eq!(listen(|args| args.bind_host = text("10.0.0.7")).raft, "10.0.0.7:50001".parse().unwrap());
}

#[test]
fn admin_port_that_others_reach_needs_credentials_or_permission() {
    let open = |args: &mut ServeArgs| args.admin_host = text("10.0.0.7");
    let error = refusal(open);
    assert!(error.starts_with("ADMIN_HOST (--admin-host): everybody who reaches 10.0.0.7 could change"), "{error}");
    let allowed: [fn(&mut ServeArgs); 3] = [
        |args| args.admin_open = text("true"),
        |args| args.admin_tls_dir = text("certs"),
        |args| args.tokens_file = text("tokens"),
    ];
    for allow in allowed {
        let settings = read(|args| {
            open(args);
            allow(args);
        });
        assert!(settings.is_ok(), "{settings:?}");
    }
    let pod = Host { is_pod: true, ..machine() };
    assert!(Settings::read(&with(open), &pod).is_ok(), "a pod of an older template");
}

#[test]
fn admin_port_of_a_host_without_ipv4_listens_on_its_ipv6_loopback() {
    let ipv4 = IpAddr::from(Ipv4Addr::LOCALHOST);
    let ipv6 = IpAddr::from(Ipv6Addr::LOCALHOST);
    for (existing, expected) in [(&[ipv4, ipv6][..], ipv4), (&[ipv4], ipv4), (&[ipv6], ipv6), (&[], ipv4)] {
        assert_eq!(loopback_of(|address| existing.contains(&address)), expected, "{existing:?}");
    }
    let machine = Host { loopback: ipv6, ..machine() };
    for args in [ServeArgs::default(), with(|args| args.admin_host = text("localhost"))] {
        assert_eq!(Settings::read(&args, &machine).unwrap().listen.admin, "[::1]:20101".parse().unwrap());
    }
}

#[test]
fn remaining_settings_are_parsed() {
    let settings = read(|args| {
        args.rate_reset = text("false");
        args.ui = text("false");
        args.authorize_descriptors = text("path=uri");
        args.log = text("warn, quorate_node=debug");
        args.log_format = text("json");
        args.dns_server = text("127.0.0.1:5353");
        args.drain_delay = text("0s");
        args.replace_lost_disk_after = text("5s");
        args.replace_lost_disk_interval = text("10m");
        args.stop_with_stdin = text("true");
        args.policies = text("policies");
    })
    .unwrap();
    assert!(!settings.http_state.rate_reset && !settings.http_state.ui && settings.stop_with_stdin);
    assert_eq!(settings.http_state.authorize.to_string(), "path=uri");
    let log = LogSettings { filter: "warn,quorate_node=debug".to_owned(), format: LogFormat::Json };
    assert_eq!(settings.log, log);
    assert_eq!(settings.dns_server, "127.0.0.1:5353".parse().ok());
    assert_eq!(settings.drain_delay, Duration::ZERO);
    let replacing = ReplacementRules { lost_after: Duration::from_secs(5), interval: Duration::from_mins(10) };
    assert_eq!(settings.replacing, replacing);
    assert_eq!(settings.policies, Some("policies".into()));
    assert_eq!(read(|args| args.dns_server = text("10.0.0.10")).unwrap().dns_server, "10.0.0.10:53".parse().ok());
}

#[test]
fn variable_of_tokio_has_the_bound_of_client_threads() {
    let host = Host { tokio_worker_threads: NonZeroUsize::new(5000), ..machine() };
    assert_eq!(Settings::read(&ServeArgs::default(), &host).unwrap().client_threads.get(), 1024);
}

#[test]
fn sizes_without_a_valid_unit_are_refused() {
    for (given, bytes) in [("0", 0), ("0MiB", 0), ("3KiB", 3 << 10), ("64 MiB", 64 << 20), ("2GiB", 2 << 30)] {
        assert_eq!(read(|args| args.disk_reserve = text(given)).unwrap().disk_reserve, bytes, "{given}");
    }
    for given in ["64", "64MB", "-1MiB", "MiB", "1.5GiB", "99999999999999999999GiB", "18446744073709551615KiB"] {
        let errors = read(|args| args.disk_reserve = text(given)).unwrap_err();
        assert!(
            errors[0].contains("is not a valid size") && errors[0].contains("DISK_RESERVE=64MiB"),
            "{given}: {errors:?}"
        );
    }
}

#[test]
fn usual_spellings_mean_the_same() {
    let settings = |[ui, reset, format, reserve, contacts, limit]: [&str; 6]| {
        read(|args| {
            (args.ui, args.rate_reset, args.log_format) = (text(ui), text(reset), text(format));
            (args.disk_reserve, args.clusters, args.default_limit) = (text(reserve), text(contacts), text(limit));
        })
    };
    let plain = settings(["true", "false", "json", "2MiB", "a:1,b:2", "5/24h"]).unwrap();
    for usual in
        [["TRUE", "False", "JSON", "2Mi", "a:1,b:2,", "5/1d"], ["1", "off\r", "Json", "2mib", "a:1, b:2, ", "5 / 24h"]]
    {
        assert_eq!(settings(usual).as_ref(), Ok(&plain), "{usual:?}");
    }
}

#[test]
fn pod_waits_long_for_its_streams_only_if_it_has_the_setting() {
    let pod = Host { is_pod: true, host_name: text("edge-0"), ..Host::default() };
    let processor = |args: ServeArgs| Settings::read(&args, &pod).unwrap().processor;
    assert_eq!(processor(ServeArgs::default()).drain_timeout, Duration::from_secs(12));
    let given = ServeArgs { stream_drain_timeout: text("5m"), log_calls: text("true"), ..ServeArgs::default() };
    assert_eq!(processor(given), ProcessorSettings { drain_timeout: Duration::from_mins(5), logs_calls: true });
}

#[test]
fn all_invalid_settings_are_reported_together() {
    let errors = read(|args| {
        args.rate_reset = text("maybe");
        args.authorize_descriptors = text("client_id=cookie:id");
        args.log = text("inof");
        args.log_format = text("xml");
        args.dns_server = text("dns.local");
        args.drain_delay = text("10");
    })
    .unwrap_err();
    let settings: Vec<_> = errors.iter().map(|error| error.split(' ').next().unwrap()).collect();
    assert_eq!(
        settings,
        ["RATE_RESET", "AUTHORIZE_DESCRIPTORS", "LOG", "LOG_FORMAT", "DNS_SERVER", "DRAIN_DELAY"],
        "{errors:#?}"
    );
}

#[test]
fn number_out_of_bounds_is_refused_with_the_bounds() {
    assert_eq!(read(|args| args.connections_max = text("1000000")).unwrap().connections_max, 1_000_000);
    for wrong in ["0", "1000001", "-1", "many", "1e3"] {
        assert_eq!(
            refusal(|args| args.connections_max = text(wrong)),
            format!(
                "CONNECTIONS_MAX (--connections-max): {wrong:?} is not a valid number; use 1 to 1000000, as in \
                 CONNECTIONS_MAX=20000"
            )
        );
    }
    assert_eq!(
        refusal(|args| args.client_threads = text("0")),
        "CLIENT_THREADS (--client-threads): \"0\" is not a valid number; use 1 to 1024, as in CLIENT_THREADS=4"
    );
    assert_eq!(read(|args| args.counters_max = text("4")).unwrap().counters_max, 4);
    assert_eq!(
        refusal(|args| args.counters_max = text("3")),
        "COUNTERS_MAX (--counters-max): \"3\" is not a valid number; use 4 to 1000000000, as in COUNTERS_MAX=4000000"
    );
}

#[test]
fn no_address_of_a_collector_stops_the_node() {
    let traces = |endpoint| read(|args| args.otel_exporter_otlp_endpoint = text(endpoint)).map(|it| it.traces.endpoint);
    assert_eq!(traces(""), Ok(None));
    for endpoint in ["http://collector:4318", "https://collector:4318", "collector:4317"] {
        assert_eq!(traces(endpoint), Ok(text(endpoint)));
    }
}
