//! Sends the same random pipelines and transactions to a real Redis and to a cluster, and compares the replies.
//!
//! `SEEDS` is the number of runs, and `FIRST` the first seed.

use std::collections::BTreeSet;
use std::net::SocketAddr;
use std::process::Command;
use std::time::{Duration, Instant};

use quorate_harness::cluster::{Cluster, ClusterBuilder, TIMEOUT, figure};
use quorate_harness::redis::encode;
use quorate_harness::server::Server;
use tokio::io::{AsyncBufReadExt as _, AsyncReadExt as _, AsyncWriteExt as _, BufReader};
use tokio::net::TcpStream;
use tokio::net::tcp::{OwnedReadHalf, OwnedWriteHalf};

use super::random_commands::{DATABASES, RandomCommands, Words, words};
use super::start_cluster;

const PIPELINES: usize = 30;
/// More commands than one log entry takes.
const LONG_PIPELINE: usize = 6000;
/// How far a cluster's date may be from the clocks of its nodes.
const DATE_ERROR: Duration = Duration::from_secs(3);

/// Beginnings of replies that ten seeds must produce. Otherwise the generator has stopped reaching them.
const REACHED: [&str; 16] = [
    "$-1",
    "_",
    ":-2",
    "+QUEUED",
    "-ERR wrong number of arguments",
    "-ERR value is not an integer",
    "-ERR increment or decrement would overflow",
    "-ERR decrement would overflow",
    "-ERR invalid expire time",
    "-ERR syntax error",
    "-ERR NX and XX, GT or LT",
    "-ERR GT and LT",
    "-ERR MULTI calls can not be nested",
    "-ERR EXEC without MULTI",
    "-ERR DISCARD without MULTI",
    "-EXECABORT",
];

/// A reply as it is on the wire, so that the types of RESP2 and RESP3 stay distinct.
#[derive(Debug, PartialEq)]
struct Reply {
    /// The first line, with the byte for the type.
    line: String,
    /// The escaped content of a bulk string.
    content: String,
    elements: Vec<Reply>,
}

impl Reply {
    async fn read(reader: &mut BufReader<OwnedReadHalf>) -> Self {
        let mut line = String::new();
        reader.read_line(&mut line).await.unwrap();
        let line = line.strip_suffix("\r\n").expect("the connection stays open").to_owned();
        let (mut content, mut elements) = (vec![], vec![]);
        match (&line[..1], line[1..].parse::<usize>()) {
            ("$", Ok(length)) => {
                content.resize(length + 2, 0);
                reader.read_exact(&mut content).await.unwrap();
            }
            (kind @ ("*" | "%"), Ok(length)) => {
                for _ in 0..if kind == "%" { 2 * length } else { length } {
                    elements.push(Box::pin(Self::read(reader)).await);
                }
            }
            _ => {}
        }
        Self { line, content: content.escape_ascii().to_string(), elements }
    }

    fn positive_integer(&self) -> Option<u128> {
        self.line.strip_prefix(':')?.parse().ok().filter(|&number| number > 0)
    }
}

/// A connection that reads while it writes, so that a long pipeline cannot block both sides.
struct Peer {
    reader: BufReader<OwnedReadHalf>,
    writer: OwnedWriteHalf,
}

impl Peer {
    /// Connects with a version of RESP, and deletes all keys.
    async fn connect(address: SocketAddr, version: &str) -> Self {
        let stream = TcpStream::connect(address).await.unwrap();
        stream.set_nodelay(true).unwrap();
        let (reader, writer) = stream.into_split();
        let mut peer = Self { reader: BufReader::new(reader), writer };
        let flushes = DATABASES.iter().flat_map(|database| [words(&["SELECT", database]), words(&["FLUSHDB"])]);
        let commands: Vec<_> = [words(&["HELLO", version])].into_iter().chain(flushes).collect();
        let replies = peer.exchange(&[&encode_all(&commands)], commands.len()).await;
        assert!(!replies[0].elements.is_empty() && replies[1..].iter().all(|it| it.line == "+OK"), "{replies:?}");
        peer
    }

    async fn exchange(&mut self, pieces: &[&[u8]], count: usize) -> Vec<Reply> {
        let write = async {
            for piece in pieces {
                self.writer.write_all(piece).await.unwrap();
                // Lets the server read this piece alone, most of the time.
                std::thread::yield_now();
            }
        };
        let read = async {
            let mut replies = vec![];
            for _ in 0..count {
                replies.push(tokio::time::timeout(TIMEOUT, Reply::read(&mut self.reader)).await.expect("a reply"));
            }
            replies
        };
        tokio::join!(write, read).1
    }
}

fn encode_all(commands: &[Words]) -> Vec<u8> {
    commands.iter().flat_map(|command| encode(&command.iter().map(Vec::as_slice).collect::<Vec<_>>())).collect()
}

