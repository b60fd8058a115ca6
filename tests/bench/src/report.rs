//! Computes figures, and formats them: as a table for the terminal, and as `results.json`.

use std::fmt::Write as _;
use std::path::Path;

use quorate_harness::files::target_folder;
use serde_json::{Value, json};

/// A figure that was measured in one or more runs.
#[derive(Clone, Debug, PartialEq)]
pub struct Figure {
    pub name: String,
    pub unit: &'static str,
    /// The value of each run.
    pub runs: Vec<f64>,
}

/// The median. For an even number of values it is the mean of the two in the middle; for none it is 0.
pub fn median(values: &[f64]) -> f64 {
    let mut sorted = values.to_vec();
    sorted.sort_by(f64::total_cmp);
    let middle = sorted.len() / 2;
    match (sorted.get(middle), sorted.len() % 2) {
        (None, _) => 0.0,
        (Some(value), 1) => *value,
        (Some(value), _) => f64::midpoint(sorted[middle - 1], *value),
    }
}

/// The smallest value such that at least this share of all values is not larger. The values must be sorted.
pub fn percentile(sorted: &[f64], share: f64) -> f64 {
    let place = (sorted.len() as f64 * share).ceil() as usize;
    sorted.get(place.clamp(1, sorted.len().max(1)) - 1).copied().unwrap_or(0.0)
}

impl Figure {
    /// Creates a figure from the values of one or more runs.
    pub fn new(name: impl Into<String>, unit: &'static str, runs: Vec<f64>) -> Self {
        Self { name: name.into(), unit, runs }
    }

    /// Creates a figure in MiB, the unit of Kubernetes' limits, from values in bytes.
    pub fn mebibytes(name: impl Into<String>, bytes: &[u64]) -> Self {
        Self::new(name, "MiB", bytes.iter().map(|bytes| *bytes as f64 / f64::from(1 << 20)).collect())
    }

    /// The median of all runs.
    pub fn median(&self) -> f64 {
        median(&self.runs)
    }

    /// The smallest and the largest value.
    pub fn spread(&self) -> (f64, f64) {
        let min = self.runs.iter().copied().fold(f64::INFINITY, f64::min);
        (min, self.runs.iter().copied().fold(f64::NEG_INFINITY, f64::max))
    }
}

/// A new figure from two of `figures`. Each of its runs combines their runs of the same round.
pub fn combine(
    figures: &[Figure],
    name: &str,
    unit: &'static str,
    of: [&str; 2],
    how: impl Fn(f64, f64) -> f64,
) -> Figure {
    let [first, second] = of.map(|name| {
        &figures.iter().find(|figure| figure.name == name).unwrap_or_else(|| panic!("no figure is named {name}")).runs
    });
    Figure::new(name, unit, first.iter().zip(second).map(|(first, second)| how(*first, *second)).collect())
}

/// The figure "OF / BY".
pub fn ratio(figures: &[Figure], of: &str, by: &str) -> Figure {
    combine(figures, &format!("{of} / {by}"), "ratio", [of, by], |of, by| of / by)
}

/// Replaces the figures of one part in `results.json`.
pub fn write_results(part: &str, figures: &[Figure]) -> Result<(), String> {
    let dir = target_folder().join("bench");
    std::fs::create_dir_all(&dir).map_err(|error| format!("{}: {error}", dir.display()))?;
    let path = dir.join("results.json");
    let earlier = std::fs::read(&path).ok().and_then(|bytes| serde_json::from_slice(&bytes).ok());
    write(&path, &format!("{:#}\n", results(earlier.unwrap_or_default(), part, figures)))
}

fn results(mut entries: Vec<Value>, part: &str, figures: &[Figure]) -> Value {
    entries.retain(|entry| entry["part"].as_str().is_some_and(|other| other != part));
    entries.extend(figures.iter().map(|figure| {
        json!({"part": part, "name": figure.name, "value": figure.median(), "unit": figure.unit, "runs": figure.runs})
    }));
    entries.into()
}

pub fn write(path: &Path, text: &str) -> Result<(), String> {
    std::fs::write(path, text).map_err(|error| format!("{}: {error}", path.display()))?;
    println!("written: {}", path.display());
    Ok(())
}

