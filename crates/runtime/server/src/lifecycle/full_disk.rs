//! A start on a full disk. It uses the reserve of the data directory, and then waits for space with closed ports.

use std::thread;
use std::time::Duration;

use engine::{BrokerEngine, EngineError};
use store::Disk;

use super::service_manager;

/// Each attempt may replay the log, so the pause between two doubles.
const PAUSE_MIN: Duration = Duration::from_millis(250);
const PAUSE_MAX: Duration = Duration::from_secs(8);

/// Repeats `open` while it fails for lack of space. The engine then waits for space, too.
pub(super) fn open_with_room(
    disk: &dyn Disk,
    mut open: impl FnMut() -> Result<BrokerEngine, EngineError>,
) -> Result<BrokerEngine, EngineError> {
    let mut pause = PAUSE_MIN;
    loop {
        let room = store::check_room_for_start(disk).map_err(EngineError::from);
        let error = match room.and_then(|()| open()) {
            Ok(mut engine) => {
                engine.set_waits_for_space(true);
                return Ok(engine);
            }
            Err(EngineError::Store(error)) if error.is_full() => error,
            Err(error) => return Err(error),
        };
        if store::make_room_for_start(disk) {
            continue;
        }
        if pause == PAUSE_MIN {
            tracing::error!(
                "the start waits for disk space: {error}; free some in the file system of the data directory"
            );
            service_manager::notify("STATUS=waiting for disk space");
        }
        thread::sleep(pause);
        pause = PAUSE_MAX.min(2 * pause);
    }
}
