use quorate_limits::feature_level::KEYSPACES;
use quorate_node_network::security::Tokens;
use tokio::sync::watch;

use super::*;
use crate::access::Access;
use crate::resp::fuzz::OfflineClient;

const NOT_AN_INTEGER: &str = "-ERR value is not an integer or out of range";
const ABORTED: &str = "-EXECABORT Transaction discarded because of previous errors.";

fn open() -> OfflineClient {
    OfflineClient::new(Access::default())
}

/// The replies to a pipeline of inline commands, which `;` separates, with spaces in place of line breaks.
fn replies(client: &mut OfflineClient, commands: &str) -> String {
    let mut output = Vec::new();
    client.send(format!("{}\n", commands.replace(';', "\n")).as_bytes(), |replies| output.extend_from_slice(replies));
    String::from_utf8(output).unwrap().replace("\r\n", " ").trim_end().to_owned()
}

/// An expectation that ends with `…` is the beginning of the replies.
#[track_caller]
fn expect(client: &mut OfflineClient, cases: &[(&str, &str)]) {
    for (commands, expected) in cases {
        let replies = replies(client, commands);
        let fits = expected.strip_suffix('…').map_or(replies == *expected, |start| replies.starts_with(start));
        assert!(fits, "{commands:.200}\n     got {replies:.500}\nexpected {expected}");
    }
}

fn tokens(lines: &[(&str, &str, &str)]) -> Arc<Tokens> {
    let line = |(name, roles, domain): &(&str, &str, &str)| {
        Tokens::line(name, roles, &format!("{name}-token"), &[(*domain).to_owned()])
    };
    Arc::new(Tokens::parse(&lines.iter().map(line).collect::<Vec<_>>().join("\n")).unwrap())
}

#[test]
fn pipeline_is_one_submission_with_local_replies_in_their_places() {
    let mut client = open();
    let expected = "+PONG :1 $2 hi :3 -ERR wrong number of arguments for 'get' command $1 3 +PONG";
    expect(&mut client, &[("PING;incr a;ECHO hi;IncrBy a 2;GET;GET a;PING", expected)]);
    assert_eq!(client.submissions, 1);
    assert!(replies(&mut client, &"INCR b;".repeat(10_000)).ends_with(":9999 :10000"));
    assert_eq!(client.submissions, 4);
}

#[test]
fn counters_are_added_to_read_and_deleted() {
    expect(
        &mut open(),
        &[
            ("INCR a;DECR a;DECRBY a 5;INCRBY a -1;GET a;GET b", ":1 :0 :-5 :-6 $2 -6 $-1"),
            ("MGET a b a;EXISTS a b a;DBSIZE;DEL a b a;UNLINK a", "*3 $2 -6 $-1 $2 -6 :2 :1 :1 :0"),
            ("INCRBY a 1.5", NOT_AN_INTEGER),
            ("DECRBY a -9223372036854775808", "-ERR decrement would overflow"),
            (
                "INCRBY a -9223372036854775808;DECR a",
                ":-9223372036854775808 -ERR increment or decrement would overflow",
            ),
            ("FLUSHDB now;FLUSHDB ASYNC;GET a", "-ERR syntax error +OK $-1"),
            (&format!("MGET{}", " k".repeat(4097)), "-UNSUPPORTED 'mget' has 4097 keys; send at most 4096 at a time"),
            (&format!("EXISTS{}", " k".repeat(4096)), ":0"),
        ],
    );
}

#[test]
fn expiry_has_the_options_and_errors_of_redis() {
    expect(
        &mut open(),
        &[
            ("TTL a;EXPIRE a 9;INCR a;TTL a;EXPIRE a 9 XX;EXPIRE a 9 gt", ":-2 :0 :1 :-1 :0 :0"),
            ("EXPIRE a 9 NX;EXPIRE a 8 NX;EXPIRE a 10 LT;PEXPIRE a 1500 XX LT;TTL a;PTTL a", ":1 :0 :0 :1 :2 :1500"),
            ("EXPIRE a x NX GT", "-ERR NX and XX, GT or LT options at the same time are not compatible"),
            ("EXPIRE a 1 GT LT", "-ERR GT and LT options at the same time are not compatible"),
            ("EXPIRE a x soon", "-ERR Unsupported option soon"),
            ("EXPIRE a x", NOT_AN_INTEGER),
            ("EXPIRE a -9223372036854776", "-ERR invalid expire time in 'expire' command"),
            ("PEXPIRE a 9223372036854775807", "-ERR invalid expire time in 'pexpire' command"),
            ("PEXPIRE a -9223372036854775808;EXISTS a", ":1 :0"),
        ],
    );
}

