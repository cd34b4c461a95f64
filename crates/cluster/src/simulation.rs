//! Faults that the tests can plant in a replica.

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum PlantedFault {
    CommitOnOwnSync,
    AcknowledgeByIndex,
}
