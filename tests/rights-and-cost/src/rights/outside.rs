//! Users of an outside backend, which answers from the model. Each has a stored namesake with all rights.

use std::future::ready;
use std::sync::Arc;

use config::logins::{BackendKind, ChainStep, LoginsConfig};
use gateway::access::{Action, AskedRight, Grant, GrantPattern, Grants, RightsQuestion};
use logins::{
    Account, AccountRights, Answering, BackendFailure, Decider, LoginAttempt, LoginBackend, Secret,
    Steps,
};

use super::model::{ModelUser, VERBS};
use crate::attempt::{MAIN_VHOST, RightTo, TOPICS};
use crate::tested_server::{PASSWORD, TestedServer};

/// Where the server has the rights of the users other than the operator from.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub enum RightsOrigin {
    Stored,
    /// They come with each login.
    Granted,
    Asked,
}

struct ModelBackend {
    users: Vec<Arc<ModelUser>>,
    origin: RightsOrigin,
}

/// From now on, the backend knows these users before the server looks for stored ones.
pub fn install(server: &TestedServer, users: &[ModelUser], origin: RightsOrigin) {
    let users = users.iter().cloned().map(Arc::new).collect();
    let backend: Arc<dyn LoginBackend> = Arc::new(ModelBackend { users, origin });
    let config = LoginsConfig {
        backends: [BackendKind::Http, BackendKind::Internal]
            .map(ChainStep::alone)
            .into(),
        ..LoginsConfig::default()
    };
    for node in &server.nodes {
        let service = &node.services().1.logins;
        let chains = service.prepare_with(&config, |_| Ok(Arc::clone(&backend)));
        service.install(chains.unwrap());
    }
}

impl ModelBackend {
    fn account(&self, name: &str) -> Result<Account, BackendFailure> {
        let user = self.users.iter().find(|user| user.name == name);
        let user = user.ok_or(BackendFailure::Refused("no such user".into()))?;
        let home = user.home.map(|home| format!("home:{home}"));
        let tags = [format!("group:{name}"), user.tag.into()]
            .into_iter()
            .chain(home);
        Ok(Account {
            name: name.into(),
            tags: tags.filter(|tag| !tag.is_empty()).collect(),
            rights: match self.origin {
                RightsOrigin::Stored => unreachable!("they need no backend"),
                RightsOrigin::Granted => AccountRights::Granted(grants(user)),
                RightsOrigin::Asked => AccountRights::OnDemand(Arc::<ModelUser>::clone(user)),
            },
            expires: None,
        })
    }
}

impl LoginBackend for ModelBackend {
    fn authenticate<'a>(
        &'a self,
        attempt: &'a LoginAttempt,
        password: &'a Secret,
        _: &'a Steps,
    ) -> Answering<'a, Account> {
        assert_eq!(password.text(), Some(PASSWORD));
        Box::pin(ready(self.account(&attempt.name)))
    }

    fn authorize<'a>(
        &'a self,
        name: &'a str,
        _: &'a LoginAttempt,
        _: &'a Steps,
    ) -> Answering<'a, Account> {
        Box::pin(ready(self.account(name)))
    }
}

fn action_of(verb: RightTo) -> Action {
    [Action::Configure, Action::Write, Action::Read][verb as usize]
}

fn grants(user: &ModelUser) -> Grants {
    let regex = |text: &str| GrantPattern::regex(text).unwrap();
    let mut all = Vec::new();
    for (vhost, patterns) in &user.permissions {
        for verb in VERBS {
            let grant = |name, key| Grant {
                vhost: GrantPattern::exact(vhost),
                action: action_of(verb),
                name,
                key: Some(key),
            };
            let names = patterns[verb as usize];
            let applies = *vhost == MAIN_VHOST && verb != RightTo::Configure;
            match user
                .topic_permission
                .filter(|_| applies && names.covers(TOPICS))
            {
                Some(keys) => all.extend([
                    grant(GrantPattern::exact(TOPICS), regex(keys[verb as usize].0)),
                    grant(
                        regex(&format!(r"^(?!amq\.topic$)(?=.*?(?:{}))", names.0)),
                        GrantPattern::any(),
                    ),
                ]),
                None => all.push(grant(regex(names.0), GrantPattern::any())),
            }
        }
    }
    Grants::new(all).unwrap()
}

impl Decider for ModelUser {
    fn decide<'a>(
        &'a self,
        question: &'a RightsQuestion,
        _: &'a [String],
        _: &'a Steps,
    ) -> Answering<'a, bool> {
        let place = |action| {
            VERBS
                .iter()
                .position(|verb| action_of(*verb) == action)
                .unwrap()
        };
        let patterns = self.permissions.get(&*question.vhost);
        Box::pin(ready(Ok(patterns.is_some_and(
            |patterns| match &question.about {
                AskedRight::Vhost => true,
                AskedRight::Queue { name, action } | AskedRight::Exchange { name, action } => {
                    patterns[place(*action)].covers(name)
                }
                AskedRight::Topic {
                    exchange,
                    key,
                    action,
                } => {
                    let applies = *question.vhost == *MAIN_VHOST && **exchange == *TOPICS;
                    let keys = self.topic_permission.filter(|_| applies);
                    keys.is_none_or(|keys| keys[place(*action)].covers(key))
                }
            },
        ))))
    }
}
