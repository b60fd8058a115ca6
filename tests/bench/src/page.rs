//! Writes the tables of the documentation.
//!
//! Each part has a template in `tests/bench/tables`. There `{NAME}` stands for the median of the figure with that name,
//! and `{NAME ~}` for the median with the least and the most of all runs.

use quorate_harness::files::{repository_path, repository_text};

use crate::report::{Figure, format_count, format_value, write};
use crate::{Options, Part, host, plot};

pub const PATH: &str = "docs/benchmarks.md";

/// The part's table. The command and the hardware follow it, unless the page names the same at its top.
pub fn section(part: Part, options: Options, figures: &[Figure]) -> Result<String, String> {
    let (name, Options { runs, seconds }) = (part.name(), options);
    let table = render(&template(part), figures).map_err(|why| format!("tests/bench/tables/{name}.md: {why}"))?;
    let hardware = host::hardware()?;
    if repository_text(PATH).contains(&format!("`make bench RUNS={runs} SECONDS={seconds}` on {hardware}")) {
        return Ok(table);
    }
    let length = match part {
        Part::Growth | Part::Operator | Part::Reports => String::new(),
        Part::Apply | Part::Failures | Part::Memory | Part::Replay => format!(" RUNS={runs}"),
        _ => format!(" RUNS={runs} SECONDS={seconds}"),
    };
    Ok(format!("{table}\n`make bench ONLY={name}{length}` on {hardware}.\n"))
}

/// Replaces the part's section of the page. The part `peers` also has a chart.
pub fn publish(part: Part, section: &str, figures: &[Figure]) -> Result<(), String> {
    if matches!(part, Part::Peers) {
        let rates: Vec<_> = figures.iter().filter(|figure| figure.unit == "decisions/s").collect();
        write(&repository_path("docs/benchmarks.svg"), &plot::draw(&rates))?;
    }
    write(&repository_path(PATH), &replace_section(&repository_text(PATH), &part.name(), section)?)
}

fn template(part: Part) -> String {
    repository_text(&format!("tests/bench/tables/{}.md", part.name()))
}

fn render(template: &str, figures: &[Figure]) -> Result<String, String> {
    let mut pieces = template.split('{');
    let mut text = pieces.next().unwrap_or_default().to_owned();
    for piece in pieces {
        let (placeholder, rest) = piece.split_once('}').ok_or("a { is not closed")?;
        let name = placeholder.trim_end_matches(" ~");
        let figure = figures.iter().find(|figure| figure.name == name);
        let figure = figure.ok_or_else(|| format!("no figure is named {name:?}"))?;
        let (median, (min, max)) = (rounded(figure.median()), figure.spread());
        if name == placeholder || figure.runs.len() == 1 {
            text.push_str(&median);
        } else {
            text.extend([&median, " (", &rounded(min), " to ", &rounded(max), ")"]);
        }
        text.push_str(rest);
    }
    Ok(text)
}

/// Counts are exact. Other values have at most three significant digits, because runs differ by more than that.
fn rounded(value: f64) -> String {
    if value.fract() == 0.0 && (0.0..10_000.0).contains(&value) {
        return format_count(value as u32);
    }
    if value.abs() < 1.0 {
        return format!("{value:.2}");
    }
    let step = 10f64.powf(value.abs().log10().floor() - 2.0);
    format_value((value / step).round() * step)
}

fn replace_section(page: &str, part: &str, section: &str) -> Result<String, String> {
    let (begin, end) = (format!("<!-- written by make bench: {part} -->\n"), format!("<!-- end of {part} -->"));
    let missing = |marker: &str| format!("{PATH} lacks the line {}; restore it", marker.trim());
    let (before, rest) = page.split_once(&begin).ok_or_else(|| missing(&begin))?;
    let (_, after) = rest.split_once(&end).ok_or_else(|| missing(&end))?;
    Ok(format!("{before}{begin}{section}{end}{after}"))
}

#[cfg(test)]
mod tests {
    use clap::ValueEnum as _;

    use super::*;

    #[test]
    fn template_gets_medians_and_spreads_of_known_figures() {
        let figures = [Figure::new("a", "/s", vec![32_705.0, 0.456, 40_000.0]), Figure::new("b", "", vec![0.0])];
        assert_eq!(render("| {a} | {a ~} | {b ~} |", &figures).unwrap(), "| 32,700 | 32,700 (0.46 to 40,000) | 0 |");
        assert_eq!(render("{c}", &figures).unwrap_err(), r#"no figure is named "c""#);
    }

    #[test]
    fn every_part_has_a_template_and_replaces_only_its_own_section() {
        let mut page = repository_text(PATH);
        assert!(Part::value_variants().iter().all(|part| template(*part).contains('{')));
        let published = || Part::value_variants().iter().filter(|part| part.is_published());
        for part in published() {
            page = replace_section(&page, &part.name(), "NEW\n").unwrap();
        }
        assert_eq!(page.matches("-->\nNEW\n<!-- end").count(), published().count());
        assert!(replace_section("# A\n", "peers", "").is_err());
    }
}
