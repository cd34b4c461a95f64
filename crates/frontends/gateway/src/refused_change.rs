//! Changes that a front end refuses itself, for the audit log. The broker reports those that reach it.

/// A change that a client requested in vain.
#[derive(Clone, PartialEq, Eq, Debug)]
pub struct RefusedChange {
    pub kind: ChangeKind,
    /// The object; empty if the request names none.
    pub name: String,
    /// What the client was told.
    pub reason: String,
}

#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub enum ChangeKind {
    DeclareQueue,
    DeleteQueue,
    PurgeQueue,
    DeclareExchange,
    DeclareTopic,
    DeleteAddress,
    Bind,
    Unbind,
    SetGroup,
    DeleteGroup,
    ResetGroup,
    SetUser,
    DeleteUser,
    SetPermission,
    DeletePermission,
    RegisterBroker,
    SetParameter,
    DeleteParameter,
}

impl ChangeKind {
    /// What operators call it.
    pub const fn name(self) -> &'static str {
        match self {
            ChangeKind::DeclareQueue => "declare queue",
            ChangeKind::DeleteQueue => "delete queue",
            ChangeKind::PurgeQueue => "purge queue",
            ChangeKind::DeclareExchange => "declare exchange",
            ChangeKind::DeclareTopic => "declare topic",
            ChangeKind::DeleteAddress => "delete exchange or topic",
            ChangeKind::Bind => "bind",
            ChangeKind::Unbind => "unbind",
            ChangeKind::SetGroup => "set group",
            ChangeKind::DeleteGroup => "delete group",
            ChangeKind::ResetGroup => "reset group",
            ChangeKind::SetUser => "set user",
            ChangeKind::DeleteUser => "delete user",
            ChangeKind::SetPermission => "set permission",
            ChangeKind::DeletePermission => "delete permission",
            ChangeKind::RegisterBroker => "register broker",
            ChangeKind::SetParameter => "set parameter",
            ChangeKind::DeleteParameter => "delete parameter",
        }
    }
}

/// What operators see as the name of a binding.
pub fn binding_name(source: &str, target: &str, key: &str) -> String {
    format!("{target} to {source} with key {key:?}")
}
