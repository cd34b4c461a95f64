//! Metrics of one kind of object: a value for each object, or the sum over all of them.

use std::borrow::{Borrow, Cow};

use super::text::{MetricKind, MetricsText, ScrapeResult};

pub(super) struct Metric<T: 'static> {
    /// Without the prefix of the page.
    pub name: &'static str,
    pub kind: MetricKind,
    pub help: &'static str,
    /// `NAN` if it is unknown.
    pub value: fn(&T) -> f64,
}

/// Metrics that a request selects together, by this name.
pub(super) struct MetricFamily<T: 'static> {
    pub name: &'static str,
    pub metrics: &'static [Metric<T>],
}

/// An object with the labels that name it.
pub(super) struct Labelled<'t, O> {
    /// A label before that of the name, such as the virtual host.
    pub within: Option<(&'static str, &'t str)>,
    /// The kind of the object, and its name.
    pub name: (&'static str, Cow<'t, str>),
    pub object: O,
}

/// The sum of each metric over many objects.
pub(super) struct MetricSums<T: 'static> {
    metrics: Vec<(&'static Metric<T>, f64)>,
}

pub(super) const fn counter<T: 'static>(
    name: &'static str,
    help: &'static str,
    value: fn(&T) -> f64,
) -> Metric<T> {
    let kind = MetricKind::Counter;
    Metric {
        name,
        kind,
        help,
        value,
    }
}

pub(super) const fn gauge<T: 'static>(
    name: &'static str,
    help: &'static str,
    value: fn(&T) -> f64,
) -> Metric<T> {
    let kind = MetricKind::Gauge;
    Metric {
        name,
        kind,
        help,
        value,
    }
}

impl<T: 'static> Metric<T> {
    pub fn begin(&self, prefix: &str, out: &mut MetricsText<'_>) {
        out.begin((prefix, self.name), self.kind, self.help);
    }
}

impl<T: 'static> MetricSums<T> {
    pub fn new(families: &'static [MetricFamily<T>]) -> MetricSums<T> {
        let metrics = families.iter().flat_map(|family| family.metrics);
        MetricSums {
            metrics: metrics.map(|metric| (metric, 0.0)).collect(),
        }
    }

    pub fn add(&mut self, object: &T) {
        for (metric, sum) in &mut self.metrics {
            *sum += (metric.value)(object);
        }
    }

    pub fn write(&self, prefix: &str, out: &mut MetricsText<'_>) -> ScrapeResult {
        for (metric, sum) in &self.metrics {
            metric.begin(prefix, out);
            out.sample(&[], *sum)?;
        }
        Ok(())
    }
}

impl<'t, O> Labelled<'t, O> {
    pub fn new(kind: &'static str, name: impl Into<Cow<'t, str>>, object: O) -> Labelled<'t, O> {
        Labelled {
            within: None,
            name: (kind, name.into()),
            object,
        }
    }

    pub fn sample(&self, value: f64, out: &mut MetricsText<'_>) -> ScrapeResult {
        let name = (self.name.0, &*self.name.1);
        match self.within {
            None => out.sample(&[name], value),
            Some(within) => out.sample(&[within, name], value),
        }
    }
}

/// Writes the metrics of each object.
pub(super) fn write_each<T: 'static, O: Borrow<T>>(
    prefix: &str,
    families: impl Iterator<Item = &'static MetricFamily<T>>,
    objects: &[Labelled<'_, O>],
    out: &mut MetricsText<'_>,
) -> ScrapeResult {
    for metric in families.flat_map(|family| family.metrics) {
        metric.begin(prefix, out);
        for labelled in objects {
            labelled.sample((metric.value)(labelled.object.borrow()), out)?;
        }
    }
    Ok(())
}
