//! The definition of a shovel. Each remote URI of a valid one can be dialled.

pub fn run(data: &[u8]) {
    let Ok(value) = serde_json::from_slice(data) else {
        return;
    };
    if let Ok(needs) = bridge::shovel::check(&value) {
        assert!(!needs.local.is_empty() || needs.remote.len() >= 2);
        assert!(needs.remote.iter().all(|uri| bridge::endpoint(uri).is_ok()));
    }
}
