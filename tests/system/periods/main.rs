//! Calendar periods are those that Python's zoneinfo gives: see `starts.py`, which shares no code with the product.
//!
//! `make test-periods` installs the time zone database for Python. It must be the release that is built into the nodes.
#![allow(clippy::unwrap_used, clippy::expect_used, clippy::panic, reason = "tests")]

use std::collections::BTreeSet;
use std::io::{BufRead as _, BufReader};
use std::process::{Command, Stdio};

use quorate_harness::cluster::{figure, is_nightly};
use quorate_limits::{Calendar, Date, Period};

const ZONES: [&str; 14] = [
    "UTC",
    // Daylight saving time, also by 30 minutes, by two hours, at 02:45, and around Ramadan.
    "Europe/Berlin",
    "America/New_York",
    "Australia/Lord_Howe",
    "Antarctica/Troll",
    "Pacific/Chatham",
    "Africa/Casablanca",
    // Offsets of 5:45, -3:30 and 14 hours.
    "Asia/Kathmandu",
    "America/St_Johns",
    "Pacific/Kiritimati",
    // These skip midnight, or repeat the hour before or after it.
    "America/Santiago",
    "America/Havana",
    "Africa/Cairo",
    "America/Nuuk",
];

/// Minutes, hours, days and years, weeks from each of 7 days, and months from each of 31.
const CALENDARS_PER_ZONE: usize = 4 + 7 + 31;

/// Compares the first, the middle and the last nanosecond of each period in ten years. Without zones, it compares all.
fn compare(first_year: u16, zones: &[&str]) {
    let mut script = Command::new("python3")
        .args([concat!(env!("CARGO_MANIFEST_DIR"), "/periods/starts.py"), &first_year.to_string()])
        .args(zones)
        .stdout(Stdio::piped())
        .spawn()
        .expect("python3 must be installed");
    let (mut seen, mut calendars, mut periods) = (BTreeSet::new(), 0, 0);
    for line in BufReader::new(script.stdout.take().unwrap()).lines().map(Result::unwrap) {
        let mut words = line.split(' ');
        let mut word = || words.next().unwrap();
        let calendar =
            Calendar { time_zone: word().into(), period: period(word()), starts_on: word().parse().unwrap() };
        let starts: Vec<u64> = words.map(|start| start.parse().unwrap()).collect();
        assert!(starts.len() > 10, "{line}");
        for (start, end) in starts.iter().copied().zip(starts[1..].iter().copied()) {
            let last = Date(Date::from_seconds(end).0 - 1);
            for date in [Date::from_seconds(start), Date::from_seconds(start.midpoint(end)), last] {
                let bounds = calendar.bounds(date);
                assert_eq!((bounds.start, bounds.end), (start, end), "{calendar:?} at {date}");
            }
            periods += 1;
        }
        seen.insert(calendar.time_zone);
        calendars += 1;
    }
    assert!(script.wait().unwrap().success(), "starts.py has failed: run this test with `make test-periods`");
    assert!(seen.len() >= zones.len().max(1) && calendars == seen.len() * CALENDARS_PER_ZONE, "{calendars}, {seen:?}");
    figure(&format!("{periods} periods of {} zones in ten years from {first_year} equal zoneinfo's", seen.len()));
}

fn period(name: &str) -> Period {
    match name {
        "Minute" => Period::Minute,
        "Hour" => Period::Hour,
        "Day" => Period::Day,
        "Week" => Period::Week,
        "Month" => Period::Month,
        "Year" => Period::Year,
        _ => panic!("{name} is not a period"),
    }
}

#[test]
fn periods_of_ten_years_equal_those_of_zoneinfo() {
    compare(2024, if is_nightly() { &[] } else { &ZONES });
}

/// Samoa had no 30 December 2011.
#[test]
fn zone_skips_a_day_its_periods_equal_those_of_zoneinfo() {
    compare(2005, &["Pacific/Apia"]);
}
