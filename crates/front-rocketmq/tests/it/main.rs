//! Tests of the front end, on the node of `testbed`. Most conversations are texts in `tests/transcripts`.

mod rocketmq_access;
mod rocketmq_acl;
mod rocketmq_admin;
mod rocketmq_alarms;
mod rocketmq_broker_groups;
mod rocketmq_catch_up;
mod rocketmq_client_calls;
mod rocketmq_consuming;
mod rocketmq_dashboard;
mod rocketmq_dead_letters;
mod rocketmq_limits;
mod rocketmq_name_server;
mod rocketmq_pop;
mod rocketmq_queries;
mod rocketmq_recall;
mod rocketmq_registrar;
mod rocketmq_retention;
mod rocketmq_sending;
mod rocketmq_settings;
mod rocketmq_shares;
mod rocketmq_tool_settings;
mod rocketmq_tools;
mod rocketmq_transactions;
mod rocketmq_waiting;
mod transcripts;