/// The comparison of the replies on one pair of connections.
struct Comparison {
    started: Instant,
    /// The names of the commands in the open transaction.
    queued: Vec<String>,
}

impl Comparison {
    fn is_same(&mut self, command: &Words, redis: &Reply, quorate: &Reply) -> bool {
        let name = String::from_utf8_lossy(&command[0]).to_uppercase();
        match (name.as_str(), redis.line.as_str()) {
            ("MULTI", "+OK") => self.queued.clear(),
            (_, "+QUEUED") => self.queued.push(name.clone()),
            ("EXEC", line) if line.starts_with('*') => {
                let mut replies = self.queued.iter().zip(redis.elements.iter().zip(&quorate.elements));
                return line == quorate.line && replies.all(|(name, (a, b))| self.is_same_result(name, a, b));
            }
            _ => {}
        }
        self.is_same_result(&name, redis, quorate)
    }

    fn is_same_result(&self, name: &str, redis: &Reply, quorate: &Reply) -> bool {
        // The two servers ran the commands at different times since the start, `TTL` rounds to seconds, and the dates differ.
        let tolerance = self.started.elapsed() + Duration::from_secs(2) + DATE_ERROR;
        match (name, redis.positive_integer(), quorate.positive_integer()) {
            ("TTL" | "EXPIRETIME", Some(a), Some(b)) => a.abs_diff(b) <= tolerance.as_secs().into(),
            ("PTTL" | "PEXPIRETIME", Some(a), Some(b)) => a.abs_diff(b) <= tolerance.as_millis(),
            // Quorate does not know which commands Redis has. The rest of its error says what it offers.
            _ if redis.line.starts_with("-ERR unknown command") => {
                quorate.line.starts_with("-UNSUPPORTED unknown command")
            }
            _ => redis == quorate,
        }
    }
}

/// Runs one seed. Returns the first lines of Redis's replies.
async fn compare(seed: u64, redis: SocketAddr, quorate: SocketAddr) -> Vec<String> {
    let version = if seed.is_multiple_of(2) { "2" } else { "3" };
    let (mut redis, mut quorate) = (Peer::connect(redis, version).await, Peer::connect(quorate, version).await);
    let mut comparison = Comparison { started: Instant::now(), queued: vec![] };
    let mut random = RandomCommands::new(seed);
    let (mut history, mut lines) = (vec![], vec![]);
    for number in 0..PIPELINES {
        let is_long = number == PIPELINES - 1 && seed.is_multiple_of(5);
        let length = if is_long { LONG_PIPELINE } else { random.pick(&[1, 2, 5, 20, 100]) };
        let commands = random.pipeline(length);
        let bytes = encode_all(&commands);
        let expected = redis.exchange(&[&bytes], commands.len()).await;
        let actual = quorate.exchange(&random.pieces(&bytes), commands.len()).await;
        for (command, (expected, actual)) in commands.iter().zip(expected.into_iter().zip(actual)) {
            let shown: Vec<_> =
                command.iter().map(|word| word[..word.len().min(40)].escape_ascii().to_string()).collect();
            history.push(format!("{shown:?} {}", expected.line));
            assert!(
                comparison.is_same(command, &expected, &actual),
                "{}\nRedis:   {expected:?}\nQuorate: {actual:?}\nrepeat it: FIRST={seed} SEEDS=1 tests/redis.sh random",
                history[history.len().saturating_sub(40)..].join("\n")
            );
            lines.push(expected.line);
        }
    }
    lines
}

async fn start_redis(cluster: &Cluster) -> Server {
    let ip = cluster.spare_address(70);
    let mut command = Command::new("redis-server");
    command.args(["--bind", &ip.to_string(), "--port", "6379", "--save", ""]).current_dir(cluster.dir());
    Server::start(command, (ip, 6379).into(), cluster.dir().join("redis.log")).await
}

#[tokio::test(flavor = "multi_thread")]
async fn random_pipelines_and_transactions_get_the_replies_of_redis() {
    let number = |name, default| std::env::var(name).map_or(default, |text| text.parse::<u64>().expect("a number"));
    let (first, seeds) = (number("FIRST", 0), number("SEEDS", 10));
    let cluster = start_cluster(ClusterBuilder::new(3).under_load()).await;
    let redis = start_redis(&cluster).await;
    let (mut compared, mut unreached) = (0, BTreeSet::from(REACHED));
    for (seed, node) in (first..first + seeds).zip(cluster.nodes().iter().cycle()) {
        let lines = compare(seed, redis.address, node.redis_address()).await;
        unreached.retain(|begin| !lines.iter().any(|line| line.starts_with(begin)));
        compared += lines.len();
    }
    assert!(seeds < 10 || unreached.is_empty(), "no command was answered with {unreached:?}");
    figure(&format!("{compared} replies of {seeds} seeds equal those of Redis"));
}
