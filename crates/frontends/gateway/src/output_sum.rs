//! Adds up the output of connections. A large body counts once, however many of them send it.

use std::collections::BTreeMap;

/// The part of a connection's output that lies in one large body.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub struct HeldBody {
    /// The address of its buffer.
    pub buffer: usize,
    pub bytes: usize,
}

#[derive(Default)]
pub struct OutputSum {
    bytes: usize,
    /// By the address of the buffer.
    bodies: BTreeMap<usize, CountedBody>,
}

#[derive(Default)]
struct CountedBody {
    holders: usize,
    /// The largest part that any holder has had.
    bytes: usize,
}

impl OutputSum {
    #[inline]
    pub fn bytes(&self) -> usize {
        self.bytes
    }

    /// Adds a connection. Its `bytes` include those of its `bodies`.
    pub fn add(&mut self, bytes: usize, bodies: &[HeldBody]) {
        self.bytes += outside_bodies(bytes, bodies);
        for body in bodies {
            let counted = self.bodies.entry(body.buffer).or_default();
            self.bytes += body.bytes.saturating_sub(counted.bytes);
            counted.bytes = counted.bytes.max(body.bytes);
            counted.holders += 1;
        }
    }

    /// Undoes an [`OutputSum::add`] with the same arguments.
    pub fn remove(&mut self, bytes: usize, bodies: &[HeldBody]) {
        self.bytes -= outside_bodies(bytes, bodies);
        for body in bodies {
            let counted = self.bodies.get_mut(&body.buffer).expect("it was added");
            counted.holders -= 1;
            if counted.holders == 0 {
                self.bytes -= counted.bytes;
                self.bodies.remove(&body.buffer);
            }
        }
    }

    /// The size of a body, divided by the number of its holders. `None` if it has none.
    pub(crate) fn share_of(&self, buffer: usize) -> Option<usize> {
        self.bodies.get(&buffer).map(|it| it.bytes / it.holders)
    }

    /// What a connection that was added contributes to the sum.
    pub(crate) fn part_of(&self, bytes: usize, bodies: &[HeldBody]) -> usize {
        let shares = bodies.iter().filter_map(|it| self.share_of(it.buffer));
        outside_bodies(bytes, bodies) + shares.sum::<usize>()
    }
}

/// The bytes may have been measured later than the bodies.
fn outside_bodies(bytes: usize, bodies: &[HeldBody]) -> usize {
    bytes.saturating_sub(bodies.iter().map(|it| it.bytes).sum())
}
