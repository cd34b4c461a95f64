//! The export's thread: makes batches, sends one at a time, and retries.

use std::sync::Arc;
use std::time::Duration;

use bytes::Bytes;
use tokio::time::{Instant, timeout, timeout_at};

use crate::answer::ExportOutcome;
use crate::collector::Collector;
use crate::queue::StepQueue;
use crate::request::RequestWriter;
use crate::settings::SpanSettings;
use crate::steps;

/// The pause after a failure doubles from the first to the longest.
const FIRST_PAUSE: Duration = Duration::from_millis(250);
const LONGEST_PAUSE: Duration = Duration::from_secs(8);
/// A collector may ask for a longer pause, up to this.
const ASKED_PAUSE_MAX: Duration = Duration::from_secs(300);
/// The least time between two warnings.
const WARNING_GAP: Duration = Duration::from_secs(60);

pub(crate) struct Exporter {
    settings: Arc<SpanSettings>,
    queue: Arc<StepQueue>,
    collector: Collector,
    writer: RequestWriter,
    pause: Duration,
    /// No request is sent before this time, except at the stop.
    resumes: Option<Instant>,
    warned: Option<Instant>,
    /// The dropped spans at the latest warning.
    reported: u64,
}

impl Exporter {
    pub fn new(
        settings: Arc<SpanSettings>,
        queue: Arc<StepQueue>,
        collector: Collector,
        seed: u64,
    ) -> Exporter {
        Exporter {
            writer: RequestWriter::new(&settings.resource, seed),
            settings,
            queue,
            collector,
            pause: FIRST_PAUSE,
            resumes: None,
            warned: None,
            reported: 0,
        }
    }

    /// Ends at the stop, when the queue is empty or a request has failed.
    pub async fn run(&mut self) {
        let (queue, mut batch) = (Arc::clone(&self.queue), Vec::new());
        loop {
            queue.until(|it| it.spans > 0 || it.is_stopping).await;
            let full = queue.until(|it| queue.is_batch(it.spans) || it.is_stopping);
            // After the delay, a smaller batch is sent.
            let _ = timeout(self.settings.delay, full).await;
            self.sit_out_pause().await;
            let spans = queue.take(&mut batch) as u64;
            if spans == 0 {
                return;
            }
            for (message, step) in batch.drain(..) {
                steps::write(&message, &step, &mut self.writer);
            }
            let body = self.collector.body(self.writer.finish());
            let (failed, reason) = match self.send(&body).await {
                ExportOutcome::Accepted => (0, None),
                ExportOutcome::Rejected {
                    spans: lost,
                    reason,
                } => (lost.min(spans), Some(reason)),
                ExportOutcome::Transient { reason, .. } => (spans, Some(reason)),
            };
            let mut state = queue.state();
            state.counts.exported += spans - failed;
            state.counts.failed += failed;
            let is_last = state.is_stopping && failed == spans;
            let has_dropped = state.counts.failed + state.counts.overflowed > self.reported;
            drop(state);
            if has_dropped {
                self.warn(reason.as_deref().unwrap_or("it is too slow"));
            }
            if is_last {
                return;
            }
        }
    }

    /// Sends a request until it is answered for good, or its time is over.
    async fn send(&mut self, body: &Bytes) -> ExportOutcome {
        let deadline = Instant::now() + self.settings.batch_timeout;
        loop {
            let is_last = self.queue.state().is_stopping;
            let outcome = timeout_at(deadline, self.collector.export(body)).await;
            let outcome = outcome.unwrap_or_else(|_| ExportOutcome::transient("no answer".into()));
            let ExportOutcome::Transient {
                reason,
                retry_after,
            } = &outcome
            else {
                (self.pause, self.resumes) = (FIRST_PAUSE, None);
                return outcome;
            };
            self.warn(reason);
            // Between half of the pause and all of it, so that nodes do not retry together.
            let jitter = f64::from(getrandom::u32().unwrap_or_default()) / f64::from(u32::MAX);
            let own = self.pause.mul_f64(0.5 + jitter / 2.0);
            let resumes = Instant::now() + retry_after.unwrap_or(own).clamp(own, ASKED_PAUSE_MAX);
            (self.pause, self.resumes) = (LONGEST_PAUSE.min(2 * self.pause), Some(resumes));
            if is_last || resumes >= deadline {
                return outcome;
            }
            self.sit_out_pause().await;
        }
    }

    async fn sit_out_pause(&self) {
        if let Some(resumes) = self.resumes {
            // The stop ends it early.
            let _ = timeout_at(resumes, self.queue.until(|it| it.is_stopping)).await;
        }
    }

    fn warn(&mut self, reason: &str) {
        if self.warned.is_some_and(|at| at.elapsed() < WARNING_GAP) {
            return;
        }
        let counts = self.queue.state().counts;
        (self.warned, self.reported) = (Some(Instant::now()), counts.failed + counts.overflowed);
        tracing::warn!(
            dropped_spans = self.reported,
            "spans do not reach the collector at {}: {reason}",
            self.settings.origin()
        );
    }
}
