//! The destination `ActiveMQ.Scheduler.Management`: a message to it browses or removes jobs.
//!
//! A request takes effect at once, also in a transaction. The next commands of its connection wait for it.

use declarations::activemq::destination::{DestinationName, single};
use declarations::activemq::names::MANAGEMENT;
use gateway::access::Action;
use jms::JobRequest;
use openwire::{DestinationKind, Message};

use crate::produce::sessions::OpenwireSessions;
use crate::wire::scope::OpenwireScope;
use crate::wire::token::OpenwireToken;
use crate::wire::waiting::{CommandProgress, CommandResult};

impl OpenwireSessions {
    /// A request needs the permissions to write to and to configure the topic itself, whatever name the client has
    /// used. The broker then selects only the jobs for which the user has a right.
    pub(crate) fn manage_jobs(
        &mut self,
        message: &Message<'_>,
        scope: &mut OpenwireScope<'_, '_>,
    ) -> CommandResult {
        let place = &DestinationName::new(DestinationKind::Topic, MANAGEMENT);
        scope.client.jms_rights().check_send(place, scope.cx)?;
        scope
            .client
            .jms_rights()
            .authorize(Action::Configure, place, "manage", scope.cx)?;
        let reply_to = message.reply_to.as_ref();
        let is_listing = JobRequest::is_listing(message)?;
        let reply = reply_to.filter(|_| is_listing).map(single).transpose()?;
        if let Some(reply) = &reply {
            scope.client.jms_rights().check_send(reply, scope.cx)?;
            scope.authorize_first_use(reply)?;
            if let Some(name) = reply.missing_queue(scope.cx.names) {
                return scope.create_queue(&name);
            }
        }
        let request = JobRequest::of(message, reply.as_ref(), scope.client.rights(), scope.cx)?;
        let number = OpenwireToken::number_of(message.base);
        scope.ask_and_wait((OpenwireToken::Jobs, number), |token| {
            request.command(token)
        })?;
        self.acknowledge_window(message, scope);
        Ok(CommandProgress::Done)
    }
}
