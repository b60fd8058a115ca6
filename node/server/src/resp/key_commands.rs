//! Turns the commands for keys into operations of the cluster. Arguments are checked in the order in which Redis checks
//! them, so that a command with two mistakes gets the same error.

use quorate_limits::{CounterId, ExpiryChange, ExpiryCondition, KEY_OPERATIONS_MAX, KeyOperation, Keyspace};
use quorate_node_platform::{Platform as _, Tokio};

use super::commands::{CommandError, KeyCommand, Unit};
use super::reply::{ErrorText, NOT_AN_INTEGER, SYNTAX_ERROR, quoted};
use super::request::{Words, integer};
use super::unsupported::{Feature, Unsupported};

const KEY_BYTES_MAX: usize = 64 << 10;
const NANOS_PER_SECOND: i128 = 1_000_000_000;

/// Appends the operations of the command `name`: one for each key, and none if it is refused.
pub(super) fn parse(
    command: KeyCommand,
    name: &str,
    words: Words<'_>,
    keyspace: &Keyspace,
    operations: &mut Vec<KeyOperation>,
) -> Result<(), CommandError> {
    let key = || check_key(words.get(1)).map(|()| keyspace.key(words.get(1)));
    let mut for_each_key = |operation: fn(CounterId) -> KeyOperation| {
        if words.len() - 1 > KEY_OPERATIONS_MAX {
            let text = format!("'{name}' has {} keys; send at most {KEY_OPERATIONS_MAX} at a time", words.len() - 1);
            return Err(Unsupported::new(Feature::Size, text).into());
        }
        words.starting_at(1).try_for_each(check_key)?;
        operations.extend(words.starting_at(1).map(|key| operation(keyspace.key(key))));
        Ok(())
    };
    let operation = match command {
        KeyCommand::Get | KeyCommand::MGet => return for_each_key(KeyOperation::Get),
        KeyCommand::Del => return for_each_key(KeyOperation::Delete),
        KeyCommand::Exists | KeyCommand::Ttl(_) => return for_each_key(KeyOperation::Ttl),
        KeyCommand::Incr => KeyOperation::Add { key: key()?, by: 1 },
        KeyCommand::Decr => KeyOperation::Add { key: key()?, by: -1 },
        KeyCommand::IncrBy => KeyOperation::Add { key: key()?, by: number(words.get(2))? },
        KeyCommand::DecrBy => {
            let by = number(words.get(2))?.checked_neg().ok_or(ErrorText::from("ERR decrement would overflow"))?;
            KeyOperation::Add { key: key()?, by }
        }
        KeyCommand::Expire(unit) => {
            let only = expiry_condition(words)?;
            KeyOperation::Expire { key: key()?, ttl_ms: duration(words.get(2), unit, name)?, only }
        }
        KeyCommand::ExpireAt(unit) => {
            let only = expiry_condition(words)?;
            KeyOperation::ExpireAt { key: key()?, date_ms: milliseconds(words.get(2), unit, name)?, only }
        }
        KeyCommand::ExpireTime(_) => KeyOperation::ExpireTime(key()?),
        KeyCommand::Set => set(key()?, words)?,
        KeyCommand::SetEx(unit) => {
            let ttl_ms = Some(lifetime(words.get(2), unit, name)?);
            KeyOperation::Set { key: key()?, value: value(words.get(3))?, only_new: false, ttl_ms }
        }
        KeyCommand::SetNx => {
            KeyOperation::Set { key: key()?, value: value(words.get(2))?, only_new: true, ttl_ms: None }
        }
        KeyCommand::Throttle => throttle(key()?, words)?,
        KeyCommand::DbSize => KeyOperation::Count,
        KeyCommand::FlushDb if words.len() == 1 => KeyOperation::Flush,
        KeyCommand::FlushDb if words.len() == 2 && (words.is(1, "sync") || words.is(1, "async")) => KeyOperation::Flush,
        KeyCommand::FlushDb => return Err(SYNTAX_ERROR.into()),
    };
    if operation.needs_date() && keyspace.awaits_upgrade() {
        return Err(Unsupported::until_upgrade(format_args!("'{name}' cannot use a date yet")).into());
    }
    operations.push(operation);
    Ok(())
}

fn check_key(key: &[u8]) -> Result<(), CommandError> {
    if key.len() <= KEY_BYTES_MAX {
        return Ok(());
    }
    Err(Unsupported::new(Feature::Size, format!("a key has {} bytes; use at most {KEY_BYTES_MAX}", key.len())).into())
}

fn number(word: &[u8]) -> Result<i64, ErrorText> {
    integer(word).ok_or(NOT_AN_INTEGER)
}

fn value(word: &[u8]) -> Result<i64, CommandError> {
    const REFUSAL: &str = "value is not an integer or out of range; Quorate stores only 64-bit integers";
    integer(word).ok_or_else(|| Unsupported::new(Feature::Value, REFUSAL).into())
}

fn invalid_expiry(command: &str) -> ErrorText {
    format!("ERR invalid expire time in '{command}' command").into()
}

fn milliseconds(word: &[u8], unit: Unit, command: &str) -> Result<i64, ErrorText> {
    let ms = number(word)?.checked_mul(if unit == Unit::Seconds { 1000 } else { 1 });
    ms.ok_or_else(|| invalid_expiry(command))
}

