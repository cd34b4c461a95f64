//! What a login has done, for `troika user check`.

use std::sync::{Arc, Mutex, PoisonError};

/// Further notes are dropped. A directory decides how many groups there are.
const NOTES_MAX: usize = 500;
const TEXT_CHARS_MAX: usize = 1000;

/// The name of the backend, and what it has done.
type Note = (&'static str, String);

/// All clones write to one record.
#[derive(Clone, Default)]
pub struct Steps {
    notes: Option<Arc<Mutex<Vec<Note>>>>,
    backend: &'static str,
}

impl Steps {
    /// For the login of a client: nothing is recorded, and no text is made.
    pub fn off() -> Steps {
        Steps::default()
    }

    pub fn recorded() -> Steps {
        Steps {
            notes: Some(Arc::default()),
            backend: "",
        }
    }

    pub fn is_recorded(&self) -> bool {
        self.notes.is_some()
    }

    /// The same record, for the notes of one backend.
    pub fn of(&self, backend: &'static str) -> Steps {
        let notes = self.notes.clone();
        Steps { notes, backend }
    }

    /// The text must contain no secret.
    pub fn note(&self, text: impl FnOnce() -> String) {
        if let Some(notes) = &self.notes {
            let text = printable(&text());
            let mut notes = notes.lock().unwrap_or_else(PoisonError::into_inner);
            if notes.len() < NOTES_MAX {
                notes.push((self.backend, text));
            }
        }
    }

    /// The notes since the last call, each with the name of its backend.
    pub fn take(&self) -> Vec<(&'static str, String)> {
        let notes = self.notes.as_ref().map(|notes| {
            std::mem::take(&mut *notes.lock().unwrap_or_else(PoisonError::into_inner))
        });
        notes.unwrap_or_default()
    }
}

/// One line of limited length, for a text that may quote a backend or a client.
pub(crate) fn printable(text: &str) -> String {
    let shown = text.chars().take(TEXT_CHARS_MAX);
    shown
        .map(|it| if it.is_control() { ' ' } else { it })
        .collect()
}
