//! The script that most people write for a limit in Redis: it counts, and sets the end of the window with the first hit.

use std::net::SocketAddr;
use std::process::Command;

use super::redis_benchmark::CommandLoad;

const SCRIPT: &str = "local n = redis.call('INCR', KEYS[1]) \
    if n == 1 then redis.call('EXPIRE', KEYS[1], 86400) end \
    if n > tonumber(ARGV[1]) then return 0 end \
    if ARGV[2] then redis.call('INCR', ARGV[2]) end \
    return 1";

/// A limit for the script that no load reaches.
pub const UNREACHED_LIMIT: &str = "4000000000";

/// Runs this many commands on one key with a limit of 1000, from 64 connections. Returns how many were admitted.
pub fn admitted(target: SocketAddr, commands: u64) -> Result<u64, String> {
    redis_cli(target, &["DEL", "admitted"])?;
    let load = CommandLoad { connections: 64, pipelined: 1, keys: 1, commands };
    load.run(&[target], &["EVAL", SCRIPT, "1", "limited", "1000", "admitted"])?;
    let admitted = redis_cli(target, &["GET", "admitted"])?;
    admitted.parse().map_err(|_| format!("redis-cli printed {admitted:?}"))
}

/// Stores the script in Redis. Returns its digest for `EVALSHA`.
pub fn load_script(target: SocketAddr) -> Result<String, String> {
    redis_cli(target, &["SCRIPT", "LOAD", SCRIPT])
}

pub fn redis_cli(target: SocketAddr, command: &[&str]) -> Result<String, String> {
    let output = Command::new("redis-cli").args(["-p", &target.port().to_string()]).args(command).output();
    let output = output.map_err(|error| format!("redis-cli: {error}; install redis-tools"))?;
    Ok(String::from_utf8_lossy(&output.stdout).trim().to_owned())
}
