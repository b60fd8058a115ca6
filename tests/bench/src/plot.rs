//! Draws decisions per second as an SVG, on a logarithmic scale.

use std::fmt::Write as _;

use super::report::{Figure, format_value};

const WIDTH: f64 = 860.0;
/// The x coordinates at which the scales begin and end.
const LEFT: f64 = 270.0;
const RIGHT: f64 = 780.0;
const ROW: f64 = 26.0;
const INK: &str = "#24292f";
const OURS: &str = "#2f6fb0";
const OTHERS: &str = "#9aa4af";

/// A logarithmic scale over whole powers of ten.
struct Scale {
    min: i32,
    max: i32,
}

impl Scale {
    fn of(values: impl Iterator<Item = f64> + Clone) -> Self {
        let min = values.clone().fold(f64::INFINITY, f64::min).max(1e-3).log10().floor() as i32;
        let max = values.fold(f64::NEG_INFINITY, f64::max).max(1e-3).log10().ceil() as i32;
        Self { min, max: max.max(min + 1) }
    }

    fn x(&self, value: f64) -> f64 {
        let share = (value.max(1e-3).log10() - f64::from(self.min)) / f64::from(self.max - self.min);
        LEFT + share.clamp(0.0, 1.0) * (RIGHT - LEFT)
    }
}

/// Draws the picture as SVG.
pub fn draw(rates: &[&Figure]) -> String {
    let mut svg = String::new();
    let rates_top = 64.0;
    let height = rates_top + ROW * rates.len() as f64 + 16.0;
    let mut out = |line: String| {
        svg.push_str(&line);
        svg.push('\n');
    };
    out(format!(
        r#"<svg xmlns="http://www.w3.org/2000/svg" viewBox="0 0 {WIDTH} {height}" width="{WIDTH}" height="{height}" font-family="system-ui, sans-serif" font-size="13" fill="{INK}">"#
    ));
    out(format!(r##"<rect width="{WIDTH}" height="{height}" fill="#ffffff"/>"##));
    out(text(16.0, 28.0, "start", 16, "Decisions per second, servers and load on one host"));
    let scale = Scale::of(rates.iter().flat_map(|figure| figure.runs.iter().copied()));
    out(axis(&scale, rates_top, ROW * rates.len() as f64));
    for (index, figure) in rates.iter().enumerate() {
        let top = rates_top + ROW * index as f64;
        let (middle, end) = (top + ROW / 2.0, scale.x(figure.median()));
        let colour = if figure.name.starts_with("Quorate") { OURS } else { OTHERS };
        out(text(LEFT - 10.0, middle + 4.5, "end", 13, &figure.name));
        out(format!(
            r#"<rect x="{LEFT}" y="{:.1}" width="{:.1}" height="{:.1}" fill="{colour}"/>"#,
            top + 4.0,
            end - LEFT,
            ROW - 8.0
        ));
        let (min, max) = figure.spread();
        out(line(scale.x(min), middle, scale.x(max), middle, INK));
        out(text(scale.x(max).max(end) + 8.0, middle + 4.5, "start", 13, &format_value(figure.median())));
    }
    out("</svg>".to_owned());
    svg
}

/// Draws lines at the powers of ten, with their values above.
fn axis(scale: &Scale, top: f64, height: f64) -> String {
    let mut svg = String::new();
    for power in scale.min..=scale.max {
        let value = 10f64.powi(power);
        let x = scale.x(value);
        let label = if value >= 1000.0 { format!("{:.0}k", value / 1000.0) } else { format!("{value}") };
        // Writing to memory cannot fail.
        let _ = writeln!(svg, "{}", line(x, top, x, top + height, "#d0d7de"));
        let _ = writeln!(svg, "{}", text(x, top - 6.0, "middle", 11, &label));
    }
    svg
}

fn text(x: f64, y: f64, anchor: &str, size: u32, words: &str) -> String {
    format!(r#"<text x="{x:.1}" y="{y:.1}" text-anchor="{anchor}" font-size="{size}">{words}</text>"#)
}

fn line(from_x: f64, from_y: f64, to_x: f64, to_y: f64, colour: &str) -> String {
    format!(
        r#"<line x1="{from_x:.1}" y1="{from_y:.1}" x2="{to_x:.1}" y2="{to_y:.1}" stroke="{colour}" stroke-width="1.5"/>"#
    )
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn every_row_is_drawn_in_the_chart() {
        let rates =
            [Figure::new("one", "decisions/s", vec![9000.0, 12_000.0]), Figure::new("two", "decisions/s", vec![3e5])];
        let svg = draw(&[&rates[0], &rates[1]]);
        assert!(svg.starts_with("<svg ") && svg.ends_with("</svg>\n"));
        for word in ["one", "two", "10,500", "300,000"] {
            assert!(svg.contains(word), "{word}");
        }
        assert!(!svg.contains("NaN") && !svg.contains("inf"), "{svg}");
    }
}
