//! The script that most people write for a limit in Redis: it counts, and sets the end of the window with the first hit.

use std::net::SocketAddr;
use std::process::Command;
use std::time::Duration;

const SCRIPT: &str = "local n = redis.call('INCR', KEYS[1]) \
    if n == 1 then redis.call('EXPIRE', KEYS[1], 86400) end \
    if n > tonumber(ARGV[1]) then return 0 end \
    if ARGV[2] then redis.call('INCR', ARGV[2]) end \
    return 1";

/// Runs redis-benchmark with one thread. Returns commands per second, and their number.
pub fn load(
    target: SocketAddr,
    connections: u32,
    pipelined: u32,
    keys: u32,
    span: Duration,
) -> Result<(f64, f64), String> {
    // It takes a number of commands, not a time.
    let commands = span.as_secs() * if pipelined == 1 { 50_000 } else { 200_000 };
    let numbers = [connections.to_string(), pipelined.to_string(), commands.to_string(), keys.to_string()];
    let [connections, pipelined, requests, keys] = &numbers;
    let options = ["-c", connections, "-P", pipelined, "-n", requests, "-r", keys];
    Ok((run(target, &options, &["client-__rand_int__", "4000000000"])?, commands as f64))
}

/// Runs this many commands on one key with a limit of 1000, from 64 connections. Returns how many were admitted.
pub fn admitted(target: SocketAddr, commands: u64) -> Result<u64, String> {
    redis_cli(target, &["DEL", "admitted"])?;
    run(target, &["-c", "64", "-n", &commands.to_string()], &["limited", "1000", "admitted"])?;
    let admitted = redis_cli(target, &["GET", "admitted"])?;
    admitted.trim().parse().map_err(|_| format!("redis-cli printed {admitted:?}"))
}

/// Runs the script with redis-benchmark. Returns commands per second.
fn run(target: SocketAddr, options: &[&str], arguments: &[&str]) -> Result<f64, String> {
    let mut command = Command::new("redis-benchmark");
    command.args(["-h", "127.0.0.1", "-p", &target.port().to_string(), "--csv"]).args(options);
    let output = output(command.args(["EVAL", SCRIPT, "1"]).args(arguments))?;
    // "the command","commands per second",…
    let rate = output.lines().last().and_then(|line| line.rsplit("\",\"").nth(6)?.parse().ok());
    rate.ok_or_else(|| format!("redis-benchmark printed {output}"))
}

fn redis_cli(target: SocketAddr, command: &[&str]) -> Result<String, String> {
    output(Command::new("redis-cli").args(["-p", &target.port().to_string()]).args(command))
}

fn output(command: &mut Command) -> Result<String, String> {
    let program = command.get_program().to_string_lossy().into_owned();
    let output = command.output().map_err(|error| format!("{program}: {error}; install redis-tools"))?;
    Ok(String::from_utf8_lossy(&output.stdout).into_owned())
}
