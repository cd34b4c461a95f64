//! Tells the server of a complete backup, whose age it then shows.

use std::path::Path;

use api::client::ControlClient;
use api::request::{BackupRequest, ControlRequest};
use terminal::say::complain;

/// Only warns if that fails, because the backup is good.
pub fn record(data_dir: &Path) {
    let request = ControlRequest::Backup(BackupRequest::Completed);
    let client = ControlClient::connect(data_dir);
    if let Err(error) = client.and_then(|mut client| client.call(&request, &mut |_| {})) {
        complain(format_args!(
            "warning: the server has not noted this backup, so it still shows the age of an earlier one: {error}"
        ));
    }
}
