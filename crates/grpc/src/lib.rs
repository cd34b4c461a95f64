//! RocketMQ's gRPC protocol.
