//! What the sender of a message may claim in the fields that the broker [vouches for](formats::convert::vouched).

use broker::topology::Topology;
use openwire::Message;

use crate::access::{User, UserKind};

/// A user with this tag may send in the name of others, as in RabbitMQ. A bridge that dials in needs it.
const IMPERSONATOR: &str = "impersonator";

/// The user who sends a message.
#[derive(Clone, Copy)]
pub struct MessageSender<'a>(pub &'a User);

impl MessageSender<'_> {
    /// Whether the sender passes on what another broker has vouched for.
    pub fn is_trusted(self) -> bool {
        match self.0.kind {
            UserKind::Stored | UserKind::Outside => self.0.has_tag(IMPERSONATOR),
            UserKind::Anonymous => false,
            UserKind::Connector => true,
        }
    }

    /// `None` for an outside user with the name of a stored one: consumers could not tell them apart.
    pub fn own_user_id(&self, users: &Topology) -> Option<&str> {
        let name = self.0.name();
        (self.0.kind != UserKind::Outside || users.user(name).is_none()).then_some(name)
    }

    pub fn may_claim(self, user_id: &[u8], users: &Topology) -> bool {
        self.own_user_id(users).map(str::as_bytes) == Some(user_id) || self.is_trusted()
    }

    /// For a user id that [`MessageSender::may_claim`] refuses. It begins with RabbitMQ's words.
    pub fn refusal(self, user_id: &[u8]) -> String {
        let (claimed, name) = (String::from_utf8_lossy(user_id), self.0.name());
        let remark = match claimed == name {
            true => " of an outside backend, and a stored user has that name",
            false => "",
        };
        format!("user_id property set to '{claimed}' but authenticated user was '{name}'{remark}")
    }

    /// Replaces the user id that an OpenWire message claims by the sender's name. It is not refused, because programs
    /// send received messages on as they are. Without a name of its own, the field is empty: if it were missing,
    /// clients would read the property.
    pub fn correct_user_id(self, message: &mut Message<'_>, users: &Topology) {
        if !self.is_trusted() {
            message.user_id = Some(self.own_user_id(users).unwrap_or_default().into());
        }
    }

    /// RocketMQ's consumers return a message by sending it to their retry topic, with its count.
    pub fn reconsume_times(self, claimed: i32, is_retry: bool) -> i32 {
        match is_retry || self.is_trusted() {
            true => claimed.max(0),
            false => 0,
        }
    }
}

#[cfg(test)]
mod tests {
    use broker::topology::{TopologyFact, TopologyLimits, UserSpec};

    use super::*;
    use crate::access::{OutsideLogin, RightsSource};

    #[test]
    fn an_outside_user_sends_its_name_only_while_no_stored_user_has_it() {
        let login = OutsideLogin {
            backend: "ldap".into(),
            tags: Vec::new(),
            rights: RightsSource::Stored,
            expires: None,
        };
        let spec = UserSpec::created("ann");
        let outside = User::outside("ann", login.clone()).unwrap();
        let proved = User::stored_with(&spec, login);
        let check = |user: &User, users: &Topology, expected: &str| {
            let (sender, mut message) = (MessageSender(user), Message::default());
            sender.correct_user_id(&mut message, users);
            assert_eq!(message.user_id, Some(expected.into()));
            assert_eq!(sender.may_claim(b"ann", users), expected == "ann");
        };
        let mut users = Topology::new(&[], |_| None, TopologyLimits::default());
        check(&outside, &users, "ann");
        users.apply(&TopologyFact::UserSet(spec));
        check(&outside, &users, "");
        check(&proved, &users, "ann");
    }
}
