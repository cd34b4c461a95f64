//! `connection.update-secret`. The connection keeps working with its old grants while the new token is checked.

use amqp::{Method, ReplyCode};
use declarations::rabbitmq::error::AmqpError;
use gateway::access::{BACKEND_SILENT, Denied, Login, User};

use crate::connection::{AmqpConnection, AmqpScope};

/// Its class and method ids.
const UPDATE_SECRET: (u16, u16) = (10, 70);

impl AmqpConnection {
    pub fn update_secret(
        &mut self,
        secret: &[u8],
        scope: &mut AmqpScope<'_, '_>,
    ) -> Result<(), AmqpError> {
        if self.client.is_renewing {
            return Err(AmqpError::not_allowed(
                "the last secret is still being checked",
            ));
        }
        let (peer, rights) = (self.client.peer(), self.client.rights());
        match scope.cx.begin_renewal(self.session, peer, rights, secret) {
            None => self.confirm_secret(scope),
            Some(Login::Finished(result)) => self.use_secret(result, scope),
            Some(Login::Pending) => {
                self.client.is_renewing = true;
                Ok(())
            }
        }
    }

    pub fn renewal_finished(
        &mut self,
        result: Result<User, Denied>,
        scope: &mut AmqpScope<'_, '_>,
    ) {
        if let Err(error) = self.use_secret(result, scope) {
            self.close(error, UPDATE_SECRET, scope);
        }
    }

    fn use_secret(
        &mut self,
        result: Result<User, Denied>,
        scope: &mut AmqpScope<'_, '_>,
    ) -> Result<(), AmqpError> {
        if result.as_ref().is_err_and(|denied| denied.is_unavailable) {
            return Err(AmqpError::new(ReplyCode::ConnectionForced, BACKEND_SILENT));
        }
        let rights = self.client.rights_mut();
        match result.is_ok_and(|user| scope.cx.renew(self.session, rights, user)) {
            true => self.confirm_secret(scope),
            false => Err(AmqpError::not_allowed(
                "New secret was refused by one of the backends",
            )),
        }
    }

    /// As in RabbitMQ, the rights are checked again even if the secret was ignored.
    fn confirm_secret(&mut self, scope: &mut AmqpScope<'_, '_>) -> Result<(), AmqpError> {
        self.check_vhost(scope)?;
        self.send(0, &Method::ConnectionUpdateSecretOk, scope);
        self.review_rights(None, scope);
        Ok(())
    }
}
