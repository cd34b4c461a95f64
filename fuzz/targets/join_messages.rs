//! The requests of a node that joins a cluster, and their answers: whatever is decoded is encoded to the
//! same bytes, and no listed file lies outside of a data directory.

use joining::message::{JoinAnswer, JoinRequest};

pub fn run(data: &[u8]) {
    if let Ok(request) = JoinRequest::decode(data) {
        assert_eq!(request.encode(), data);
    }
    let Ok(answer) = JoinAnswer::decode(data) else {
        return;
    };
    assert_eq!(answer.encode(), data);
    if let JoinAnswer::Files { files, .. } = answer {
        for file in files {
            let name = file.name.strip_prefix("log/").unwrap_or(&file.name);
            assert!(!name.is_empty() && !name.contains('/') && !name.starts_with('.'));
        }
    }
}
