//! Signing in at an identity provider: in the console, and with `onefold login`.
//!
//! A node talks to the provider for the client, so the client's secret stays in the cluster. Between two steps the
//! client keeps a sealed ticket, and any node can go on with it.

use std::net::SocketAddr;
use std::sync::Arc;
use std::time::Duration;

use bytes::Bytes;
use onefold_admin::{BeginDeviceLogin, DeviceProgress, DevicePrompt, PollDeviceLogin, Provider};
use onefold_authz::{AuditEvent, AuditLog, Outcome, RequestContext};
use onefold_oidc::{Claims, CodeFlow, DeviceFlow, DevicePoll, OidcError};
use onefold_tls::subject_of_pem;
use onefold_transport::{RemoteCode, RemoteError, Router};
use onefold_types::tagged::{Record, Tagged};
use serde::de::DeserializeOwned;
use serde::{Deserialize, Serialize};
use serde_json::json;

use crate::federated_users::{self, SignedIn};
use crate::logins::note_issued;
use crate::seal::Seal;
use crate::{AccessControl, invalid, now};

const TICKET_LIFETIME: Duration = Duration::from_mins(30);
const CODE_FLOW: &str = "code flow";
const DEVICE_FLOW: &str = "device flow";

#[derive(Serialize, Deserialize)]
struct Ticket<F> {
    provider: String,
    flow: F,
    ends_s: u64,
}

impl<F: Serialize + DeserializeOwned> Record for Ticket<F> {
    const NAME: &'static str = "the ticket of a sign-in";
}

pub(crate) fn register(control: &Arc<AccessControl>, router: &mut Router) {
    router.answer(BeginDeviceLogin, control, async |control, provider| {
        Ok(Tagged::new(&begin_at_terminal(&control, &provider).await?))
    });
    let control = control.clone();
    router.call::<PollDeviceLogin, _, _>(move |caller, (ticket, public_key), _| {
        let control = control.clone();
        async move {
            let progress = poll_at_terminal(&control, caller.address, &ticket, &public_key).await?;
            Ok((Tagged::new(&progress), Bytes::new()))
        }
    });
}

/// The providers at which people can sign in.
pub(crate) fn providers_for_people(control: &AccessControl) -> Vec<String> {
    control.security.directory.with(|directory| {
        let all = directory.providers.values().map(|record| &record.provider);
        all.filter(|provider| provider.client_id.is_some())
            .map(|provider| provider.name.clone())
            .collect()
    })
}

/// The provider's page for a browser, and the ticket that the browser keeps until it comes back.
pub(crate) async fn begin_in_browser(
    control: &AccessControl,
    name: &str,
    redirect_url: &str,
) -> Result<(String, String), RemoteError> {
    let client = control.security.providers.of(&provider(control, name)?);
    let (url, flow) = client.begin_code_flow(redirect_url).await.map_err(to_remote)?;
    Ok((url, seal_ticket(control, CODE_FLOW, name, flow).await?))
}

/// Who has signed in, given the query with which the browser has come back.
pub(crate) async fn finish_in_browser(
    control: &AccessControl,
    ticket: &str,
    query: &str,
) -> Result<SignedIn, RemoteError> {
    let (provider, flow) = open_ticket::<CodeFlow>(control, CODE_FLOW, ticket).await?;
    let claims = control.security.providers.of(&provider).finish_code_flow(&flow, query).await;
    admit(control, &provider, claims).await
}

async fn begin_at_terminal(
    control: &AccessControl,
    name: &str,
) -> Result<DevicePrompt, RemoteError> {
    // Before the person does anything in vain.
    control.security.ca()?;
    let client = control.security.providers.of(&provider(control, name)?);
    let (mut prompt, flow) = client.begin_device_flow().await.map_err(to_remote)?;
    prompt.valid_seconds = prompt.valid_seconds.min(TICKET_LIFETIME.as_secs());
    prompt.ticket = seal_ticket(control, DEVICE_FLOW, name, flow).await?;
    Ok(prompt)
}

