//! Periods as CSV (RFC 4180): a column for each key of the clients, and one for each other field of the JSON.

use std::fmt::Write as _;

use quorate_limits::AccountPeriod;

use crate::http::csv_cell::cell;

pub(super) struct Table {
    keys: Vec<String>,
}

impl Table {
    pub fn new(keys: Vec<String>) -> Self {
        Self { keys }
    }

    pub fn head(&self) -> String {
        let mut text = String::new();
        self.keys.iter().for_each(|key| push_text(&mut text, &format!("client.{key}")));
        text + "name,unit,start,end,limit,granted,used,reserved,overage,final\r\n"
    }

    pub fn push(&self, text: &mut String, period: &AccountPeriod) {
        let AccountPeriod { client, name, unit, start, end, limit, granted, used, reserved, is_final } = period;
        for key in &self.keys {
            push_text(text, client.iter().find(|(own, _)| own == key).map_or("", |(_, value)| value));
        }
        push_text(text, name);
        push_text(text, unit.as_deref().unwrap_or_default());
        let _ = write!(text, "{start},");
        let _ = end.map(|end| write!(text, "{end}"));
        let _ = write!(text, ",{limit},{granted},{used},{reserved},{},{is_final}\r\n", period.overage());
    }
}

/// Adds a cell and its comma. Most names need no quotes.
fn push_text(text: &mut String, value: &str) {
    let is_inner = |byte: u8| byte.is_ascii_alphanumeric() || b"-_.:/@".contains(&byte);
    if value.bytes().next().is_none_or(|first| first.is_ascii_alphanumeric()) && value.bytes().all(is_inner) {
        text.push_str(value);
    } else {
        text.push_str(&cell(value));
    }
    text.push(',');
}
