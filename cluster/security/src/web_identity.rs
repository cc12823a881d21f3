//! Whom a provider's token stands for, when a client brings one to STS.

use futures::StreamExt;
use futures::stream::FuturesUnordered;
use onefold_admin::Provider;
use onefold_authz::revocation::Issued;
use onefold_oidc::{Claims, OidcError, TokenError, unverified_issuer};
use onefold_s3::KeyRefusal;
use onefold_transport::{RemoteCode, RemoteError};

use crate::key_store::record::KeyUser;
use crate::{AccessControl, federated_users};

/// The holder of a valid token.
pub(crate) struct WebIdentity {
    pub(crate) provider: Provider,
    pub(crate) subject: String,
    pub(crate) user: KeyUser,
    /// For a person, when the sign-in ends. None for a subject that an administrator has bound.
    pub(crate) ends_s: Option<u64>,
}

pub(crate) async fn identify(
    control: &AccessControl,
    token: &str,
) -> Result<WebIdentity, KeyRefusal> {
    let (provider, claims) = verify(control, token).await?;
    let subject = claims.subject.clone();
    let directory = &control.security.directory;
    if let Some(user) =
        directory.with(|known| known.user_bound_to(&provider.name, &subject).cloned())
    {
        let is_revoked = directory.with(|known| {
            let issued_s = claims.issued_s;
            known.revocations.ends_binding(&provider.name, &subject, Issued::AtSecond(issued_s))
                || known.revocations.ends_token_of(&user.0, issued_s)
        });
        if is_revoked {
            return Err(KeyRefusal::Denied(federated_users::REVOKED_TOKEN.to_owned()));
        }
        return Ok(WebIdentity { provider, subject, user, ends_s: None });
    }
    if provider.client_id.is_none() {
        let name = &provider.name;
        return Err(KeyRefusal::Denied(format!(
            "the subject {subject:?} of {name} is bound to no user; ask an administrator for `onefold provider bind`"
        )));
    }
    let signed_in =
        federated_users::admit(control, &provider, &claims).await.map_err(to_refusal)?;
    let user = (signed_in.user.user.name, signed_in.user.number);
    Ok(WebIdentity { provider, subject, user, ends_s: Some(signed_in.ends_s) })
}

/// Tries each provider of the token's issuer: clusters of Kubernetes often share theirs.
async fn verify(control: &AccessControl, token: &str) -> Result<(Provider, Claims), KeyRefusal> {
    let issuer = unverified_issuer(token).map_err(|error| of_token(error.into()))?;
    let candidates: Vec<Provider> = control.security.directory.with(|directory| {
        let all = directory.providers.values().map(|record| &record.provider);
        all.filter(|provider| provider.issuer == issuer).cloned().collect()
    });
    let attempt = async |provider: Provider| {
        let claims = control.security.providers.of(&provider).verify(token).await?;
        Ok::<_, OidcError>((provider, claims))
    };
    // At once, so that one which is down holds up no other.
    let mut attempts: FuturesUnordered<_> = candidates.into_iter().map(attempt).collect();
    let mut errors = Vec::new();
    while let Some(outcome) = attempts.next().await {
        match outcome {
            Ok(verified) => return Ok(verified),
            Err(error) => errors.push(error),
        }
    }
    // The provider whose key has signed the token knows best what is wrong with it.
    let telling = errors.into_iter().min_by_key(|error| match error {
        OidcError::Token(TokenError::UnknownKey | TokenError::Signature) => 2,
        OidcError::Unreachable(_) => 1,
        _ => 0,
    });
    Err(telling.map_or_else(|| unknown_issuer(&issuer), of_token))
}

fn unknown_issuer(issuer: &str) -> KeyRefusal {
    let issuer: String = issuer.chars().take(200).collect();
    KeyRefusal::InvalidIdentity(format!(
        "no provider has the issuer {issuer:?}; an administrator adds one with `onefold provider create`"
    ))
}

fn of_token(error: OidcError) -> KeyRefusal {
    let reason = error.to_string();
    match error {
        OidcError::Token(TokenError::Expired) => KeyRefusal::ExpiredIdentity(reason),
        OidcError::Token(_) | OidcError::Refused(_) => KeyRefusal::InvalidIdentity(reason),
        OidcError::Unreachable(_) => KeyRefusal::ProviderUnreachable(reason),
    }
}

pub(crate) fn to_refusal(error: RemoteError) -> KeyRefusal {
    match error.code {
        RemoteCode::Denied => KeyRefusal::Denied(error.message),
        RemoteCode::Invalid | RemoteCode::Conflict => KeyRefusal::Invalid(error.message),
        _ => KeyRefusal::Unavailable(error.message),
    }
}