async fn poll_at_terminal(
    control: &AccessControl,
    caller: SocketAddr,
    ticket: &str,
    public_key: &[u8],
) -> Result<DeviceProgress, RemoteError> {
    let (provider, flow) = open_ticket::<DeviceFlow>(control, DEVICE_FLOW, ticket).await?;
    let mut progress = DeviceProgress::default();
    let claims = match control.security.providers.of(&provider).poll_device_flow(&flow).await {
        Ok(DevicePoll::Pending) => return Ok(progress),
        Ok(DevicePoll::TooFast) => {
            progress.is_too_fast = true;
            return Ok(progress);
        }
        Ok(DevicePoll::Done(claims)) => Ok(claims),
        Err(error) => Err(error),
    };
    let signed_in = admit(control, &provider, claims).await?;

    let lifetime = Duration::from_secs(signed_in.ends_s).saturating_sub(now());
    let signed = control.security.ca()?.sign(public_key, &signed_in.subject(), &[], lifetime);
    let certificates = signed.or_else(|error| invalid(error.to_string()))?;
    let subject = subject_of_pem(&certificates).or_else(|error| invalid(error.to_string()))?;
    if let Some(id) = subject.login {
        note_issued(control, &signed_in.user, id, lifetime).await?;
    }
    let created = subject.login.map(|id| id.to_string());
    let context = RequestContext::new(Some(subject), caller);
    let target = json!({ "provider": provider.name });
    let event = AuditEvent::new(&context, "login.sign_in", target, Outcome::Done);
    control.security.audit.record(AuditEvent { created, ..event });
    progress.certificates = Some(certificates);
    Ok(progress)
}

async fn admit(
    control: &AccessControl,
    provider: &Provider,
    claims: Result<Claims, OidcError>,
) -> Result<SignedIn, RemoteError> {
    let admitted = match claims {
        Ok(claims) => federated_users::admit(control, provider, &claims).await,
        Err(error) => Err(to_remote(error)),
    };
    control.security.providers.count_sign_in(admitted.is_ok());
    admitted
}

fn provider(control: &AccessControl, name: &str) -> Result<Provider, RemoteError> {
    let find = |directory: &crate::directory::Directory| {
        directory.providers.get(name).map(|record| record.provider.clone())
    };
    control.security.directory.with(find).ok_or_else(|| {
        let known = providers_for_people(control);
        let hint = if known.is_empty() {
            "an administrator adds one with `onefold provider create`".to_owned()
        } else {
            format!("people sign in at {}", known.join(", "))
        };
        RemoteError::new(RemoteCode::NotFound, format!("there is no provider {name:?}; {hint}"))
    })
}

async fn seal_ticket<F: Serialize + DeserializeOwned>(
    control: &AccessControl,
    purpose: &str,
    provider: &str,
    flow: F,
) -> Result<String, RemoteError> {
    let ends_s = (now() + TICKET_LIFETIME).as_secs();
    let ticket = Ticket { provider: provider.to_owned(), flow, ends_s };
    Ok(Seal::obtain(control).await?.close(purpose, &ticket))
}

async fn open_ticket<F: Serialize + DeserializeOwned>(
    control: &AccessControl,
    purpose: &str,
    text: &str,
) -> Result<(Provider, F), RemoteError> {
    let ticket = Seal::find(control).await?.and_then(|seal| seal.open::<Ticket<F>>(purpose, text));
    let Some(ticket) = ticket.filter(|ticket| now().as_secs() < ticket.ends_s) else {
        let reason = "the sign-in has taken too long, or began at another cluster; begin again";
        return Err(RemoteError::new(RemoteCode::Denied, reason));
    };
    Ok((provider(control, &ticket.provider)?, ticket.flow))
}

fn to_remote(error: OidcError) -> RemoteError {
    let code = match error {
        OidcError::Token(_) | OidcError::Refused(_) => RemoteCode::Denied,
        OidcError::Unreachable(_) => RemoteCode::Unavailable,
    };
    RemoteError::new(code, error.to_string())
}
