//! The conditions of errors (part 2, sections 2.8.15 to 2.8.18, and part 4, section 4.5.8).

use crate::Symbol;

pub const INTERNAL_ERROR: Symbol<'static> = Symbol("amqp:internal-error");
pub const NOT_FOUND: Symbol<'static> = Symbol("amqp:not-found");
pub const UNAUTHORIZED_ACCESS: Symbol<'static> = Symbol("amqp:unauthorized-access");
pub const DECODE_ERROR: Symbol<'static> = Symbol("amqp:decode-error");
pub const RESOURCE_LIMIT_EXCEEDED: Symbol<'static> = Symbol("amqp:resource-limit-exceeded");
pub const NOT_ALLOWED: Symbol<'static> = Symbol("amqp:not-allowed");
pub const INVALID_FIELD: Symbol<'static> = Symbol("amqp:invalid-field");
pub const NOT_IMPLEMENTED: Symbol<'static> = Symbol("amqp:not-implemented");
pub const RESOURCE_LOCKED: Symbol<'static> = Symbol("amqp:resource-locked");
pub const PRECONDITION_FAILED: Symbol<'static> = Symbol("amqp:precondition-failed");
pub const RESOURCE_DELETED: Symbol<'static> = Symbol("amqp:resource-deleted");
pub const ILLEGAL_STATE: Symbol<'static> = Symbol("amqp:illegal-state");
pub const FRAME_SIZE_TOO_SMALL: Symbol<'static> = Symbol("amqp:frame-size-too-small");
pub const CONNECTION_FORCED: Symbol<'static> = Symbol("amqp:connection:forced");
pub const FRAMING_ERROR: Symbol<'static> = Symbol("amqp:connection:framing-error");
pub const CONNECTION_REDIRECT: Symbol<'static> = Symbol("amqp:connection:redirect");
pub const WINDOW_VIOLATION: Symbol<'static> = Symbol("amqp:session:window-violation");
pub const ERRANT_LINK: Symbol<'static> = Symbol("amqp:session:errant-link");
pub const HANDLE_IN_USE: Symbol<'static> = Symbol("amqp:session:handle-in-use");
pub const UNATTACHED_HANDLE: Symbol<'static> = Symbol("amqp:session:unattached-handle");
pub const DETACH_FORCED: Symbol<'static> = Symbol("amqp:link:detach-forced");
pub const TRANSFER_LIMIT_EXCEEDED: Symbol<'static> = Symbol("amqp:link:transfer-limit-exceeded");
pub const MESSAGE_SIZE_EXCEEDED: Symbol<'static> = Symbol("amqp:link:message-size-exceeded");
pub const LINK_REDIRECT: Symbol<'static> = Symbol("amqp:link:redirect");
pub const STOLEN: Symbol<'static> = Symbol("amqp:link:stolen");
pub const TRANSACTION_UNKNOWN_ID: Symbol<'static> = Symbol("amqp:transaction:unknown-id");
pub const TRANSACTION_ROLLBACK: Symbol<'static> = Symbol("amqp:transaction:rollback");
pub const TRANSACTION_TIMEOUT: Symbol<'static> = Symbol("amqp:transaction:timeout");
