//! What the administrator of a team may do with users. Such an administrator works in another virtual host than the
//! listener's, and sees only the users whose home that is.

use broker::topology::{TopologyScope, UserSpec};
use declarations::rocketmq::acl_decision::has_tag;
use declarations::rocketmq::acl_subject::AclSubject;
use gateway::access::ANONYMOUS;

/// The virtual host of a team's administrator. `None` for an administrator of the server.
#[derive(Clone, Copy)]
pub struct Team<'t>(pub Option<TopologyScope<'t>>);

impl Team<'_> {
    fn name(&self) -> Option<&str> {
        (self.0).map(|names| names.topology().namespace_name(names.namespace()))
    }

    pub fn has(&self, user: &UserSpec) -> bool {
        self.0.is_none() || user.home.as_deref() == self.name()
    }

    /// A change must not concern a user who has any right outside the team.
    pub fn check_subject(&self, subject: &AclSubject) -> Result<(), &'static str> {
        let (Some(names), Some(user)) = (self.0, &subject.user) else {
            return Ok(());
        };
        if [ANONYMOUS, "guest"].contains(&&*user.name) {
            return Err("this user decides about the default logins of the whole server");
        }
        let mut vhosts = names.topology().namespaces_of(user);
        if !self.has(user) || vhosts.any(|id| id != names.namespace()) {
            return Err("the user does not belong to this virtual host alone");
        }
        if has_tag(user) || !user.needs_permissions {
            return Err("only an administrator of the server may create or change a super user");
        }
        Ok(())
    }

    /// Gives a new user the team's home, and checks the result of a change.
    pub fn adopt(&self, subject: &mut AclSubject) -> Result<(), &'static str> {
        if let (Some(name), Some(user)) = (self.name(), &mut subject.user) {
            user.home = Some(name.into());
        }
        self.check_subject(subject)
    }
}

/// The virtual host in which the entries of a user apply: its home, or else that of `names`.
pub fn scope_of<'t>(names: TopologyScope<'t>, user: &str) -> TopologyScope<'t> {
    let topology = names.topology();
    let home = topology.user(user).and_then(|it| it.home.as_deref());
    let home = home.and_then(|name| topology.namespace(name));
    home.map_or(names, |it| topology.scope(it.id))
}
