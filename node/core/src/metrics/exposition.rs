//! The two text formats of `/metrics`, and content negotiation between them.

use std::fmt::Write as _;

/// A text format of metrics.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Format {
    /// Prometheus text, version 0.0.4, which every tool reads.
    Prometheus,
    /// OpenMetrics 1.0.
    OpenMetrics,
}

impl Format {
    /// Returns the format that an `Accept` header prefers; Prometheus text if it names neither.
    pub fn wanted(accept: &str) -> Self {
        let open = quality(accept, "application/openmetrics-text");
        if open > 0.0 && open >= quality(accept, "text/plain") { Self::OpenMetrics } else { Self::Prometheus }
    }

    /// Returns the `Content-Type` of the format.
    pub(crate) const fn content_type(self) -> &'static str {
        match self {
            Self::Prometheus => "text/plain; version=0.0.4; charset=utf-8",
            Self::OpenMetrics => "application/openmetrics-text; version=1.0.0; charset=utf-8",
        }
    }

    /// Converts OpenMetrics text to this format.
    pub fn text(self, open_metrics: String) -> String {
        match self {
            Self::Prometheus => prometheus_text(&open_metrics),
            Self::OpenMetrics => open_metrics,
        }
    }
}

/// Returns the highest quality that an `Accept` header gives to a media type; 0 if it does not name
/// it.
fn quality(accept: &str, media_type: &str) -> f64 {
    let of = |range: &str| {
        let mut parts = range.split(';').map(str::trim);
        let named = parts.next().is_some_and(|name| name.eq_ignore_ascii_case(media_type));
        named.then(|| parts.find_map(|part| part.strip_prefix("q=")?.parse().ok()).unwrap_or(1.0))
    };
    accept.split(',').filter_map(of).fold(0.0, f64::max)
}

/// Converts OpenMetrics to Prometheus text, which keeps counter and info suffixes in comments and
/// has no unit lines or end marker.
fn prometheus_text(open_metrics: &str) -> String {
    let mut text = String::with_capacity(open_metrics.len());
    let mut help = None;
    for line in open_metrics.lines() {
        let words: Vec<&str> = line.splitn(4, ' ').collect();
        match words.as_slice() {
            ["#", "HELP", _, about] => help = Some(*about),
            ["#", "TYPE", name, kind] => {
                let (suffix, kind) = match *kind {
                    "counter" => ("_total", "counter"),
                    "info" => ("_info", "gauge"),
                    "unknown" => ("", "untyped"),
                    kind => ("", kind),
                };
                if let Some(about) = help.take() {
                    // Writing into a string cannot fail.
                    let _ = writeln!(text, "# HELP {name}{suffix} {about}");
                }
                let _ = writeln!(text, "# TYPE {name}{suffix} {kind}");
            }
            ["#", ..] => {}
            _ => text.extend([line, "\n"]),
        }
    }
    text
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn open_metrics_is_for_those_who_ask_for_it() {
        for (accept, format) in [
            ("", Format::Prometheus),
            ("*/*", Format::Prometheus),
            ("text/plain", Format::Prometheus),
            ("application/openmetrics-text; version=1.0.0", Format::OpenMetrics),
            ("application/openmetrics-text;q=0", Format::Prometheus),
            ("application/openmetrics-text;q=0.2, text/plain;version=0.0.4;q=0.7", Format::Prometheus),
            // Prometheus 2.42
            (
                "application/openmetrics-text;version=1.0.0,application/openmetrics-text;version=0.0.1;q=0.75,\
                 text/plain;version=0.0.4;q=0.5,*/*;q=0.1",
                Format::OpenMetrics,
            ),
        ] {
            assert_eq!(Format::wanted(accept), format, "{accept}");
        }
    }

    #[test]
    fn names_in_comments_are_those_of_the_samples() {
        let open = "# HELP build About # this.\n# TYPE build info\nbuild_info{a=\"b c\"} 1\n\
                    # HELP sent_bytes Sent.\n# TYPE sent_bytes counter\n# UNIT sent_bytes bytes\nsent_bytes_total 3\n\
                    # HELP height Height.\n# TYPE height gauge\nheight 7\n# EOF\n";
        let expected = "# HELP build_info About # this.\n# TYPE build_info gauge\nbuild_info{a=\"b c\"} 1\n\
                        # HELP sent_bytes_total Sent.\n# TYPE sent_bytes_total counter\nsent_bytes_total 3\n\
                        # HELP height Height.\n# TYPE height gauge\nheight 7\n";
        assert_eq!(Format::Prometheus.text(open.to_owned()), expected);
        assert_eq!(Format::OpenMetrics.text(open.to_owned()), open);
    }
}
