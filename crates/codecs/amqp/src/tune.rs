//! Negotiates the limits of connection.tune and tune-ok.

use std::fmt;

use crate::error::ReplyCode;
use crate::frame::{FRAME_MAX_FLOOR, FrameMax};
use crate::method::Method;

/// The limits that a server offers.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct TuneOffer {
    /// Maximum number of open channels; 0 means no limit.
    pub channel_max: u16,
    pub frame_max: FrameMax,
    /// The smallest frame limit to accept, in octets. RabbitMQ 4 refuses less than 8192, 3.13 less
    /// than 4096.
    pub frame_max_floor: u32,
    /// Suggested interval in seconds; 0 means none. The client's answer decides.
    pub heartbeat_s: u16,
}

/// The negotiated limits.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Tuning {
    /// Maximum number of open channels, at least 1.
    pub channel_max: u16,
    pub frame_max: FrameMax,
    /// Interval in seconds; 0 means no heartbeats.
    pub heartbeat_s: u16,
}

/// A tune-ok that does not match the offer. Close with 530; `Display` is the explanation.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum TuneRefusal {
    TooLow {
        field: &'static str,
        value: u32,
        minimum: u32,
    },
    TooHigh {
        field: &'static str,
        value: u32,
        maximum: u32,
    },
}

impl Default for TuneOffer {
    fn default() -> TuneOffer {
        TuneOffer {
            channel_max: 2047,
            frame_max: FrameMax::DEFAULT,
            frame_max_floor: FRAME_MAX_FLOOR,
            heartbeat_s: 60,
        }
    }
}

impl TuneOffer {
    /// The connection.tune to send.
    #[must_use]
    pub const fn tune(&self) -> Method<'static> {
        Method::ConnectionTune {
            channel_max: self.channel_max,
            frame_max: self.frame_max.octets(),
            heartbeat: self.heartbeat_s,
        }
    }

    /// Checks the fields of tune-ok.
    pub fn settle(
        &self,
        channel_max: u16,
        frame_max: u32,
        heartbeat_s: u16,
    ) -> Result<Tuning, TuneRefusal> {
        let floor = self.frame_max_floor.max(FRAME_MAX_FLOOR);
        check("frame_max", frame_max, floor, self.frame_max.octets())?;
        check(
            "channel_max",
            channel_max.into(),
            1,
            self.channel_max.into(),
        )?;
        let channel_max = if channel_max == 0 {
            u16::MAX
        } else {
            channel_max
        };
        // The offer is never 0, so 0 was refused above, as was any value below the floor.
        let frame_max = FrameMax::new(frame_max).unwrap_or(self.frame_max);
        Ok(Tuning {
            channel_max,
            frame_max,
            heartbeat_s,
        })
    }
}

/// RabbitMQ's rule: a nonzero value below the minimum is too low. If the offer is limited, a value
/// above it is too high, and so is 0, which requests no limit.
fn check(field: &'static str, value: u32, minimum: u32, offered: u32) -> Result<(), TuneRefusal> {
    if value != 0 && value < minimum {
        return Err(TuneRefusal::TooLow {
            field,
            value,
            minimum,
        });
    }
    if offered != 0 && (value == 0 || value > offered) {
        return Err(TuneRefusal::TooHigh {
            field,
            value,
            maximum: offered,
        });
    }
    Ok(())
}

impl Tuning {
    /// A client's answer to connection.tune: the smaller of both values, where 0 from the server
    /// means no limit. `None` if the server offers a frame limit below the specification's floor.
    #[must_use]
    pub fn answer(
        wanted: Tuning,
        channel_max: u16,
        frame_max: u32,
        heartbeat_s: u16,
    ) -> Option<Tuning> {
        let channels = if channel_max == 0 {
            u16::MAX
        } else {
            channel_max
        };
        let frames = if frame_max == 0 {
            wanted.frame_max
        } else {
            FrameMax::new(frame_max)?
        };
        Some(Tuning {
            channel_max: wanted.channel_max.min(channels),
            frame_max: wanted.frame_max.min(frames),
            heartbeat_s: wanted.heartbeat_s.min(heartbeat_s),
        })
    }

    /// The connection.tune-ok to send.
    #[must_use]
    pub const fn tune_ok(&self) -> Method<'static> {
        Method::ConnectionTuneOk {
            channel_max: self.channel_max,
            frame_max: self.frame_max.octets(),
            heartbeat: self.heartbeat_s,
        }
    }
}

impl TuneRefusal {
    /// Always 530.
    #[must_use]
    pub const fn code(&self) -> ReplyCode {
        ReplyCode::NotAllowed
    }
}

impl fmt::Display for TuneRefusal {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            TuneRefusal::TooLow {
                field,
                value,
                minimum,
            } => write!(
                f,
                "negotiated {field} = {value} is lower than the minimum allowed value ({minimum})"
            ),
            TuneRefusal::TooHigh {
                field,
                value: 0,
                maximum,
            } => write!(
                f,
                "negotiated {field} = 0 (no limit) is higher than the maximum allowed value \
                 ({maximum})"
            ),
            TuneRefusal::TooHigh {
                field,
                value,
                maximum,
            } => write!(
                f,
                "negotiated {field} = {value} is higher than the maximum allowed value ({maximum})"
            ),
        }
    }
}

impl std::error::Error for TuneRefusal {}
