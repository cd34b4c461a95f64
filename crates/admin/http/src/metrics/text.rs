//! Prometheus' text format, version 0.0.4, written while the server reads its counters.
//!
//! The library `prometheus-client` does not fit: it writes OpenMetrics, where names of counters have
//! no `_total`, it writes other limits of histograms than RabbitMQ, and it keeps all series in
//! memory.

use std::fmt::{self, Write};

use server::mailbox::LoopEnded;
use terminal::say::is_hidden;
use thiserror::Error;

pub(super) const CONTENT_TYPE: &str = "text/plain; version=0.0.4";
/// Text is sent in pieces of about this size.
const PIECE_BYTES: usize = 64 << 10;

/// Names and values.
pub(super) type Labels<'a> = &'a [(&'a str, &'a str)];

#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub(super) enum MetricKind {
    Counter,
    Gauge,
    Histogram,
    Untyped,
}

/// The rest of the text is not sent: the client has gone or does not read, or the server no longer
/// leads.
#[derive(Clone, Copy, PartialEq, Eq, Debug, Error)]
#[error("the metrics are incomplete")]
pub(super) struct ScrapeAborted;

impl From<LoopEnded> for ScrapeAborted {
    fn from(_: LoopEnded) -> ScrapeAborted {
        ScrapeAborted
    }
}

pub(super) type ScrapeResult = Result<(), ScrapeAborted>;

pub(super) struct MetricsText<'a> {
    text: String,
    /// Of the current metric.
    name: String,
    send: &'a mut dyn FnMut(String) -> ScrapeResult,
}

impl<'a> MetricsText<'a> {
    pub fn new(send: &'a mut dyn FnMut(String) -> ScrapeResult) -> MetricsText<'a> {
        MetricsText {
            text: String::new(),
            name: String::new(),
            send,
        }
    }

    /// Begins a metric. Its samples follow, all of them: the format does not allow others between.
    pub fn begin(&mut self, (prefix, name): (&str, &str), kind: MetricKind, help: &str) {
        self.name.clear();
        self.name.push_str(prefix);
        self.name.push_str(name);
        self.write(format_args!(
            "# TYPE {prefix}{name} {kind}\n# HELP {prefix}{name} {help}\n"
        ));
    }

    /// A line for people, which Prometheus skips.
    pub fn comment(&mut self, text: &str) {
        self.write(format_args!("# {text}\n"));
    }

    /// Writes a gauge that has one sample, without labels.
    pub fn gauge(&mut self, name: (&str, &str), help: &str, value: f64) -> ScrapeResult {
        self.begin(name, MetricKind::Gauge, help);
        self.sample(&[], value)
    }

    /// Writes a counter that has one sample, without labels.
    pub fn counter(&mut self, name: (&str, &str), help: &str, value: f64) -> ScrapeResult {
        self.begin(name, MetricKind::Counter, help);
        self.sample(&[], value)
    }

    /// A value that is not a number is unknown, and left out.
    pub fn sample(&mut self, labels: Labels<'_>, value: f64) -> ScrapeResult {
        self.part("", labels, value)
    }

    /// A sample of a histogram, whose name has a suffix.
    pub fn part(&mut self, suffix: &str, labels: Labels<'_>, value: f64) -> ScrapeResult {
        if value.is_nan() {
            return Ok(());
        }
        self.text.push_str(&self.name);
        self.text.push_str(suffix);
        for (number, (name, value)) in labels.iter().enumerate() {
            let before = if number == 0 { '{' } else { ',' };
            let value = LabelValue(value);
            self.write(format_args!("{before}{name}=\"{value}\""));
        }
        let after = if labels.is_empty() { "" } else { "}" };
        self.write(format_args!("{after} {value}\n"));
        match self.text.len() < PIECE_BYTES {
            true => Ok(()),
            false => self.flush(),
        }
    }

    /// Sends what is written.
    pub fn flush(&mut self) -> ScrapeResult {
        (self.send)(std::mem::take(&mut self.text))
    }

    fn write(&mut self, text: fmt::Arguments<'_>) {
        self.text.write_fmt(text).expect("a string");
    }
}

impl fmt::Display for MetricKind {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(match self {
            MetricKind::Counter => "counter",
            MetricKind::Gauge => "gauge",
            MetricKind::Histogram => "histogram",
            MetricKind::Untyped => "untyped",
        })
    }
}

/// Names of queues and clients can contain any character. The format has an escape for the line break
/// only, so another hidden character becomes the text `\u{202e}`. So does the backslash of a name that
/// contains `\u{` itself: different names must be different series.
struct LabelValue<'a>(&'a str);

impl fmt::Display for LabelValue<'_> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let mut written = 0;
        for (at, c) in self.0.char_indices() {
            if !matches!(c, '\\' | '"') && !is_hidden(c) {
                continue;
            }
            f.write_str(&self.0[written..at])?;
            written = at + c.len_utf8();
            match c {
                '"' => f.write_str("\\\"")?,
                '\n' => f.write_str("\\n")?,
                '\\' if !self.0[written..].starts_with("u{") => f.write_str("\\\\")?,
                _ => write!(f, "\\{}", c.escape_unicode())?,
            }
        }
        f.write_str(&self.0[written..])
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn labels_are_escaped_and_unknown_values_left_out() {
        let mut sent = String::new();
        let mut send = |text: String| {
            sent.push_str(&text);
            Ok(())
        };
        let mut out = MetricsText::new(&mut send);
        out.begin(("a_", "size"), MetricKind::Gauge, "How long it is");
        out.sample(&[], 5.0).unwrap();
        out.sample(&[("queue", "a\"b\\c\nd\\"), ("vhost", "/")], 0.5)
            .unwrap();
        out.sample(&[("queue", "new")], f64::NAN).unwrap();
        out.part("_count", &[], 12_345_678_901_234.0).unwrap();
        out.flush().unwrap();
        let expected = r#"# TYPE a_size gauge
# HELP a_size How long it is
a_size 5
a_size{queue="a\"b\\c\nd\\",vhost="/"} 0.5
a_size_count 12345678901234
"#;
        assert_eq!(sent, expected);
    }

    #[test]
    fn hidden_characters_become_text_and_names_stay_different() {
        let shown = |name: &str| LabelValue(name).to_string();
        assert_eq!(shown("订\u{202e}\r单"), r"订\\u{202e}\\u{d}单");
        assert_eq!(shown(r"\u{202e}"), r"\\u{5c}u{202e}");
        let parts = ["", "\\", "u{", "1b}", "5c}", "\u{1b}", "\n", "n"];
        let mut names = std::collections::BTreeSet::from([String::new()]);
        for _ in 0..5 {
            let longer = names
                .iter()
                .flat_map(|name| parts.map(|part| format!("{name}{part}")));
            names = longer.collect();
        }
        let labels: std::collections::BTreeSet<_> = names.iter().map(|name| shown(name)).collect();
        assert_eq!(labels.len(), names.len());
        assert!(!labels.iter().any(|label| label.contains(is_hidden)));
    }
}
