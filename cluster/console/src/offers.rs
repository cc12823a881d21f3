//! What the page offers: it asks the authorizer ahead. Nothing is done or audited, and each real request is judged anew.

use onefold_authz::{Actor, Context, Resource, decide, s3};
use serde::Deserialize;

use crate::front::ApiRequest;
use crate::reply::{Refusal, Reply, json, parse};
use crate::session::Identity;

/// Each of these reads a bucket's rules.
const QUESTIONS_ON_FILES_MAX: usize = 8;

/// An action by its name, and what it is on.
#[derive(Deserialize)]
#[serde(rename_all = "snake_case")]
enum Question {
    /// A bucket, and perhaps a key. The empty name is some bucket.
    Files(String, String, Option<String>),
    Keyspace(String, String),
    Service(String, String),
    NewKeyspace,
}

impl ApiRequest {
    pub(crate) async fn may(&self, identity: &Identity, body: &[u8]) -> Reply {
        let questions: Vec<Question> = parse(body)?;
        if questions.iter().filter(|it| matches!(it, Question::Files(..))).count()
            > QUESTIONS_ON_FILES_MAX
        {
            return Err(Refusal::invalid("these are too many questions at once"));
        }
        let user =
            identity.subject.as_ref().and_then(|it| self.backend.authenticator.permissions(it));
        let allows = |action: &str, resource: Resource<'_>| {
            let actor = user.as_deref().map_or(Actor::Anonymous, Actor::User);
            let action = action.parse().map_err(Refusal::invalid)?;
            Ok::<_, Refusal>(decide(actor, action, resource, &Context::default()).is_allowed())
        };
        let mut answers = Vec::new();
        for question in &questions {
            answers.push(match question {
                Question::Keyspace(action, name) => allows(action, Resource::Keyspace(name))?,
                Question::Service(action, name) => allows(action, Resource::Service(name))?,
                Question::NewKeyspace => user.as_ref().is_some_and(|it| it.owns_some_keyspace()),
                Question::Files(action, bucket, key) => {
                    let action = s3::Action::named(action)
                        .ok_or_else(|| Refusal::invalid("S3 has no such action"))?;
                    let resource = s3::Resource { bucket, key: key.as_deref() };
                    let (client, key) = (
                        (self.client.ip(), self.is_encrypted),
                        (&*identity.name, identity.files.clone()),
                    );
                    self.backend.gateway.might(client, key, action, resource).await
                }
            });
        }
        json(&answers)
    }
}
