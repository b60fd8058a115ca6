//! The other rate limiters.

use std::fs::{create_dir_all, write};
use std::net::{Ipv4Addr, SocketAddr, TcpListener};
use std::path::{Path, PathBuf};
use std::process::Command;
use std::sync::atomic::{AtomicU16, Ordering};

use quorate_harness::files::target_folder;
use quorate_harness::server::Server;

/// For clients a limit that no load reaches, and one for the measurement of admissions.
const RATELIMIT_CONFIG: &str = "domain: default
descriptors:
  - key: client_id
    rate_limit: { unit: day, requests_per_unit: 4000000000 }
  - key: limited_id
    rate_limit: { unit: day, requests_per_unit: 1000 }
";

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Peer {
    /// `throttlecrab-server`: one process, counters in memory, lost when it ends.
    Throttlecrab,
    /// The same over the Redis protocol instead of HTTP.
    ThrottlecrabResp,
    /// A Redis that writes nothing to disk.
    Redis,
    /// A Redis that flushes each write to its disk before it answers.
    DurableRedis,
    /// `envoyproxy/ratelimit` with the Redis at this address.
    Ratelimit(SocketAddr),
}

impl Peer {
    /// Starts it, with data and log in a directory below `dir`, and waits until it accepts connections.
    pub async fn start(self, dir: &Path) -> Result<Server, String> {
        self.start_with(dir, None).await
    }

    /// The same with a library for `LD_PRELOAD`.
    pub async fn start_with(self, dir: &Path, preloaded: Option<&Path>) -> Result<Server, String> {
        let address = free_address()?;
        let dir = dir.join(format!("peer-{}", address.port()));
        create_dir_all(&dir).map_err(|error| format!("{}: {error}", dir.display()))?;
        let mut command = command(self, address, &dir)?;
        command.current_dir(&dir).envs(preloaded.map(|library| ("LD_PRELOAD", library)));
        Ok(Server::start(command, address, dir.join("log")).await)
    }
}

fn command(peer: Peer, address: SocketAddr, dir: &Path) -> Result<Command, String> {
    let port = address.port().to_string();
    Ok(match peer {
        Peer::Throttlecrab | Peer::ThrottlecrabResp => {
            let transport = if peer == Peer::Throttlecrab { "--http" } else { "--redis" };
            let mut command = Command::new(tool("throttlecrab-server")?);
            command.args([transport, &format!("{transport}-host"), "127.0.0.1", &format!("{transport}-port"), &port]);
            command.args(["--log-level", "error"]);
            command
        }
        Peer::Redis | Peer::DurableRedis => {
            let append_only = if peer == Peer::Redis { "no" } else { "yes" };
            let mut command = Command::new("redis-server");
            command.args(["--port", &port, "--bind", "127.0.0.1", "--save", ""]);
            command.args(["--appendonly", append_only, "--appendfsync", "always"]);
            command
        }
        Peer::Ratelimit(redis) => {
            let config = dir.join("runtime/ratelimit/config");
            create_dir_all(&config).map_err(|error| format!("{}: {error}", config.display()))?;
            write(config.join("limits.yaml"), RATELIMIT_CONFIG).map_err(|error| error.to_string())?;
            let mut command = Command::new(tool("service_cmd")?);
            command.env("RUNTIME_ROOT", dir.join("runtime")).env("RUNTIME_SUBDIRECTORY", "ratelimit");
            command.env("RUNTIME_WATCH_ROOT", "false").env("USE_STATSD", "false").env("LOG_LEVEL", "error");
            command.env("REDIS_SOCKET_TYPE", "tcp").env("REDIS_URL", redis.to_string()).env("GRPC_PORT", &port);
            command.envs(["HOST", "GRPC_HOST", "DEBUG_HOST"].map(|name| (name, "127.0.0.1")));
            command.env("PORT", free_address()?.port().to_string());
            command.env("DEBUG_PORT", free_address()?.port().to_string());
            command
        }
    })
}

fn tool(name: &str) -> Result<PathBuf, String> {
    let path = target_folder().join("tools/bin").join(name);
    if path.is_file() {
        Ok(path)
    } else {
        Err(format!("{} does not exist; `make bench ONLY=peers` installs it", path.display()))
    }
}

/// A new address for each call. Its port is below the ephemeral ones, which an outgoing connection could take meanwhile.
fn free_address() -> Result<SocketAddr, String> {
    static NEXT: AtomicU16 = AtomicU16::new(26_000);
    let mut addresses =
        (0..1000).map(|_| SocketAddr::from((Ipv4Addr::LOCALHOST, NEXT.fetch_add(1, Ordering::Relaxed))));
    addresses.find(|address| TcpListener::bind(address).is_ok()).ok_or_else(|| "no port above 26000 is free".to_owned())
}
