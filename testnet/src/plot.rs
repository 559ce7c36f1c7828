//! Line plots as SVG: panels side by side, both axes logarithmic.

use std::fmt::Write as _;

const WIDTH: f64 = 960.0;
const HEIGHT: f64 = 470.0;
/// Width of a panel without its labels.
const PANEL: f64 = 360.0;
const TOP: f64 = 56.0;
const BOTTOM: f64 = 380.0;
/// Minimum distance between two labels of the horizontal axis.
const LABEL: f64 = 32.0;
/// Entries in a row of the legend.
const LEGEND_ROW: usize = 4;

/// One line of a panel.
#[derive(Clone, Debug, PartialEq)]
pub struct Line {
    /// Its name in the legend.
    pub name: &'static str,
    /// Its color, as `#rrggbb`.
    pub color: &'static str,
    /// One value per horizontal position. Values that are not positive are skipped.
    pub values: Vec<f64>,
}

/// One panel.
#[derive(Clone, Debug, PartialEq)]
pub struct Panel {
    /// The quantity on the vertical axis.
    pub title: &'static str,
    /// The quantity on the horizontal axis.
    pub along: &'static str,
    /// Positions on the horizontal axis, in ascending order.
    pub at: Vec<f64>,
    /// The lines.
    pub lines: Vec<Line>,
}

/// Draws up to two panels.
#[must_use]
pub fn svg(panels: &[Panel]) -> String {
    let width = if panels.len() > 1 { WIDTH } else { WIDTH / 2.0 };
    let mut text = format!(
        "<svg xmlns=\"http://www.w3.org/2000/svg\" viewBox=\"0 0 {width} {HEIGHT}\" font-family=\"sans-serif\" font-size=\"12\">\n\
         <rect width=\"{width}\" height=\"{HEIGHT}\" fill=\"white\"/>\n"
    );
    for (left, panel) in [70.0, 540.0].into_iter().zip(panels) {
        draw(&mut text, left, panel);
        legend(&mut text, left, &panel.lines);
    }
    text.push_str("</svg>\n");
    text
}

/// Returns the powers of ten that enclose the positive values.
fn decades(values: impl Iterator<Item = f64>) -> (i32, i32) {
    let logs: Vec<f64> = values.filter(|value| *value > 0.0).map(f64::log10).collect();
    let least = logs.iter().copied().fold(f64::INFINITY, f64::min);
    let most = logs.iter().copied().fold(f64::NEG_INFINITY, f64::max);
    if logs.is_empty() {
        return (0, 1);
    }
    let (low, high) = (least.floor() as i32, most.ceil() as i32);
    (low, high.max(low + 1))
}

/// Formats a power of ten, such as `1k` or `0.1`.
fn label(power: i32) -> String {
    match power {
        6.. => format!("{}M", 10_f64.powi(power - 6)),
        3..=5 => format!("{}k", 10_f64.powi(power - 3)),
        _ => format!("{}", 10_f64.powi(power)),
    }
}

fn draw(text: &mut String, left: f64, panel: &Panel) {
    let (low, high) = decades(panel.lines.iter().flat_map(|line| line.values.iter().copied()));
    let (first, last) = decades(panel.at.iter().copied());
    let x = |at: f64| left + (at.log10() - f64::from(first)) / f64::from(last - first) * PANEL;
    let y = |value: f64| BOTTOM - (value.log10() - f64::from(low)) / f64::from(high - low) * (BOTTOM - TOP);
    // Writing to a string does not fail.
    let _ = writeln!(
        text,
        "<text x=\"{left}\" y=\"{}\" font-size=\"14\" font-weight=\"bold\">{}</text>",
        TOP - 22.0,
        panel.title
    );
    for power in low..=high {
        let at = y(10_f64.powi(power));
        let name = label(power);
        let right = left + PANEL;
        let _ = writeln!(text, "<line x1=\"{left}\" y1=\"{at:.1}\" x2=\"{right}\" y2=\"{at:.1}\" stroke=\"#dddddd\"/>");
        let _ = writeln!(text, "<text x=\"{}\" y=\"{:.1}\" text-anchor=\"end\">{name}</text>", left - 6.0, at + 4.0);
    }
    let mut labelled = f64::NEG_INFINITY;
    for position in &panel.at {
        let at = x(*position);
        let _ = writeln!(text, "<line x1=\"{at:.1}\" y1=\"{TOP}\" x2=\"{at:.1}\" y2=\"{BOTTOM}\" stroke=\"#eeeeee\"/>");
        if at - labelled >= LABEL {
            labelled = at;
            let below = BOTTOM + 16.0;
            let _ = writeln!(text, "<text x=\"{at:.1}\" y=\"{below}\" text-anchor=\"middle\">{position:.0}</text>");
        }
    }
    let middle = left + PANEL / 2.0;
    let below = BOTTOM + 34.0;
    let _ = writeln!(text, "<text x=\"{middle}\" y=\"{below}\" text-anchor=\"middle\">{}</text>", panel.along);
    for Line { color, values, .. } in &panel.lines {
        let drawn = panel.at.iter().zip(values).filter(|(_, value)| **value > 0.0);
        let points: Vec<(f64, f64)> = drawn.map(|(at, value)| (x(*at), y(*value))).collect();
        let path: Vec<String> = points.iter().map(|(x, y)| format!("{x:.1},{y:.1}")).collect();
        let path = path.join(" ");
        let _ = writeln!(text, "<polyline points=\"{path}\" fill=\"none\" stroke=\"{color}\" stroke-width=\"2\"/>");
        for (x, y) in points {
            let _ = writeln!(text, "<circle cx=\"{x:.1}\" cy=\"{y:.1}\" r=\"3\" fill=\"{color}\"/>");
        }
    }
}

fn legend(text: &mut String, left: f64, lines: &[Line]) {
    for (at, line) in lines.iter().enumerate() {
        let x = left + PANEL / LEGEND_ROW as f64 * (at % LEGEND_ROW) as f64;
        let y = BOTTOM + 58.0 + 18.0 * (at / LEGEND_ROW) as f64;
        let _ = writeln!(text, "<rect x=\"{x}\" y=\"{}\" width=\"18\" height=\"4\" fill=\"{}\"/>", y - 5.0, line.color);
        let _ = writeln!(text, "<text x=\"{}\" y=\"{y}\">{}</text>", x + 24.0, line.name);
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn an_axis_covers_its_values_with_whole_powers_of_ten() {
        assert_eq!(decades([3.0, 250.0, 0.0].into_iter()), (0, 3));
        assert_eq!(decades([100.0].into_iter()), (2, 3));
        assert_eq!(decades([0.02].into_iter()), (-2, -1));
        assert_eq!(decades(std::iter::empty()), (0, 1));
        assert_eq!([label(-1), label(2), label(4), label(6)], ["0.1", "100", "10k", "1M"]);
    }
}
