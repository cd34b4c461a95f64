//! Reads when a message is due: from ActiveMQ's annotations, which include the delivery time of JMS 2, or from the
//! properties of its scheduler.

use broker::properties::Value;
use formats::amqp10::received::ReceivedAmqp10;
use formats::openwire::job_properties::{CRON, DELAY, JOB_ID, PERIOD, REPEAT};
use formats::view::DELIVERY_TIME;
use jms::JobTimes;

use crate::error::Amqp10Error;
use crate::scope::Amqp10Scope;

/// `None` for a message that is sent at once.
pub(super) fn times_of(
    message: &ReceivedAmqp10<'_>,
    scope: &Amqp10Scope<'_, '_>,
) -> Result<Option<JobTimes>, Amqp10Error> {
    let annotation = |name| {
        message
            .annotation(name)
            .filter(|value| !matches!(value, Value::Null))
    };
    let property = |name| {
        message
            .application_property(name)
            .filter(|value| !matches!(value, Value::Null))
    };
    let is_on = scope.shared.jms.settings.scheduler.is_on;
    let find = |annotated: &'static str, named: &'static str| {
        // A message with the id of a job has been due already.
        let named = || {
            property(named)
                .filter(|_| property(JOB_ID).is_none())
                .map(|value| (named, value))
        };
        annotation(annotated)
            .map(|value| (annotated, value))
            .or_else(named)
            .filter(|_| is_on)
    };
    // `open` has promised the delivery delay, so it holds without the scheduler, too.
    let due = number(annotation(DELIVERY_TIME).map(|value| (DELIVERY_TIME, value)))?;
    let now = scope
        .cx
        .now
        .0
        .saturating_sub(scope.cx.ahead_ms)
        .cast_signed();
    let until_due = due.filter(|due| *due > now).map(|due| due - now);
    let delay_ms = until_due.or(number(find("x-opt-delivery-delay", DELAY))?);
    let period_ms = number(find("x-opt-delivery-period", PERIOD))?;
    let cron = match find("x-opt-delivery-cron", CRON) {
        None => None,
        Some((_, Value::Text(text))) => Some(text.to_owned()),
        Some((name, _)) => {
            return Err(Amqp10Error::invalid_field(format!(
                "{name} must be a string"
            )));
        }
    };
    if delay_ms.is_none() && period_ms.is_none() && cron.is_none() {
        return Ok(None);
    }
    // Receivers obey an absolute time, which no copy can change.
    let expires = message
        .envelope("", "", scope.cx.now)
        .expires
        .filter(|_| message.absolute_expiry().is_none());
    Ok(Some(JobTimes {
        delay_ms,
        period_ms,
        repeat: number(find("x-opt-delivery-repeat", REPEAT))?,
        cron,
        ttl_ms: expires
            .map(|at| at.since(scope.cx.now))
            .filter(|ms| *ms > 0),
    }))
}

/// An integer of any size, a timestamp, or digits.
fn number(found: Option<(&str, Value<'_>)>) -> Result<Option<i64>, Amqp10Error> {
    let Some((name, value)) = found else {
        return Ok(None);
    };
    let number = match value {
        Value::Int(number) | Value::Long(number) => Some(number),
        Value::Text(digits) => digits.parse().ok(),
        _ => None,
    };
    number
        .map(Some)
        .ok_or_else(|| Amqp10Error::invalid_field(format!("{name} must be a whole number")))
}
