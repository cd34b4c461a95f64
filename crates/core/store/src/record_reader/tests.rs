use super::*;
use crate::{
    AppendDurability, EntryClass, LogEntryBuilder, LogIndex, LogShard, LogTime, RecordSlot,
    ShardCheckpoint, SimDisk, Store, StoreOptions, Term,
};

const SHARD: LogShard = LogShard::new(0);
const RECORD_BYTES: usize = 400 << 10;

fn write_two_checkpoints(store: &mut Store) {
    let mark = ShardCheckpoint {
        shard: SHARD,
        applied: store.last_index(SHARD),
        low_water: LogIndex::new(1),
        term: Term(0),
        time: LogTime(0),
    };
    for _ in 0..2 {
        store.checkpoint(Vec::new(), &[mark], [], LogTime(0));
        store.step();
        store.poll();
    }
}

#[test]
fn a_record_that_moves_during_its_load_is_read_from_its_new_place() {
    let disk = Arc::new(SimDisk::new());
    let mut options = StoreOptions::new(NodeId(1), Arc::new(|| {}));
    options.segment_bytes = 1 << 20;
    let (mut store, _) = Store::open_manual(disk.clone(), options).unwrap();
    for index in 1..=2 {
        let sizes = [RECORD_BYTES as u32; 2].into_iter();
        let builder = LogEntryBuilder::with_records(vec![7; 2 * RECORD_BYTES], sizes).unwrap();
        let entry = builder.finish(LogIndex::new(index), SHARD, Term(0), LogTime(0));
        store
            .append(entry, AppendDurability::Awaited, EntryClass::Ordinary)
            .unwrap();
    }
    write_two_checkpoints(&mut store);
    let old = store.candidates()[0].key;
    let ids = [0, 1].map(|slot| RecordId::new(SHARD, LogIndex::new(1), RecordSlot::new(slot)));
    let mut sizes = Vec::new();
    RecordReader::new(disk.clone(), NodeId(1), store.table.clone()).load(&ids, |id, record| {
        sizes.push(record.unwrap().len());
        if id == ids[0] {
            store.compact(vec![old], ids.to_vec());
            while !store.can_compact() {
                store.step();
                store.poll();
            }
            write_two_checkpoints(&mut store);
            assert!(!disk.names().contains(&old.file()));
        }
    });
    assert_eq!(sizes, [RECORD_BYTES; 2]);
}
