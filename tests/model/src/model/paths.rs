//! Path templates, by the two readings that differ most. The product also tries those between them, which matter only for a
//! path with several oddities.

/// Whether a template matches the literal reading of a path, and the normalized one.
pub fn readings_match(template: &str, path: &str) -> [bool; 2] {
    let pattern: Vec<_> = template.split('/').filter(|segment| !segment.is_empty()).collect();
    let path = path.split(['?', '#']).next().unwrap();
    [literal(path), normalized(path)].map(|segments| matches(&pattern, &segments))
}

fn literal(path: &str) -> Vec<String> {
    path.split('/').filter(|segment| !segment.is_empty()).map(decoded).collect()
}

fn normalized(path: &str) -> Vec<String> {
    let mut segments = Vec::new();
    for segment in decoded(path).split('/') {
        match segment.split(';').next().unwrap() {
            "" | "." => {}
            ".." => drop(segments.pop()),
            name => segments.push(name.to_owned()),
        }
    }
    segments
}

/// Only for escapes of ASCII.
fn decoded(text: &str) -> String {
    let Some((before, after)) = text.split_once('%') else { return text.to_owned() };
    match after.get(..2).and_then(|hex| u8::from_str_radix(hex, 16).ok()) {
        Some(byte) => format!("{before}{}{}", char::from(byte), decoded(&after[2..])),
        None => format!("{before}%{}", decoded(after)),
    }
}

fn matches(pattern: &[&str], segments: &[String]) -> bool {
    match (pattern, segments) {
        (["**"], _) | ([], []) => true,
        ([first, pattern @ ..], [segment, segments @ ..]) => {
            (first.starts_with(['*', '{']) || first.eq_ignore_ascii_case(segment)) && matches(pattern, segments)
        }
        _ => false,
    }
}
