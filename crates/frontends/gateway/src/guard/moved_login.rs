//! What a login by an outside backend has established, for the [worker](crate::served) that serves its connection.
//!
//! ```text
//! settings of its lease | backend | tags | expiry | 0: stored rights
//!                                                 | 1: the grants
//!                                                 | 2: the state of the asker, and the decision about the virtual host
//! ```
//!
//! The worker's own node continues the login with its own backends, if they have the same settings. A token does not
//! travel, and a password only inside the state of an asker that needs it for each question.

use broker::bytes::{ByteReader, ByteWriter, Undecodable};
use broker::id::{Millis, SessionId};
use broker::topology::Namespace;

use crate::access::{Grants, OutsideLogin, RightsDecision, RightsSource, User};
use crate::frontend::Context;

/// A connection whose login is larger does not move. That is room for 1,024 grants with three patterns of 80 bytes.
const LOGIN_BYTES_MAX: usize = 256 << 10;
const OTHER_SETTINGS: &str = "the settings of the login backend have changed";

impl Context<'_> {
    /// For a user with a [backend](User::backend) who has just entered its namespace. `None`: it cannot move. The
    /// result can contain a password.
    pub fn export_login(&self, session: SessionId, user: &User) -> Option<Vec<u8>> {
        let lease = user.lease().filter(|it| !it.is_revoked())?;
        let mut out = Vec::new();
        out.put_number(lease.settings());
        out.put_str(user.backend()?);
        out.put_number(user.tags.len() as u64);
        user.tags.iter().for_each(|tag| out.put_str(tag));
        out.put_option(user.expires(), |out, at| out.put_number(at.0));
        match user.rights() {
            RightsSource::Stored => out.put_u8(0),
            RightsSource::Granted(grants) => {
                out.put_u8(1);
                grants.encode(&mut out);
            }
            RightsSource::Asked(asker) => {
                let admission = self.decisions.admission(session, self.now)?;
                out.put_u8(2);
                out.put_bytes(&asker.export()?);
                out.put_number(admission.ttl_ms);
                out.put_number(admission.grace_ms);
            }
        }
        (out.len() <= LOGIN_BYTES_MAX).then_some(out)
    }

    /// The user with this id and that [login](Context::export_login), who enters `namespace` next.
    ///
    /// # Errors
    /// The reason for the client.
    pub fn import_login(
        &mut self,
        session: SessionId,
        id: &str,
        namespace: &Namespace,
        login: &[u8],
    ) -> Result<User, String> {
        let moved = MovedLogin::decode(login).map_err(|it| it.to_string())?;
        let lease = self.access.lease(moved.settings).ok_or(OTHER_SETTINGS)?;
        let rights = match moved.rights {
            MovedRights::Known(rights) => rights,
            MovedRights::Asked(state, admission) => {
                let asker = self.access.import_asker(&lease, state);
                let asker = asker.ok_or(OTHER_SETTINGS)?;
                let place = (namespace.id, &namespace.spec.name);
                let decisions = self.decisions;
                decisions.open((session, &asker), place, None, self.entropy);
                decisions.admit(session, admission, self.now);
                RightsSource::Asked(asker)
            }
        };
        let login = OutsideLogin {
            backend: moved.backend.into(),
            tags: moved.tags,
            rights,
            expires: moved.expires,
        };
        Ok(User::resumed(id, login).with_lease(&lease))
    }
}

struct MovedLogin<'a> {
    settings: u64,
    backend: &'a str,
    tags: Vec<Box<str>>,
    expires: Option<Millis>,
    rights: MovedRights<'a>,
}

enum MovedRights<'a> {
    Known(RightsSource),
    Asked(&'a [u8], RightsDecision),
}

impl<'a> MovedLogin<'a> {
    fn decode(bytes: &'a [u8]) -> Result<MovedLogin<'a>, Undecodable> {
        let reader = &mut ByteReader::new(bytes);
        let (settings, backend) = (reader.number()?, reader.str()?);
        let tags = (0..reader.count()?).map(|_| reader.str().map(Box::from));
        Ok(MovedLogin {
            settings,
            backend,
            tags: tags.collect::<Result<_, _>>()?,
            expires: reader.option(|it| it.number().map(Millis))?,
            rights: match reader.u8()? {
                0 => MovedRights::Known(RightsSource::Stored),
                1 => MovedRights::Known(RightsSource::Granted(Grants::decode(reader)?)),
                2 => MovedRights::Asked(
                    reader.bytes()?,
                    RightsDecision::allow(reader.number()?).with_grace(reader.number()?),
                ),
                _ => return Err(Undecodable("source of rights")),
            },
        })
    }
}