/// The date is 1,800,000,000.
#[test]
fn keys_expire_at_a_date() {
    expect(
        &mut open(),
        &[
            ("EXPIREAT a 1800000060;EXPIRETIME a;INCR a;EXPIRETIME a", ":0 :-2 :1 :-1"),
            ("EXPIREAT a 1800000060;INCR a;TTL a;EXPIRETIME a;PEXPIRETIME a", ":1 :2 :60 :1800000060 :1800000060000"),
            ("EXPIREAT a 1800000060 GT;EXPIREAT a 1 NX;PEXPIREAT a 1800000001500 LT;PTTL a", ":0 :0 :1 :1500"),
            ("EXPIRE a 1 GT;EXPIRE a 9 GT;EXPIRETIME a;EXPIREAT a 1800000008 GT", ":0 :1 :1800000009 :0"),
            ("PEXPIREAT a 9223372036854775807;PEXPIRETIME a", ":1 :9223372036854775807"),
            ("EXPIREAT a 9223372036854776", "-ERR invalid expire time in 'expireat' command"),
            ("EXPIREAT a 1800000000;EXISTS a;INCR a;EXPIREAT a -1;EXISTS a", ":1 :0 :1 :1 :0"),
            ("SET a 5 EXAT 1800000060;SET a 6 NX PXAT 1;TTL a;SET a 7 PXAT 1;GET a", "+OK $-1 :60 +OK $-1"),
            ("SET a 1 EXAT 0;SET a 1 EXAT 1 EX 1", "-ERR invalid expire time in 'set' command -ERR syntax error"),
        ],
    );
}

#[test]
fn each_database_has_its_own_keys() {
    let each: Vec<_> = (0..16).map(|index| format!("SELECT {index};INCRBY a {index}")).collect();
    let counted: Vec<_> = (0..16).map(|index| format!("+OK :{index}")).collect();
    expect(
        &mut open(),
        &[
            (&each.join(";"), &counted.join(" ")),
            ("INCR b;DBSIZE;SELECT 1;DBSIZE;FLUSHDB;GET a;SELECT 2;GET a", ":1 :2 +OK :1 +OK $-1 +OK $1 2"),
            ("SELECT x;AUTH any;GET a", &format!("{NOT_AN_INTEGER} +OK $1 2")),
            ("MULTI;SELECT 2;INCR a;EXEC;RESET;GET a", "+OK +QUEUED +QUEUED *2 +OK :3 +RESET $1 0"),
        ],
    );
}

#[test]
fn with_an_older_member_databases_and_dates_are_refused_and_the_rest_counts() {
    let why = "because a member of this cluster runs an older release; upgrade all members";
    expect(
        &mut OfflineClient::at_level(Access::default(), KEYSPACES),
        &[
            ("SELECT 0;SELECT 1", &format!("+OK -ERR DB index is out of range; there is only database 0, {why}")),
            ("INCR a;EXPIREAT a 1;INCR a", &format!(":1 -ERR 'expireat' cannot use a date yet, {why} :2")),
            ("SET a 1 EXAT 1", "-ERR 'set' cannot use a date yet…"),
            ("PEXPIRETIME a", "-ERR 'pexpiretime' cannot use a date yet…"),
        ],
    );
}

#[test]
fn set_and_its_aliases_store_only_integers() {
    expect(
        &mut open(),
        &[
            ("SET a 5 NX EX 1 EX 60;SET a 6 NX;TTL a;SET a 7;TTL a;GET a", "+OK $-1 :60 +OK :-1 $1 7"),
            ("SETNX a 1;SETNX b 1;SETEX b 9 2;TTL b;PSETEX b 9 3;PTTL b", ":0 :1 +OK :9 +OK :9"),
            ("SET a 1 EX 1 PX 1;SET a 1 EX;SET a 1 NX XX", "-ERR syntax error -ERR syntax error -ERR syntax error"),
            ("SET a 1 EX 0", "-ERR invalid expire time in 'set' command"),
            ("SETEX a -1 1", "-ERR invalid expire time in 'setex' command"),
            ("SET a 1 KEEPTTL", "-UNSUPPORTED Quorate does not support SET with KEEPTTL; use NX, EX, PX, EXAT or PXAT"),
            ("SET a one", "-UNSUPPORTED value is not an integer or out of range; Quorate stores only 64-bit integers"),
        ],
    );
}

