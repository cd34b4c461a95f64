//! Admits new messages only as fast as space is freed, while the debt is near its limit.

/// Counts in the bytes that the store has appended.
#[derive(Default)]
pub(super) struct DebtAdmission {
    /// `None` while the debt is low.
    admitted_bytes: Option<u64>,
    debt_bytes: u64,
}

impl DebtAdmission {
    /// The last quarter of the limit is for garbage that no survey has seen yet, and for a first credit: most
    /// publishers then never notice the debt of a large purge.
    pub fn update(&mut self, debt_bytes: u64, debt_bytes_max: u64, appended_bytes: u64) {
        let paid = std::mem::replace(&mut self.debt_bytes, debt_bytes).saturating_sub(debt_bytes);
        let admitted = match self.admitted_bytes {
            None => appended_bytes + debt_bytes_max / 16,
            Some(admitted) => admitted + paid / 2,
        };
        // A read can bring more than was admitted. That is paid back, but not for ever.
        let least = appended_bytes.saturating_sub(debt_bytes_max / 4);
        let most = appended_bytes + debt_bytes_max / 8;
        let is_high = debt_bytes > debt_bytes_max / 4 * 3;
        self.admitted_bytes = is_high.then(|| admitted.clamp(least, most));
    }

    pub fn is_limited(&self) -> bool {
        self.admitted_bytes.is_some()
    }

    pub fn must_wait(&self, appended_bytes: u64) -> bool {
        self.admitted_bytes
            .is_some_and(|admitted| appended_bytes >= admitted)
    }
}
