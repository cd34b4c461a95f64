//! Receipt handles. They have the form of remoting's, with the number of the broker group in place of its name.
//! Only the front end knows whether a receipt is valid.

use std::fmt;

use crate::proto::{Status, code};

#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Debug)]
pub struct PopReceipt {
    pub pop_time: i64,
    /// The receipt expires this long after `pop_time`.
    pub invisible_ms: i64,
    /// Tells an ordered lease from others.
    pub revive_queue: i32,
    pub broker_group: u8,
    pub queue_id: i32,
    pub offset: i64,
}

impl PopReceipt {
    pub fn parse(handle: &str, now_ms: i64) -> Result<PopReceipt, Status> {
        let invalid = |message| Status::new(code::INVALID_RECEIPT_HANDLE, message);
        let receipt = PopReceipt::of_parts(handle);
        let receipt =
            receipt.ok_or_else(|| invalid("the broker has not given this receipt handle"))?;
        match receipt.pop_time.saturating_add(receipt.invisible_ms) > now_ms {
            true => Ok(receipt),
            false => Err(invalid("receipt handle is expired")),
        }
    }

    fn of_parts(handle: &str) -> Option<PopReceipt> {
        let mut parts = handle.split(' ').map(|part| part.parse::<i64>().ok());
        let mut numbers = [0; 8];
        for number in &mut numbers {
            *number = parts.next()?.filter(|number| *number >= 0)?;
        }
        let [
            start,
            pop_time,
            invisible_ms,
            revive_queue,
            mark,
            group,
            queue_id,
            offset,
        ] = numbers;
        let receipt = PopReceipt {
            pop_time,
            invisible_ms,
            revive_queue: revive_queue.try_into().ok()?,
            broker_group: group.try_into().ok()?,
            queue_id: queue_id.try_into().ok()?,
            offset,
        };
        (start == offset && mark == 0 && parts.next().is_none()).then_some(receipt)
    }
}

impl fmt::Display for PopReceipt {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let PopReceipt {
            pop_time,
            invisible_ms,
            revive_queue,
            broker_group,
            queue_id,
            offset,
        } = self;
        write!(f, "{offset} {pop_time} {invisible_ms} {revive_queue} 0 ")?;
        write!(f, "{broker_group} {queue_id} {offset}")
    }
}