#[test]
fn throttle_answers_as_redis_cell() {
    expect(
        &mut open(),
        &[
            ("CL.THROTTLE t 1 2 3;CL.THROTTLE t 1 2 3", "*5 :0 :2 :1 :-1 :2 *5 :0 :2 :0 :-1 :3"),
            ("CL.THROTTLE t 1 2 3;CL.THROTTLE t 1 2 3 3", "*5 :1 :2 :0 :2 :3 *5 :1 :2 :0 :-1 :3"),
            ("MGET t;GET t", "*1 $-1 -WRONGTYPE Operation against a key holding the wrong kind of value"),
            ("CL.THROTTLE t 1 2", "-ERR Usage: CL.THROTTLE <key>…"),
            ("CL.THROTTLE t 1 x 3", "-ERR Couldn't parse as integer: x"),
            ("CL.THROTTLE t 1 0 3", "-ERR Zero rates are not supported"),
            ("CL.THROTTLE t -2 1 3", "-ERR max_burst must be…"),
            ("CL.THROTTLE t 1 1 9223372036854775807", "-ERR period divided by count…"),
            ("COMMAND INFO eval CL.THROTTLE", "*2 $-1 *10 $11 cl.throttle :-1 *1 +write :1 :1 :1 *0 *0 *0 *0"),
        ],
    );
}

#[test]
fn error_inside_exec_spares_the_other_commands() {
    let expected = format!("+OK +QUEUED +QUEUED +QUEUED +QUEUED *4 :1 {NOT_AN_INTEGER} +PONG :2 :3");
    expect(
        &mut open(),
        &[
            ("MULTI;INCR a;INCRBY a x;PING;INCR a;EXEC;INCR a", &expected),
            ("MULTI;INCR a", "+OK +QUEUED"),
            ("MULTI;EXEC", "-ERR MULTI calls can not be nested *1 :4"),
            ("MULTI;EXEC;EXEC;DISCARD", "+OK *0 -ERR EXEC without MULTI -ERR DISCARD without MULTI"),
            ("MULTI;INCR a;DISCARD;MULTI;INCR a;RESET;GET a", "+OK +QUEUED +OK +OK +QUEUED +RESET $1 4"),
        ],
    );
}

#[test]
fn error_while_queuing_discards_the_transaction() {
    let mut client = open();
    let invalid = ["INCR", "AUTH token", "CONFIG SET a b"].map(|command| (command, "ERR"));
    let unsupported = ["EVAL script 0", "SET b text", "WATCH a", "SELECT 16", "SELECT -1", "SELECT 1"];
    for (command, code) in invalid.into_iter().chain(unsupported.map(|command| (command, "UNSUPPORTED"))) {
        let replies = replies(&mut client, &format!("MULTI;INCR a;{command};INCR a;EXEC;GET a"));
        let is_aborted = replies.ends_with(&format!("+QUEUED {ABORTED} $-1"));
        assert!(replies.starts_with(&format!("+OK +QUEUED -{code} ")) && is_aborted, "{replies}");
    }
    let discarded = "-EXECABORT Transaction discarded because of:";
    let arity = format!("+OK +QUEUED {discarded} wrong number of arguments for 'exec' command $-1");
    expect(&mut client, &[("MULTI;INCR a;EXEC now;GET a", &arity)]);
    let large = replies(&mut client, &format!("MULTI;{}EXEC;GET a", "INCR a;".repeat(4097)));
    assert!(large.contains("+QUEUED -UNSUPPORTED the transaction is too large"));
    assert!(large.contains(&format!("{discarded} the transaction is too large")) && large.ends_with("$-1"));
    assert!(replies(&mut client, &format!("INCR b;MULTI;{}EXEC", "INCR a;".repeat(4096))).ends_with(":4096"));
}

