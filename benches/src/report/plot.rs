//! Bar charts as plain SVG: one bar per side, with the range of its values and the target. Names
//! and values are text beside the bars, so that they are readable at any width.

use super::figures::Side;
use super::page::escape;
use crate::store::table::{least, mid, most, short};
use std::fmt::Write as _;

/// Maximum length of a bar in SVG units.
const BAR: f64 = 100.0;

/// A line for each side, with a common scale that starts at zero.
pub(super) fn bars(sides: &[Side], unit: &str) -> String {
    let values = sides.iter().flat_map(|side| side.values.iter().copied().chain(bound(side)));
    let all = values.fold(0.0, f64::max);
    let at = |value: f64| if all > 0.0 { BAR * value.max(0.0) / all } else { 0.0 };
    let mut text = "<div class=\"bars\">".to_owned();
    for side in sides {
        let class = if side.name == "ours" { "ours" } else { "peer" };
        let middle = mid(&side.values);
        let _ = write!(
            text,
            "<span>{}</span><svg viewBox=\"0 0 {BAR} 10\" preserveAspectRatio=\"none\" aria-hidden=\"true\">\
             <rect class=\"{class}\" width=\"{:.1}\" height=\"10\"/><path d=\"M{:.1} 5H{:.1}\"/>",
            escape(&side.name),
            at(middle).max(0.5),
            at(least(&side.values)),
            at(most(&side.values)),
        );
        if let Some(bound) = bound(side) {
            let _ = write!(text, "<path class=\"bound\" d=\"M{:.1} 0V10\"/>", at(bound));
        }
        let _ = write!(text, "</svg><b>{} {}</b>{}", short(middle), escape(unit), promise(side));
    }
    text.push_str("</div>");
    text
}

/// The target of a side, and whether it is met.
fn promise(side: &Side) -> String {
    let (class, mark) = match (side.promise.is_empty(), side.missed) {
        (true, _) => return "<i></i>".to_owned(),
        (false, true) => ("missed", "✗"),
        (false, false) => ("held", "✓"),
    };
    format!("<i class=\"{class}\">{mark} {}</i>", escape(&side.promise))
}

/// The number in a target such as `<= 1,000 ms` or `floor 0.5 s, aim 0.1 s`; `None` if the target
/// is a ratio between sides.
fn bound(side: &Side) -> Option<f64> {
    let relation = side.promise.split_once("<=").or_else(|| side.promise.split_once(">="));
    let text = relation.map(|(_, text)| text).or_else(|| side.promise.strip_prefix("floor"))?;
    let text = text.trim_start().replace(',', "");
    let end = text.find(|one: char| !one.is_ascii_digit() && one != '.').unwrap_or(text.len());
    let compares = text[end..].starts_with('x');
    text[..end].parse().ok().filter(|_| !compares)
}

#[cfg(test)]
mod tests {
    use super::*;

    fn side(name: &str, values: &[f64], promise: &str) -> Side {
        let (name, promise) = (name.to_owned(), promise.to_owned());
        Side { name, values: values.to_vec(), promise, missed: false }
    }

    #[test]
    fn bars_are_as_long_as_their_medians() {
        let sides = [side("ours", &[50.0, 100.0, 25.0], ""), side("<x>", &[10.0], ">= 3x")];
        let drawn = bars(&sides, "ms");
        assert!(drawn.contains("class=\"ours\" width=\"50.0\""), "{drawn}");
        assert!(drawn.contains("M25.0 5H100.0"), "{drawn}");
        assert!(drawn.contains("width=\"10.0\"") && drawn.contains("&lt;x&gt;"), "{drawn}");
        assert!(!drawn.contains("bound"), "{drawn}");
        assert!(
            bars(&[side("ours", &[0.0], "")], "").contains("width=\"0.5\""),
            "no division by zero"
        );
    }

    #[test]
    fn the_scale_includes_the_target() {
        let drawn = bars(&[side("ours", &[500.0], "p99 <= 1,000 ms")], "ms");
        assert!(drawn.contains("width=\"50.0\"") && drawn.contains("\"M100.0 0V10\""), "{drawn}");
        assert!(
            drawn.contains("<b>500 ms</b><i class=\"held\">✓ p99 &lt;= 1,000 ms</i>"),
            "{drawn}"
        );
        let drawn = bars(&[side("ours", &[4000.0], "floor 2,000/s, aim 10,000/s")], "/s");
        assert!(drawn.contains("\"M50.0 0V10\""), "{drawn}");
    }
}
