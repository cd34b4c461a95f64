//! The request for `/auth/tokens`. As for `update-secret` of AMQP 0-9-1, the token is read only if the user's grants
//! expire. The user's rights are checked again in any case.

use amqp10::condition;
use gateway::access::{BACKEND_SILENT, Denied, Login, User};

use super::response::{ManagementResult, ManagementStep};
use crate::error::Amqp10Error;
use crate::scope::Amqp10Scope;

pub(super) fn renew(token: &[u8], scope: &mut Amqp10Scope<'_, '_>) -> ManagementResult {
    let client = &mut *scope.client;
    // The session of the last request has ended, so its answer is not awaited.
    if client.renewal.is_some() {
        return refuse("the last token is still being checked".into(), scope);
    }
    let login = (scope.cx).begin_renewal(client.session, &client.peer, &client.rights, token);
    match login {
        None => {}
        Some(Login::Finished(result)) => use_login(result, scope),
        Some(Login::Pending) => {
            let awaited = *client.renewal.insert(client.answers.new_token());
            return Ok(ManagementStep::after(awaited, |_, scope| confirm(scope)));
        }
    }
    confirm(scope)
}

/// The answer to the request follows, unless the connection fails.
pub(crate) fn use_login(result: Result<User, Denied>, scope: &mut Amqp10Scope<'_, '_>) {
    let client = &mut *scope.client;
    if result.as_ref().is_err_and(|denied| denied.is_unavailable) {
        let text = BACKEND_SILENT.to_owned();
        client.fail(Amqp10Error::new(condition::CONNECTION_FORCED, text));
        return;
    }
    let is_renewed = result.is_ok_and(|user| {
        let mut all = client.amqp_rights.iter_mut().chain([&mut client.rights]);
        all.all(|rights| scope.cx.renew(client.session, rights, user.clone()))
    });
    match is_renewed {
        true => scope.client.needs_review = true,
        false => drop(refuse("credential update was refused".into(), scope)),
    }
}

fn confirm(scope: &mut Amqp10Scope<'_, '_>) -> ManagementResult {
    if let Some(failure) = &scope.client.failure {
        return Err(failure.clone().into());
    }
    if !scope.client.rights.is_admitted(scope.cx) {
        let (vhost, user) = (&scope.client.vhost, scope.client.user_name());
        let text = format!("access to vhost '{vhost}' refused for user '{user}'");
        return refuse(text, scope);
    }
    scope.client.needs_review = true;
    Ok(ManagementStep::no_content())
}

fn refuse(text: String, scope: &mut Amqp10Scope<'_, '_>) -> ManagementResult {
    let error = Amqp10Error::new(condition::UNAUTHORIZED_ACCESS, text);
    scope.client.fail(error.clone());
    Err(error.into())
}
