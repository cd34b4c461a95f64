//! The values of enumerations, one module each.

pub mod code {
    pub const OK: i32 = 20000;
    pub const MULTIPLE_RESULTS: i32 = 30000;
    pub const BAD_REQUEST: i32 = 40000;
    pub const ILLEGAL_ACCESS_POINT: i32 = 40001;
    pub const ILLEGAL_TOPIC: i32 = 40002;
    pub const ILLEGAL_CONSUMER_GROUP: i32 = 40003;
    pub const ILLEGAL_MESSAGE_TAG: i32 = 40004;
    pub const ILLEGAL_MESSAGE_KEY: i32 = 40005;
    pub const ILLEGAL_MESSAGE_GROUP: i32 = 40006;
    pub const ILLEGAL_MESSAGE_PROPERTY_KEY: i32 = 40007;
    pub const INVALID_TRANSACTION_ID: i32 = 40008;
    pub const ILLEGAL_MESSAGE_ID: i32 = 40009;
    pub const ILLEGAL_FILTER_EXPRESSION: i32 = 40010;
    pub const ILLEGAL_INVISIBLE_TIME: i32 = 40011;
    pub const ILLEGAL_DELIVERY_TIME: i32 = 40012;
    pub const INVALID_RECEIPT_HANDLE: i32 = 40013;
    pub const MESSAGE_PROPERTY_CONFLICT_WITH_TYPE: i32 = 40014;
    pub const UNRECOGNIZED_CLIENT_TYPE: i32 = 40015;
    pub const MESSAGE_CORRUPTED: i32 = 40016;
    pub const CLIENT_ID_REQUIRED: i32 = 40017;
    pub const ILLEGAL_LITE_TOPIC: i32 = 40020;
    pub const UNAUTHORIZED: i32 = 40100;
    pub const FORBIDDEN: i32 = 40300;
    pub const MESSAGE_NOT_FOUND: i32 = 40401;
    pub const TOPIC_NOT_FOUND: i32 = 40402;
    pub const CONSUMER_GROUP_NOT_FOUND: i32 = 40403;
    pub const PAYLOAD_TOO_LARGE: i32 = 41300;
    pub const MESSAGE_BODY_TOO_LARGE: i32 = 41301;
    pub const MESSAGE_BODY_EMPTY: i32 = 41302;
    pub const TOO_MANY_REQUESTS: i32 = 42900;
    pub const LITE_TOPIC_QUOTA_EXCEEDED: i32 = 42901;
    pub const LITE_SUBSCRIPTION_QUOTA_EXCEEDED: i32 = 42902;
    pub const MESSAGE_PROPERTIES_TOO_LARGE: i32 = 43101;
    pub const INTERNAL_SERVER_ERROR: i32 = 50001;
    pub const HA_NOT_AVAILABLE: i32 = 50002;
    pub const MASTER_PERSISTENCE_TIMEOUT: i32 = 50401;
    pub const SLAVE_PERSISTENCE_TIMEOUT: i32 = 50402;
    pub const NOT_IMPLEMENTED: i32 = 50100;
    pub const FAILED_TO_CONSUME_MESSAGE: i32 = 60000;
}

pub mod message_type {
    pub const NORMAL: i32 = 1;
    pub const FIFO: i32 = 2;
    pub const DELAY: i32 = 3;
    pub const TRANSACTION: i32 = 4;
    pub const LITE: i32 = 5;
    pub const PRIORITY: i32 = 6;
}

pub mod client_type {
    pub const PRODUCER: i32 = 1;
    pub const PUSH_CONSUMER: i32 = 2;
    pub const SIMPLE_CONSUMER: i32 = 3;
    pub const PULL_CONSUMER: i32 = 4;
    pub const LITE_PUSH_CONSUMER: i32 = 5;
    pub const LITE_SIMPLE_CONSUMER: i32 = 6;
}

pub mod lite_subscription_action {
    pub const PARTIAL_ADD: i32 = 0;
    pub const PARTIAL_REMOVE: i32 = 1;
    pub const COMPLETE_ADD: i32 = 2;
    pub const COMPLETE_REMOVE: i32 = 3;
}

pub mod permission {
    pub const NONE: i32 = 1;
    pub const READ: i32 = 2;
    pub const WRITE: i32 = 3;
    pub const READ_WRITE: i32 = 4;
}

pub mod address_scheme {
    pub const IPV4: i32 = 1;
    pub const IPV6: i32 = 2;
    pub const DOMAIN_NAME: i32 = 3;
}

pub mod filter_type {
    pub const TAG: i32 = 1;
    pub const SQL: i32 = 2;
}

pub mod digest_type {
    pub const MD5: i32 = 2;
}

pub mod encoding {
    pub const IDENTITY: i32 = 1;
    pub const GZIP: i32 = 2;
}

pub mod transaction_resolution {
    pub const COMMIT: i32 = 1;
    pub const ROLLBACK: i32 = 2;
}

pub mod transaction_source {
    pub const SOURCE_SERVER_CHECK: i32 = 2;
}
