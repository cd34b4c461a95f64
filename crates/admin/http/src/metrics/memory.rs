//! RabbitMQ's parts of the memory. Here one of them has all.

/// The part that has the memory of the process.
pub(super) const WHOLE_PROCESS: &str = "memory_other_system_bytes";

pub(super) static MEMORY_PARTS: [&str; 26] = [
    "memory_code_module_bytes",
    "memory_client_connection_reader_bytes",
    "memory_client_connection_writer_bytes",
    "memory_client_connection_channel_bytes",
    "memory_client_connection_other_bytes",
    "memory_classic_queue_erlang_process_bytes",
    "memory_quorum_queue_erlang_process_bytes",
    "memory_quorum_queue_dlx_erlang_process_bytes",
    "memory_stream_erlang_process_bytes",
    "memory_stream_replica_reader_erlang_process_bytes",
    "memory_stream_coordinator_erlang_process_bytes",
    "memory_plugin_bytes",
    "memory_modern_metadata_store_bytes",
    "memory_other_erlang_process_bytes",
    "memory_metrics_bytes",
    "memory_management_stats_db_bytes",
    "memory_classic_metadata_store_bytes",
    "memory_quorum_queue_ets_table_bytes",
    "memory_modern_metadata_store_ets_table_bytes",
    "memory_other_ets_table_bytes",
    "memory_binary_heap_bytes",
    "memory_message_index_bytes",
    "memory_atom_table_bytes",
    WHOLE_PROCESS,
    "memory_runtime_allocated_unused_bytes",
    "memory_runtime_reserved_unallocated_bytes",
];