fn duration(word: &[u8], unit: Unit, command: &str) -> Result<i64, ErrorText> {
    // Redis refuses an end that does not fit into 64 bits as a date.
    let fits = |ms: &i64| *ms < i64::MAX / 2 || Tokio::wall_clock() / 1_000_000 <= i64::MAX.abs_diff(*ms);
    Some(milliseconds(word, unit, command)?).filter(fits).ok_or_else(|| invalid_expiry(command))
}

/// The time to live of a key that is set, which must be positive.
fn lifetime(word: &[u8], unit: Unit, command: &str) -> Result<u64, ErrorText> {
    u64::try_from(duration(word, unit, command)?).ok().filter(|ms| *ms > 0).ok_or_else(|| invalid_expiry(command))
}

/// The date at which a key that is set expires, which must be positive too.
fn end_date(word: &[u8], unit: Unit) -> Result<i64, ErrorText> {
    Some(milliseconds(word, unit, "set")?).filter(|ms| *ms > 0).ok_or_else(|| invalid_expiry("set"))
}

fn expiry_condition(words: Words<'_>) -> Result<ExpiryCondition, ErrorText> {
    let mut given = [false; 4];
    for index in 3..words.len() {
        let option = ["nx", "xx", "gt", "lt"].iter().position(|option| words.is(index, option));
        given[option.ok_or_else(|| format!("ERR Unsupported option {}", quoted(words.get(index))))?] = true;
    }
    let [nx, xx, gt, lt] = given;
    if nx && (xx || gt || lt) {
        return Err("ERR NX and XX, GT or LT options at the same time are not compatible".into());
    }
    if gt && lt {
        return Err("ERR GT and LT options at the same time are not compatible".into());
    }
    let change = if gt { ExpiryChange::Later } else { ExpiryChange::Earlier };
    Ok(ExpiryCondition { has_expiry: (nx || xx).then_some(xx), change: (gt || lt).then_some(change) })
}

fn set(key: CounterId, words: Words<'_>) -> Result<KeyOperation, CommandError> {
    // An option may be repeated, but excludes the others of its group.
    let mut condition = None;
    let mut expiry = None;
    let mut get = None;
    let mut time = &[][..];
    let mut index = 3;
    while index < words.len() {
        let options = ["nx", "xx", "get", "keepttl", "ex", "px", "exat", "pxat"];
        let option = options.into_iter().find(|option| words.is(index, option)).ok_or(SYNTAX_ERROR)?;
        let group = match option {
            "nx" | "xx" => &mut condition,
            "get" => &mut get,
            "keepttl" => &mut expiry,
            _ => {
                index += 1;
                time = words.get(index);
                &mut expiry
            }
        };
        if index == words.len() || group.replace(option).is_some_and(|earlier| earlier != option) {
            return Err(SYNTAX_ERROR.into());
        }
        index += 1;
    }
    let (ttl_ms, date_ms) = match expiry {
        Some("ex") => (Some(lifetime(time, Unit::Seconds, "set")?), None),
        Some("px") => (Some(lifetime(time, Unit::Milliseconds, "set")?), None),
        Some("exat") => (None, Some(end_date(time, Unit::Seconds)?)),
        Some("pxat") => (None, Some(end_date(time, Unit::Milliseconds)?)),
        _ => (None, None),
    };
    if let Some(option) =
        [condition, expiry, get].into_iter().flatten().find(|it| ["xx", "keepttl", "get"].contains(it))
    {
        let text = format!("Quorate does not support SET with {}; use NX, EX, PX, EXAT or PXAT", option.to_uppercase());
        return Err(Unsupported::new(Feature::Command, text).into());
    }
    let value = value(words.get(2))?;
    let only_new = condition.is_some();
    Ok(match date_ms {
        Some(date_ms) => KeyOperation::SetUntil { key, value, only_new, date_ms },
        None => KeyOperation::Set { key, value, only_new, ttl_ms },
    })
}

fn throttle(key: CounterId, words: Words<'_>) -> Result<KeyOperation, ErrorText> {
    if !(5..=6).contains(&words.len()) {
        return Err("ERR Usage: CL.THROTTLE <key> <max_burst> <count per period> <period> [<quantity>]".into());
    }
    // Unlike Redis, redis-cell accepts a plus sign and leading zeros.
    let argument = |index| {
        let parsed = std::str::from_utf8(words.get(index)).ok().and_then(|text| text.parse::<i64>().ok());
        parsed.ok_or_else(|| format!("ERR Couldn't parse as integer: {}", quoted(words.get(index))))
    };
    let max_burst = argument(2)?;
    let count = argument(3)?;
    let period = argument(4)?;
    let quantity = if words.len() == 6 { argument(5)? } else { 1 };
    // A burst of -1 is how its users deny everything.
    let Some(limit) = 1_u64.checked_add_signed(max_burst).filter(|_| count >= 0 && period >= 0) else {
        return Err("ERR max_burst must be at least -1, and count and period must be positive".into());
    };
    let interval_ns = (i128::from(period) * NANOS_PER_SECOND).checked_div(count.into()).unwrap_or(0);
    match u64::try_from(interval_ns) {
        Ok(0) => Err("ERR Zero rates are not supported".into()),
        Ok(interval_ns) => Ok(KeyOperation::Throttle { key, limit, interval_ns, quantity }),
        Err(_) => Err("ERR period divided by count is more than 584 years; use a shorter period".into()),
    }
}
