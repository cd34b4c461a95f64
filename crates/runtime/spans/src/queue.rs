//! The steps that wait for the export, and the counts. The event loop and the export's thread share nothing else.

use std::collections::VecDeque;
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};

use broker::timeline::{ExportCounts, RecordedMessage, TimelineStep};
use tokio::sync::Notify;

use crate::settings::SpanSettings;
use crate::steps;

pub(crate) type QueuedStep = (Arc<RecordedMessage>, TimelineStep);

pub(crate) struct StepQueue {
    state: Mutex<WaitingSteps>,
    /// Notified at the first step, at a full batch, and at the stop.
    changed: Notify,
    spans_max: usize,
    batch_spans: usize,
}

#[derive(Default)]
pub(crate) struct WaitingSteps {
    steps: VecDeque<QueuedStep>,
    /// Those that the steps will become.
    pub spans: usize,
    pub is_stopping: bool,
    pub counts: ExportCounts,
}

impl StepQueue {
    pub fn new(settings: &SpanSettings) -> StepQueue {
        StepQueue {
            state: Mutex::default(),
            changed: Notify::new(),
            spans_max: settings.queue_spans,
            batch_spans: settings.batch_spans,
        }
    }

    /// Nobody holds it for longer than it takes to move one batch.
    pub fn state(&self) -> MutexGuard<'_, WaitingSteps> {
        self.state.lock().unwrap_or_else(PoisonError::into_inner)
    }

    /// The room in the first half.
    pub fn spare(&self) -> usize {
        (self.spans_max / 2).saturating_sub(self.state().spans)
    }

    pub fn is_batch(&self, spans: usize) -> bool {
        spans >= self.batch_spans.min(self.spans_max.div_ceil(2))
    }

    pub fn push(&self, message: &Arc<RecordedMessage>, step: TimelineStep) {
        let spans = steps::count(&step.kind);
        if spans == 0 {
            return;
        }
        let mut state = self.state();
        let before = state.spans;
        if before >= self.spans_max {
            state.counts.overflowed += spans as u64;
            return;
        }
        state.spans += spans;
        state.steps.push_back((Arc::clone(message), step));
        drop(state);
        if before == 0 || !self.is_batch(before) && self.is_batch(before + spans) {
            self.changed.notify_one();
        }
    }

    /// Moves the oldest steps to `batch`, and returns the number of their spans.
    pub fn take(&self, batch: &mut Vec<QueuedStep>) -> usize {
        let (mut state, mut taken) = (self.state(), 0);
        while let Some(spans) = state.steps.front().map(|(_, it)| steps::count(&it.kind))
            && (taken == 0 || taken + spans <= self.batch_spans)
        {
            taken += spans;
            batch.extend(state.steps.pop_front());
        }
        state.spans -= taken;
        taken
    }

    pub fn stop(&self) {
        self.state().is_stopping = true;
        self.changed.notify_one();
    }

    /// Only one task may wait at a time.
    pub async fn until(&self, holds: impl Fn(&WaitingSteps) -> bool) {
        while !holds(&self.state()) {
            self.changed.notified().await;
        }
    }
}
