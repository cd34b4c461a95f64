//! Tests of the broker in a simulated environment: golden scripts, and random commands compared
//! with naive models.

mod bookmark;
mod branches;
mod cold_queues;
mod commits;
mod deferred_work;
mod delayed_returns;
mod entry_size;
mod filtering;
mod fuzz_corpus;
mod golden;
mod invalid_commands;
mod jobs;
mod large_messages;
mod leads;
mod leases;
mod lookup;
mod machine_version;
mod messages;
mod model;
mod operator_jobs;
mod partition_start;
mod recalls;
mod removals;
mod render;
mod rng;
mod rule_targets;
mod script;
mod script_rules;
mod script_words;
mod script_world;
mod sweep;
mod test_node;
mod test_records;
mod timers;
mod volatile;
