//! Runs the fuzz targets on the corpus of `fuzz/`, without a fuzzer.

#[path = "../../../../../fuzz/targets/openwire_commands.rs"]
mod openwire_commands;
#[path = "../../../../../fuzz/targets/openwire_connection.rs"]
mod openwire_connection;
#[path = "../../../../../fuzz/targets/openwire_records.rs"]
mod openwire_records;

#[test]
fn openwire_connection_corpus() {
    support::corpus::replay("openwire_connection", openwire_connection::run);
}

#[test]
fn openwire_commands_corpus() {
    support::corpus::replay("openwire_commands", openwire_commands::run);
}

#[test]
fn openwire_records_corpus() {
    support::corpus::replay("openwire_records", openwire_records::run);
}

#[path = "../../../../../fuzz/targets/openwire_outgoing.rs"]
mod openwire_outgoing;

#[test]
fn openwire_outgoing_corpus() {
    support::corpus::replay("openwire_outgoing", openwire_outgoing::run);
}
