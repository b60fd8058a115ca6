//! Renders what the cluster has answered to the operations of a command.

use quorate_limits::{KeyReply, Throttled};
use quorate_node_replica::admission::UnavailableReason;

use super::commands::{KeyCommand, Unit};
use super::reply::ReplyWriter;
use crate::metrics::CommandResult;

const WRONG_TYPE: &str = "WRONGTYPE Operation against a key holding the wrong kind of value";
const OVERFLOW: &str = "ERR increment or decrement would overflow";
/// Redis uses this code when it has reached `maxmemory`.
const FULL: &str = "OOM the keys of this domain have used up their share of the counters, and this command needs a new \
                    one; let keys expire sooner, or raise countersMax";

/// `limit` is that of a throttle.
pub(super) fn render(
    command: KeyCommand,
    limit: u64,
    replies: &[KeyReply],
    out: &mut ReplyWriter<'_>,
) -> CommandResult {
    let count = |counts: fn(&KeyReply) -> bool| replies.iter().filter(|reply| counts(reply)).count();
    match (command, replies) {
        (KeyCommand::MGet, _) => {
            out.array(replies.len());
            for reply in replies {
                match reply {
                    KeyReply::Value(value) => out.digits(*value),
                    _ => out.null(),
                }
            }
        }
        (KeyCommand::Del, _) => out.unsigned(count(|reply| *reply == KeyReply::Done(true))),
        (KeyCommand::Exists, _) => out.unsigned(count(|reply| *reply != KeyReply::Missing)),
        (KeyCommand::Get, [KeyReply::Value(value)]) => out.digits(*value),
        (KeyCommand::Get, [KeyReply::Missing]) | (KeyCommand::Set, [KeyReply::Done(false)]) => out.null(),
        (KeyCommand::Ttl(_) | KeyCommand::ExpireTime(_), [KeyReply::Missing]) => out.integer(-2),
        (KeyCommand::Ttl(_) | KeyCommand::ExpireTime(_), [KeyReply::NoExpiry]) => out.integer(-1),
        (KeyCommand::Ttl(Unit::Seconds) | KeyCommand::ExpireTime(Unit::Seconds), [KeyReply::Value(ms)]) => {
            out.integer(ms.saturating_add(500) / 1000);
        }
        (KeyCommand::Set | KeyCommand::SetEx(_) | KeyCommand::FlushDb, [KeyReply::Done(true)]) => out.ok(),
        (_, [KeyReply::Done(is_done)]) => out.integer((*is_done).into()),
        (_, [KeyReply::Value(value)]) => out.integer(*value),
        (_, [KeyReply::Throttled(throttled)]) => throttle(limit, *throttled, out),
        (_, [KeyReply::WrongType]) => return failed(WRONG_TYPE, CommandResult::Error, out),
        (_, [KeyReply::Overflow]) => return failed(OVERFLOW, CommandResult::Error, out),
        (_, [KeyReply::Full]) => return failed(FULL, CommandResult::Unavailable, out),
        _ => return failed(&unavailable(UnavailableReason::Internal), CommandResult::Unavailable, out),
    }
    CommandResult::Ok
}

fn failed(text: &str, result: CommandResult, out: &mut ReplyWriter<'_>) -> CommandResult {
    out.error(text);
    result
}

fn throttle(limit: u64, throttled: Throttled, out: &mut ReplyWriter<'_>) {
    // redis-cell rounds up, but ignores what is less than a millisecond.
    let seconds = |ns: u64| (ns / 1_000_000).div_ceil(1000);
    out.array(5);
    out.integer(throttled.is_limited.into());
    out.unsigned(limit);
    out.unsigned(throttled.remaining);
    match throttled.retry_ns {
        Some(ns) => out.unsigned(seconds(ns)),
        None => out.integer(-1),
    }
    out.unsigned(seconds(throttled.reset_ns));
}

/// The error for a command without a decision. Its code is none after which clients repeat a command by themselves.
pub(super) fn unavailable(reason: UnavailableReason) -> String {
    match reason {
        UnavailableReason::OlderMembers => "ERR the command was not applied: a member of this cluster runs a release \
                                            without keys, or has just joined; upgrade all members first"
            .to_owned(),
        _ if reason.may_have_taken_effect() => format!("ERR the command may or may not have been applied: {reason}"),
        _ => format!("ERR the command was not applied: {reason}"),
    }
}