/// A Markdown table with aligned columns, so that it is readable in a terminal too.
pub fn table(figures: &[Figure]) -> String {
    let rows: Vec<[String; 4]> = figures
        .iter()
        .map(|figure| {
            let (min, max) = figure.spread();
            let spread = if figure.runs.len() > 1 {
                format!("{} to {}", format_value(min), format_value(max))
            } else {
                String::new()
            };
            [figure.name.clone(), format_value(figure.median()), figure.unit.to_owned(), spread]
        })
        .collect();
    let head = ["", "median", "", "least to most"].map(str::to_owned);
    let width = |column: usize| rows.iter().chain([&head]).map(|row| row[column].chars().count()).max().unwrap_or(0);
    let widths = [width(0), width(1), width(2), width(3)];
    let mut text = String::new();
    let mut line = |[name, value, unit, spread]: &[String; 4]| {
        let [a, b, c, d] = widths;
        // Writing to memory cannot fail.
        let _ = writeln!(text, "| {name:<a$} | {value:>b$} | {unit:<c$} | {spread:<d$} |");
    };
    line(&head);
    let [a, b, c, d] = widths.map(|width| "-".repeat(width));
    line(&[a, format!("{}:", &b[1..]), c, d]);
    rows.iter().for_each(&mut line);
    text
}

/// Formats a value with three significant digits, or with separated thousands.
pub fn format_value(value: f64) -> String {
    match value.abs() {
        _ if value < 0.0 => format!("-{}", format_value(-value)),
        size if size >= 1000.0 => {
            let digits = format!("{value:.0}");
            let groups = digits.as_bytes().rchunks(3).rev().map(|group| String::from_utf8_lossy(group).into_owned());
            groups.collect::<Vec<_>>().join(",")
        }
        size if size >= 100.0 => format!("{value:.0}"),
        size if size >= 10.0 => format!("{value:.1}"),
        size if size >= 1.0 => format!("{value:.2}"),
        _ => format!("{value:.3}"),
    }
}

/// Formats a whole number with separated thousands.
pub fn format_count(count: u32) -> String {
    if count < 1000 { count.to_string() } else { format_value(count.into()) }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn median_and_percentiles_are_computed() {
        assert!((median(&[3.0, 1.0, 2.0]) - 2.0).abs() < 1e-9);
        assert!((median(&[4.0, 1.0]) - 2.5).abs() < 1e-9);
        let sorted: Vec<f64> = (1..=1000).map(f64::from).collect();
        for (share, value) in [(0.5, 500.0), (0.99, 990.0), (0.999, 999.0), (1.0, 1000.0)] {
            assert!((percentile(&sorted, share) - value).abs() < 1e-9, "{share}");
        }
        assert!((percentile(&[7.0], 0.5) - 7.0).abs() < 1e-9);
        assert!(percentile(&[], 0.5).abs() < 1e-9);
    }

    #[test]
    fn figures_are_formatted_with_three_digits() {
        for (value, text) in
            [(1_234_567.4, "1,234,567"), (999.6, "1000"), (123.4, "123"), (12.34, "12.3"), (0.3456, "0.346")]
        {
            assert_eq!(format_value(value), text);
        }
    }

    #[test]
    fn ratio_divides_runs_of_the_same_round() {
        let figures = [Figure::new("a", "", vec![10.0, 30.0]), Figure::new("b", "", vec![5.0, 10.0])];
        assert_eq!(ratio(&figures, "a", "b"), Figure::new("a / b", "ratio", vec![2.0, 3.0]));
    }

    #[test]
    fn results_get_the_medians_of_a_part_and_keep_other_parts() {
        let figures = [Figure::new("bare axum", "decisions/s", vec![3.0, 1.0, 2.0])];
        let entry =
            json!({"part": "peers", "name": "bare axum", "value": 2.0, "unit": "decisions/s", "runs": [3.0, 1.0, 2.0]});
        let earlier = vec![json!({"part": "peers"}), json!({"part": "idle"})];
        assert_eq!(results(earlier, "peers", &figures), json!([{"part": "idle"}, entry]));
        assert!(
            table(&figures).contains("| bare axum |   2.00 | decisions/s | 1.00 to 3.00  |"),
            "{}",
            table(&figures)
        );
    }
}
