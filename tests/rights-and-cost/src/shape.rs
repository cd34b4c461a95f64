//! The threads and nodes of a tested server.

use support::io_threads::{self, COUNTS};

#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub struct Shape {
    pub io_threads: usize,
    /// It has three nodes instead of one.
    pub is_cluster: bool,
}

impl Shape {
    /// For the tests of the judges themselves, which plant a fault in the event loop.
    pub const PLAIN: Shape = Shape {
        io_threads: 0,
        is_cluster: false,
    };

    /// Six consecutive numbers give each shape once. `TROIKA_WORKERS` replaces the drawn threads.
    pub fn draw(number: u64) -> Shape {
        // Elsewhere there are no clusters, and the states of threads are unknown.
        if cfg!(not(target_os = "linux")) {
            return Shape::PLAIN;
        }
        Shape {
            io_threads: io_threads::chosen()
                .unwrap_or(COUNTS[(number as usize + 2) % COUNTS.len()]),
            is_cluster: number.is_multiple_of(2),
        }
    }
}
