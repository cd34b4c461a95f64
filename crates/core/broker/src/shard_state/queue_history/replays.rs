//! The replays that run, and the last ones that have ended.

use std::collections::BTreeMap;
use std::sync::Arc;

use crate::bytes::{ByteReader, ByteWriter, Undecodable};
use crate::id::Millis;
use crate::queue_history::{
    ENDED_REPLAYS_MAX, QueueReplay, ReplayEnd, ReplayOrder, ReplayProgress,
};

#[derive(Default)]
pub(crate) struct ReplayTable {
    replays: BTreeMap<u64, QueueReplay>,
    last_number: u64,
}

impl ReplayTable {
    /// Whether no replay was ever started.
    pub fn is_empty(&self) -> bool {
        self.last_number == 0
    }

    pub fn last_number(&self) -> u64 {
        self.last_number
    }

    /// By number.
    pub fn all(&self) -> impl Iterator<Item = &QueueReplay> {
        self.replays.values()
    }

    pub(super) fn started(&mut self, number: u64, order: &Arc<ReplayOrder>, time: Millis) {
        let replay = QueueReplay {
            number,
            order: Arc::clone(order),
            started: time,
            progress: ReplayProgress {
                next: order.positions.start,
                ..ReplayProgress::default()
            },
            end: None,
        };
        self.replays.insert(number, replay);
        self.last_number = self.last_number.max(number);
    }

    pub(super) fn advanced(&mut self, number: u64, progress: ReplayProgress) {
        if let Some(replay) = self.replays.get_mut(&number) {
            replay.progress = progress;
        }
    }

    pub(super) fn ended(&mut self, number: u64, end: ReplayEnd, time: Millis) {
        if let Some(replay) = self.replays.get_mut(&number) {
            replay.end.get_or_insert((end, time));
        }
        let ended = || self.all().filter_map(|it| Some((it.end?.1, it.number)));
        if ended().count() > ENDED_REPLAYS_MAX
            && let Some((_, first)) = ended().min()
        {
            self.replays.remove(&first);
        }
    }

    pub fn encode(&self, out: &mut Vec<u8>) {
        self.encode_progress(out);
        self.all().for_each(|replay| replay.order.encode(out));
    }

    /// Without the orders, which can be large and never change.
    pub fn encode_progress(&self, out: &mut Vec<u8>) {
        out.put_number(self.last_number);
        out.put_number(self.replays.len() as u64);
        for replay in self.all() {
            out.put_number(replay.number);
            out.put_number(replay.started.0);
            replay.progress.encode(out);
            out.put_option(replay.end, |out, (end, time)| {
                end.encode(out);
                out.put_number(time.0);
            });
        }
    }

    pub fn decode(reader: &mut ByteReader<'_>) -> Result<ReplayTable, Undecodable> {
        let last_number = reader.number()?;
        let mut states = Vec::new();
        for _ in 0..reader.count()? {
            let (number, started) = (reader.number()?, Millis(reader.number()?));
            let progress = ReplayProgress::decode(reader)?;
            let end = reader.option(|it| Ok((ReplayEnd::decode(it)?, Millis(it.number()?))))?;
            states.push((number, started, progress, end));
        }
        let mut replays = BTreeMap::new();
        for (number, started, progress, end) in states {
            let replay = QueueReplay {
                number,
                order: Arc::new(ReplayOrder::decode(reader)?),
                started,
                progress,
                end,
            };
            replays.insert(number, replay);
        }
        Ok(ReplayTable {
            replays,
            last_number,
        })
    }
}
