//! How the protocols differ. A text is what the client receives, as its test client shows it.

use gateway::frontend::{CloseMode, Protocol, StompDialect};

use super::scene::Wire;

pub struct Expected {
    pub name: &'static str,
    /// How the socket ends when the server evicts a client.
    pub close_mode: CloseMode,
    pub deleted_user: &'static str,
    pub disabled_user: &'static str,
    /// `None` if all clients are in the virtual host of their listener, which an operator cannot delete.
    pub deleted_vhost: Option<&'static str>,
    pub revocation: Revocation,
    /// `None` if clients cannot log in with a token.
    pub expired_grants: Option<&'static str>,
    pub forced_close: &'static str,
    pub alarm: DuringAlarm,
    /// When a connection that has never sent anything is closed.
    pub login_s: u64,
    /// When a client whose heartbeats have stopped is closed.
    pub silence_s: u64,
    pub silence: &'static str,
    pub stop: &'static str,
}

/// What happens when the user of a consumer loses the permission to read.
pub enum Revocation {
    EndsConsumer(&'static str),
    Closes(&'static str),
}

/// What happens to a publish during an alarm.
pub enum DuringAlarm {
    /// It is stored and confirmed when the alarm ends.
    Waits {
        notice: &'static str,
        confirm: &'static str,
    },
    /// It is stored at once, because the sender got its credit before the alarm.
    UsesCredit(&'static str),
    IsRefused(&'static str),
}

pub fn row(wire: Wire) -> &'static Expected {
    match wire {
        (Protocol::Amqp, _) => &AMQP,
        (Protocol::Amqp10, _) => &AMQP10,
        (Protocol::Mqtt, _) => &MQTT,
        (Protocol::Openwire, _) => &OPENWIRE,
        (Protocol::Rocketmq, _) => &ROCKETMQ,
        (Protocol::Stomp, StompDialect::Activemq) => &ACTIVEMQ_STOMP,
        (Protocol::Stomp, StompDialect::Rabbitmq) => &RABBITMQ_STOMP,
        (Protocol::Stream, _) => &STREAM,
    }
}

const AMQP: Expected = Expected {
    name: "AMQP 0-9-1",
    close_mode: CloseMode::Grace { limit_ms: 3_000 },
    deleted_user: "0 connection.close 320 CONNECTION_FORCED - user 'account' is deleted (0/0)",
    disabled_user: "0 connection.close 320 CONNECTION_FORCED - user 'account' is disabled (0/0)",
    deleted_vhost: Some("0 connection.close 320 CONNECTION_FORCED - vhost 'v' is deleted (0/0)"),
    revocation: Revocation::EndsConsumer(
        "1 channel.close 403 ACCESS_REFUSED - read access to queue 'account' in vhost '/' refused for user 'account' \
         (60/20)",
    ),
    expired_grants: Some("0 connection.close 320 CONNECTION_FORCED - credential expired (0/0)"),
    forced_close: "0 connection.close 320 CONNECTION_FORCED - go away (0/0)",
    alarm: DuringAlarm::Waits {
        notice: "0 connection.blocked low on memory",
        confirm: "0 connection.unblocked; 1 basic.ack 2",
    },
    login_s: 10,
    silence_s: 150,
    silence: "",
    stop: "0 connection.close 320 CONNECTION_FORCED - broker forced connection closure with reason 'shutdown' (0/0)",
};

const AMQP10: Expected = Expected {
    name: "AMQP 1.0",
    close_mode: CloseMode::Grace { limit_ms: 3_000 },
    deleted_user: "close amqp:connection:forced",
    disabled_user: "close amqp:connection:forced",
    deleted_vhost: Some("close amqp:connection:forced"),
    revocation: Revocation::EndsConsumer("detach 1 amqp:unauthorized-access"),
    expired_grants: Some("close amqp:unauthorized-access"),
    forced_close: "close amqp:connection:forced",
    alarm: DuringAlarm::UsesCredit("disposition 1..1 accepted"),
    login_s: 10,
    silence_s: 60,
    silence: "close amqp:resource-limit-exceeded",
    stop: "close amqp:connection:forced",
};

const MQTT: Expected = Expected {
    name: "MQTT",
    close_mode: CloseMode::AfterFlush,
    deleted_user: "disconnect 0x87",
    disabled_user: "disconnect 0x87",
    deleted_vhost: Some("disconnect 0x98"),
    revocation: Revocation::Closes("disconnect 0x87"),
    expired_grants: Some("disconnect 0xa0"),
    forced_close: "disconnect 0x98",
    alarm: DuringAlarm::Waits {
        notice: "",
        confirm: "puback #1",
    },
    login_s: 10,
    silence_s: 90,
    silence: "disconnect 0x8d",
    stop: "disconnect 0x8b",
};

const OPENWIRE: Expected = Expected {
    name: "OpenWire",
    close_mode: CloseMode::AfterFlush,
    deleted_user: "",
    disabled_user: "",
    deleted_vhost: None,
    revocation: Revocation::EndsConsumer(
        "ConnectionError SecurityException: User account is not authorized to read from: queue://account; \
         ConsumerControl 1 0 close",
    ),
    expired_grants: Some("ConnectionError SecurityException: credential expired"),
    forced_close: "",
    alarm: DuringAlarm::Waits {
        notice: "",
        confirm: "Response 5",
    },
    login_s: 30,
    silence_s: 31,
    silence: "",
    stop: "ShutdownInfo",
};

const ROCKETMQ: Expected = Expected {
    name: "RocketMQ",
    close_mode: CloseMode::AfterFlush,
    deleted_user: "",
    disabled_user: "",
    deleted_vhost: None,
    revocation: Revocation::EndsConsumer("NoPermission"),
    expired_grants: None,
    forced_close: "",
    alarm: DuringAlarm::IsRefused(
        "SystemBusy \"[PC_SYNCHRONIZED]broker busy, start flow control for a while\"",
    ),
    login_s: 120,
    silence_s: 120,
    silence: "",
    stop: "",
};

const ACTIVEMQ_STOMP: Expected = Expected {
    name: "ActiveMQ's STOMP",
    close_mode: CloseMode::AfterFlush,
    deleted_user: "ERROR: user 'account' is deleted",
    disabled_user: "ERROR: user 'account' is disabled",
    deleted_vhost: None,
    revocation: Revocation::EndsConsumer(
        "ERROR subscription=1: Server cancelled subscription: User account is not authorized to read from: \
         queue://account",
    ),
    expired_grants: Some("ERROR: credential expired"),
    forced_close: "ERROR: go away",
    alarm: DuringAlarm::Waits {
        notice: "",
        confirm: "RECEIPT receipt-id=1",
    },
    login_s: 30,
    silence_s: 121,
    silence: "",
    stop: "ERROR: The server stops",
};

const RABBITMQ_STOMP: Expected = Expected {
    name: "RabbitMQ's STOMP",
    close_mode: CloseMode::AfterFlush,
    deleted_user: "ERROR: connection_forced: CONNECTION_FORCED - user 'account' is deleted",
    disabled_user: "ERROR: connection_forced: CONNECTION_FORCED - user 'account' is disabled",
    deleted_vhost: Some("ERROR: connection_forced: CONNECTION_FORCED - vhost 'v' is deleted"),
    revocation: Revocation::EndsConsumer(
        "ERROR subscription=1: Server cancelled subscription: No more messages arrive from '/queue/account'",
    ),
    expired_grants: Some("ERROR: connection_forced: CONNECTION_FORCED - credential expired"),
    forced_close: "ERROR: connection_forced: CONNECTION_FORCED - go away",
    alarm: DuringAlarm::Waits {
        notice: "",
        confirm: "RECEIPT receipt-id=1",
    },
    login_s: 10,
    silence_s: 180,
    silence: "",
    stop: "ERROR: connection_forced: CONNECTION_FORCED - broker forced connection closure with reason 'shutdown'",
};

const STREAM: Expected = Expected {
    name: "streams",
    close_mode: CloseMode::AfterFlush,
    deleted_user: "",
    disabled_user: "",
    deleted_vhost: Some(""),
    revocation: Revocation::EndsConsumer("lost account 0x06"),
    expired_grants: Some(""),
    forced_close: "",
    alarm: DuringAlarm::Waits {
        notice: "",
        confirm: "confirm 0: 1",
    },
    login_s: 10,
    silence_s: 150,
    silence: "",
    stop: "",
};
