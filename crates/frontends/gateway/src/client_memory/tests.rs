use broker::id::NamespaceId;
use broker::memory::{MEMORY_LIMIT_MIN, MemoryAccount};

use super::*;

#[test]
fn a_user_at_its_share_has_left_memory_for_others_once_all_is_measured() {
    const REQUEST_BYTES: usize = 1_000;
    for requests in (500..3_000).step_by(50) {
        let account = MemoryAccount::default();
        account.set_limit(Some(MEMORY_LIMIT_MIN));
        let (mut memory, mut state_bytes) = (ClientMemory::default(), 0);
        for session in (1..).map(SessionId) {
            let holder = account.open_session(session, &"ann".into(), NamespaceId::DEFAULT);
            memory.enter(session, &holder, 0);
            let mut state = 0;
            for _ in 0..requests {
                if holder.admits(MemoryKind::Stored, 0).is_ok() {
                    state += REQUEST_BYTES;
                    let read = (REQUEST_BYTES, 0);
                    memory.after_read(session, read, BufferedBytes::default(), || state);
                }
            }
            state_bytes += state as u64;
            if state == 0 {
                break;
            }
        }
        let unmeasured = state_bytes - account.charged_bytes();
        let free = account.free_bytes(MemoryKind::Stored);
        assert!(unmeasured < free / 2, "{requests}: {unmeasured} of {free}");
    }
}