#[test]
fn without_a_decision_each_command_and_each_exec_gets_one_error() {
    let mut client = open();
    client.failure = Some(UnavailableReason::Overloaded);
    let error = "-ERR the command was not applied: too many requests are waiting on this node";
    let expected = format!("{error} +OK +QUEUED +QUEUED +QUEUED {error} +PONG +OK +QUEUED *1 +PONG {error}");
    expect(&mut client, &[("INCR a;MULTI;PING;INCR a;ECHO x;EXEC;PING;MULTI;PING;EXEC;MGET a b", &expected)]);
    client.failure = Some(UnavailableReason::Deadline);
    expect(&mut client, &[("INCR a", "-ERR the command may or may not have been applied: no decision in time…")]);
}

#[test]
fn hello_changes_the_protocol_from_its_own_reply_on() {
    let fields = "$6 server $5 redis $7 version $5 7.0.0 $5 proto :3 $2 id :7 $4 mode $10 standalone $4 role $6 master";
    expect(
        &mut open(),
        &[
            ("GET a;HELLO 3 SETNAME me;GET a;CLIENT GETNAME", &format!("$-1 %7 {fields} $7 modules *0 _ $2 me")),
            ("CONFIG GET save;INFO persistence", "%0 =30 txt:# Persistence loading:0"),
            ("HELLO 4;MGET a", "-NOPROTO unsupported protocol version *1 _"),
            ("HELLO 2 AUTH me", "-ERR Syntax error in HELLO option 'AUTH'"),
            ("RESET;CLIENT GETNAME;HELLO", "+RESET $-1 *14 …"),
        ],
    );
}

#[test]
fn greetings_of_clients_are_answered_and_the_rest_gets_advice() {
    let mut client = open();
    expect(
        &mut client,
        &[
            (
                "AUTH any;SELECT 0;CLIENT SETINFO LIB-NAME x;CLIENT ID;COMMAND DOCS;COMMAND COUNT",
                "+OK +OK +OK :7 *0 :40",
            ),
            ("SELECT 16", "-UNSUPPORTED DB index is out of range; use 0 to 15"),
            ("SENTINEL MASTERS", "-ERR unknown command 'SENTINEL'; Quorate needs no Sentinel…"),
            ("CLIENT SETNAME 'a b'", "-ERR Client names cannot contain spaces…"),
            ("CLIENT TRACKING ON", "-ERR unknown subcommand 'TRACKING'…"),
            ("CLUSTER NODES", "-ERR This instance has cluster support disabled"),
            ("EVALSHA abc 0", "-UNSUPPORTED unknown command 'EVALSHA'; Quorate runs no scripts…"),
            (r#""a\r\n+OK\x1b""#, r"-UNSUPPORTED unknown command 'a\r\n+OK\x1b'; Quorate stores only counters…"),
            ("QUIT;PING", "+OK"),
        ],
    );
    assert_eq!(client.submissions, 0);
}

#[test]
fn token_chooses_roles_and_domain_also_within_a_pipeline() {
    let lines = [("shop", "count", "shop"), ("web", "count,reset", "web"), ("gate", "decide", "")];
    let (file, loaded) = watch::channel(tokens(&lines));
    let mut client = OfflineClient::new(Access::new(Some(loaded), true));
    expect(
        &mut client,
        &[
            ("PING;INCR a", "-NOAUTH Authentication required. -NOAUTH Authentication required."),
            ("HELLO 3", "-NOAUTH HELLO must be called with…"),
            ("AUTH web shop-token", "-WRONGPASS…"),
            ("AUTH shop-token;INCRBY a 5;AUTH web web-token;INCR a;FLUSHDB", "+OK :5 +OK :1 +OK"),
            ("AUTH default shop-token;FLUSHDB;GET a", "+OK -NOPERM shop lacks the role reset $1 5"),
            ("AUTH gate-token;PING;GET a", "+OK +PONG -NOPERM gate lacks the role count"),
            ("RESET;GET a", "+RESET -NOAUTH Authentication required."),
            ("HELLO 3 AUTH default shop-token", "%7…"),
            ("HELLO 2 AUTH default wrong", "-WRONGPASS…"),
            ("MGET a b", "*2 $1 5 _"),
        ],
    );
    assert!(!client.executor.login.refresh());
    file.send_replace(tokens(&[("shop", "count", "web")]));
    assert!(client.executor.login.refresh());
    expect(&mut client, &[("GET a", "_")]);
}
