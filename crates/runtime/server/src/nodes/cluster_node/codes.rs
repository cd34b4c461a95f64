//! The reasons in a cluster's status as codes, which programs can match and the console translates.

use api::cluster::LagCode;
use cluster::{ElectionReason, LagReason};

pub(super) fn of_lag(reason: LagReason) -> LagCode {
    match reason {
        LagReason::Disconnected => LagCode::Disconnected,
        LagReason::DiskFull => LagCode::DiskFull,
        LagReason::BelowFloor => LagCode::BelowFloor,
        LagReason::DiskStalled => LagCode::DiskStalled,
        LagReason::LinkStalled => LagCode::LinkStalled,
        LagReason::TooSlow => LagCode::TooSlow,
        LagReason::CatchingUp => LagCode::CatchingUp,
        LagReason::Applying => LagCode::Applying,
    }
}

pub(super) fn of_election(reason: ElectionReason) -> &'static str {
    match reason {
        ElectionReason::Start => "start",
        ElectionReason::LeaderSilent => "leader_silent",
        ElectionReason::LeaderGone => "leader_gone",
        ElectionReason::LeadLost => "lead_lost",
        ElectionReason::Requested => "requested",
        ElectionReason::Stopping => "stopping",
        ElectionReason::DiskShort => "disk_short",
        ElectionReason::Suspended => "suspended",
        ElectionReason::LogStalled => "log_stalled",
        ElectionReason::Leaving => "leaving",
        ElectionReason::Damaged => "damaged",
    }
}
