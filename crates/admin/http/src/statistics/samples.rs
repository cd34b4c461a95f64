//! The samples of a counter that a client asks for, as RabbitMQ has them.

use std::cell::Cell;

use api::rabbitmq::{RateDetails, RateSample};
use broker::limits_met::Limit;

use super::rates::rounded;
use crate::reply::ApiError;
use crate::request::ApiRequest;

/// RabbitMQ's limit of samples in a reply.
const SAMPLES_MAX: u64 = 500;

/// Of all rows of a reply: about 40 MB.
const REPLY_SAMPLES_MAX: usize = 1_000_000;
const SAMPLES: Limit = Limit::fixed("samples in an HTTP response");

/// The samples of queues, exchanges or virtual hosts that a request asks for.
pub(crate) struct RequestedSamples<'r> {
    request: &'r ApiRequest,
    pub(super) lengths: Option<SampleRange>,
    pub(super) rates: Option<SampleRange>,
    /// Of [`REPLY_SAMPLES_MAX`].
    left: Cell<usize>,
    /// A row has got no samples.
    is_cut: Cell<bool>,
}

impl RequestedSamples<'_> {
    pub fn of(request: &ApiRequest) -> Result<RequestedSamples<'_>, ApiError> {
        Ok(RequestedSamples {
            request,
            lengths: SampleRange::of(request, "lengths")?,
            rates: SampleRange::of(request, "msg_rates")?,
            left: Cell::new(REPLY_SAMPLES_MAX),
            is_cut: Cell::new(false),
        })
    }

    /// Whether the reply has room for the samples of so many counters. If not, it says so.
    pub(super) fn reserve(&self, counters: usize, range: SampleRange) -> bool {
        let left = self.left.get().checked_sub(counters * range.count());
        self.left.set(left.unwrap_or(0));
        if left.is_none() {
            if !self.is_cut.replace(true) {
                self.request.count(Some(SAMPLES));
            }
            self.request.warnings.add(format!(
                "a reply has at most {REPLY_SAMPLES_MAX} samples, so the last rows have none; ask for a page"
            ));
        }
        left.is_some()
    }
}

/// Which samples a client wants.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub(super) struct SampleRange {
    pub age_ms: u64,
    pub step_ms: u64,
}

impl SampleRange {
    /// `None` if the request asks for none of this kind.
    pub fn of(request: &ApiRequest, kind: &str) -> Result<Option<SampleRange>, ApiError> {
        let number = |what| {
            let value = request.query(&format!("{kind}_{what}"));
            value.and_then(|value| value.parse::<i64>().ok())
        };
        let (age, step) = match (number("age"), number("incr")) {
            (Some(age), Some(step)) => (age, step),
            (None, None) => return Ok(None),
            _ => {
                let text = format!("no samples: {kind}_age and {kind}_incr must both be numbers");
                request.warnings.add(text);
                return Ok(None);
            }
        };
        let seconds = |value| u64::try_from(value).ok().filter(|value| *value > 0);
        match (seconds(age), seconds(step)) {
            (Some(age), Some(step)) if age / step <= SAMPLES_MAX => Ok(Some(SampleRange {
                age_ms: age.saturating_mul(1000),
                step_ms: step.saturating_mul(1000),
            })),
            (valid_age, valid_step) => {
                let text = format!("Invalid range parameters: age {age}, incr {step}");
                Err(ApiError::bad_request(text).at_if(valid_age.and(valid_step).is_some(), SAMPLES))
            }
        }
    }

    /// The number of samples.
    pub fn count(&self) -> usize {
        (self.age_ms / self.step_ms) as usize + 1
    }
}

/// The value of a counter at a time in milliseconds since 1970.
pub(super) type Sample = (u64, u64);

/// The fields of `x_details` for these samples, newest first. `rate` is the latest one.
pub(super) fn details(rate: f64, samples: &[Sample]) -> RateDetails {
    let average = samples.iter().map(|(_, value)| *value as f64).sum::<f64>();
    let average_rate = match (samples.last(), samples.first()) {
        (Some(oldest), Some(newest)) => per_second(*oldest, *newest),
        _ => 0.0,
    };
    let shown = samples.iter();
    let shown = shown.map(|&(timestamp, sample)| RateSample { sample, timestamp });
    RateDetails {
        rate,
        samples: Some(shown.collect()),
        avg: Some(average / samples.len().max(1) as f64),
        avg_rate: Some(average_rate),
    }
}

pub(super) fn per_second(before: Sample, after: Sample) -> f64 {
    let seconds = after.0.saturating_sub(before.0) as f64 / 1000.0;
    match seconds > 0.0 {
        true => rounded(((after.1 as f64 - before.1 as f64) / seconds) as f32),
        false => 0.0,
    }
}
