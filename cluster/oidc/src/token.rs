//! Whether a token is valid, and what it claims (RFC 7519; OpenID Connect Core, section 3.1.3.7).

use std::time::{Duration, SystemTime};

use base64::prelude::{BASE64_URL_SAFE_NO_PAD as BASE64, Engine};
use jsonwebtoken::errors::ErrorKind;
use jsonwebtoken::jwk::{Jwk, PublicKeyUse};
use jsonwebtoken::{Algorithm, AlgorithmFamily, DecodingKey, Validation};
use serde::Deserialize;
use serde_json::{Map, Value};

use crate::{OidcError, signatures};

/// AWS's bound for a web identity token.
const TOKEN_BYTES_MAX: usize = 20_000;
/// OpenID Connect's bound for a subject.
const SUBJECT_BYTES_MAX: usize = 255;
/// Further keys of a provider are ignored.
const KEYS_MAX: usize = 100;
/// How far the clocks of provider and node may differ.
const CLOCK_LEEWAY: Duration = Duration::from_secs(60);

/// Why a token is refused.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub enum TokenError {
    /// It is no JSON Web Token.
    #[error("the token is malformed; send a JSON Web Token")]
    Malformed,
    /// Its algorithm is `none`, or it lacks the signature.
    #[error("the token is not signed")]
    Unsigned,
    /// Its algorithm has no public keys, or is unknown.
    #[error(
        "the token's algorithm is not accepted; have the provider use RSA, ES256, ES384 or EdDSA"
    )]
    Algorithm,
    /// The provider does not publish the key that it names.
    #[error("the token is signed with a key that the provider does not publish")]
    UnknownKey,
    /// It was altered, or forged.
    #[error("the token's signature is wrong")]
    Signature,
    /// Its time is over.
    #[error("the token has expired")]
    Expired,
    /// Its time has not begun.
    #[error("the token is not valid yet; check the clocks of the node and the provider")]
    Early,
    /// Its claim `iss` is another one.
    #[error("the token is of another issuer")]
    Issuer,
    /// It was issued for somebody else.
    #[error("the token is for another audience; this cluster accepts {0}")]
    Audience(String),
    /// It belongs to another sign-in.
    #[error("the token has another nonce than the sign-in")]
    Nonce,
    /// It tells of a logout or another event (RFC 8417), and vouches for nobody.
    #[error("the token tells of a logout or another event; send an ID token")]
    Event,
    /// The provider's UserInfo endpoint has described somebody else.
    #[error("the provider's UserInfo is about another subject than its token")]
    OtherSubject,
    /// A claim that every token needs is missing or malformed.
    #[error("the token lacks a valid claim {0}")]
    Claim(String),
}

/// The public keys of a provider (RFC 7517).
#[derive(Debug)]
pub(crate) struct KeySet(Vec<(Option<String>, DecodingKey)>);

impl KeySet {
    /// Leaves out the keys that verify nothing here, as section 5 of the RFC asks.
    pub(crate) fn parse(document: &[u8]) -> Result<Self, &'static str> {
        #[derive(Deserialize)]
        struct Document {
            keys: Vec<Value>,
        }
        let document: Document = serde_json::from_slice(document).or(Err("it is no key set"))?;
        let keys: Vec<_> =
            document.keys.into_iter().filter_map(signing_key).take(KEYS_MAX).collect();
        if keys.is_empty() {
            return Err("it has no public key for signatures");
        }
        Ok(Self(keys))
    }

    /// The claims of a token that one of these keys has signed for one of the audiences, and that is valid now.
    pub(crate) fn verify(
        &self,
        token: &str,
        issuer: &str,
        audiences: &[&str],
    ) -> Result<Claims, TokenError> {
        signatures::install();
        let (algorithm, key_id) = read_header(token)?;
        let mut validation = Validation::new(algorithm);
        validation.set_required_spec_claims(&["exp", "iss", "aud", "sub"]);
        validation.set_issuer(&[issuer]);
        validation.set_audience(audiences);
        validation.validate_nbf = true;
        validation.leeway = CLOCK_LEEWAY.as_secs();

        let mut refusal = TokenError::UnknownKey;
        for (_, key) in self.0.iter().filter(|(id, _)| key_id.is_none() || *id == key_id) {
            match jsonwebtoken::decode(token, key, &validation) {
                Ok(decoded) => return Claims::new(decoded.claims),
                Err(error) => refusal = describe(error.into_kind(), audiences),
            }
            if refusal != TokenError::Signature {
                break;
            }
        }
        Err(refusal)
    }
}

fn signing_key(published: Value) -> Option<(Option<String>, DecodingKey)> {
    let jwk: Jwk = serde_json::from_value(published).ok()?;
    let key = DecodingKey::from_jwk(&jwk).ok()?;
    let signs = matches!(jwk.common.public_key_use, None | Some(PublicKeyUse::Signature));
    (signs && key.family() != AlgorithmFamily::Hmac).then_some((jwk.common.key_id, key))
}

/// The three parts of a token, still encoded.
fn split(token: &str) -> Result<[&str; 3], TokenError> {
    if token.len() > TOKEN_BYTES_MAX {
        return Err(TokenError::Malformed);
    }
    Vec::from_iter(token.split('.')).try_into().or(Err(TokenError::Malformed))
}

fn decode_part(part: &str) -> Result<Value, TokenError> {
    let json = BASE64.decode(part).or(Err(TokenError::Malformed))?;
    serde_json::from_slice(&json).or(Err(TokenError::Malformed))
}

/// The algorithm and the key's id. `jsonwebtoken` would call an unsigned token malformed, which hides an attack.
fn read_header(token: &str) -> Result<(Algorithm, Option<String>), TokenError> {
    let [header, _, signature] = split(token)?;
    let header = decode_part(header)?;
    let name = header["alg"].as_str().ok_or(TokenError::Malformed)?;
    if name.eq_ignore_ascii_case("none") || signature.is_empty() {
        return Err(TokenError::Unsigned);
    }
    // It lists extensions that a reader must understand (RFC 7515, section 4.1.11).
    if header.get("crit").is_some() {
        return Err(TokenError::Malformed);
    }
    let kind = header["typ"].as_str().unwrap_or_default().to_ascii_lowercase();
    if matches!(kind.trim_start_matches("application/"), "logout+jwt" | "secevent+jwt") {
        return Err(TokenError::Event);
    }
    let algorithm = name.parse().ok().filter(|known| signatures::is_supported(*known));
    Ok((algorithm.ok_or(TokenError::Algorithm)?, header["kid"].as_str().map(str::to_owned)))
}

fn describe(error: ErrorKind, audiences: &[&str]) -> TokenError {
    match error {
        ErrorKind::InvalidSignature | ErrorKind::InvalidAlgorithm => TokenError::Signature,
        ErrorKind::ExpiredSignature => TokenError::Expired,
        ErrorKind::ImmatureSignature => TokenError::Early,
        ErrorKind::InvalidIssuer => TokenError::Issuer,
        ErrorKind::InvalidAudience => TokenError::Audience(audiences.join(", ")),
        ErrorKind::MissingRequiredClaim(name) | ErrorKind::InvalidClaimFormat(name) => {
            TokenError::Claim(name)
        }
        _ => TokenError::Malformed,
    }
}

/// The issuer that a token names. It serves only to choose the keys that verify the token.
///
/// # Errors
/// When the token is malformed, or cannot be valid whoever has issued it.
pub fn unverified_issuer(token: &str) -> Result<String, TokenError> {
    read_header(token)?;
    let [_, claims, _] = split(token)?;
    let issuer = decode_part(claims)?["iss"].as_str().map(str::to_owned);
    issuer.ok_or_else(|| TokenError::Claim("iss".to_owned()))
}

/// What a verified token says.
#[derive(Clone, Debug)]
pub struct Claims {
    /// Whom it is about.
    pub subject: String,
    /// When it was issued, in seconds since 1970; never later than now.
    pub issued_s: u64,
    /// Why the UserInfo endpoint has not told what the token lacks.
    pub lacking: Option<OidcError>,
    all: Map<String, Value>,
}

impl Claims {
    fn new(all: Map<String, Value>) -> Result<Self, TokenError> {
        if all.get("events").is_some_and(Value::is_object) {
            return Err(TokenError::Event);
        }
        let subject = all.get("sub").and_then(Value::as_str);
        let subject = subject.filter(|subject| (1..=SUBJECT_BYTES_MAX).contains(&subject.len()));
        let subject = subject.ok_or_else(|| TokenError::Claim("sub".to_owned()))?.to_owned();
        let issued_s = all.get("iat").and_then(Value::as_f64);
        let issued_s = issued_s.ok_or_else(|| TokenError::Claim("iat".to_owned()))? as u64;
        let now = SystemTime::UNIX_EPOCH.elapsed().unwrap_or_default();
        if issued_s > (now + CLOCK_LEEWAY).as_secs() {
            return Err(TokenError::Early);
        }
        Ok(Self { subject, issued_s: issued_s.min(now.as_secs()), lacking: None, all })
    }

    /// Adds the claims of the UserInfo endpoint that the token lacks.
    pub(crate) fn complete(&mut self, mut further: Map<String, Value>) -> Result<(), TokenError> {
        if further.get("sub").and_then(Value::as_str) != Some(&self.subject) {
            return Err(TokenError::OtherSubject);
        }
        further.append(&mut self.all);
        self.all = further;
        Ok(())
    }

    /// The claim of this name; without one, dots in the name lead into nested objects.
    pub fn get(&self, name: &str) -> Option<&Value> {
        self.all.get(name).or_else(|| {
            let mut path = name.split('.');
            let outermost = self.all.get(path.next()?)?;
            path.try_fold(outermost, |object, field| object.get(field))
        })
    }

    /// A claim that is a text.
    pub fn text(&self, name: &str) -> Option<&str> {
        self.get(name)?.as_str()
    }

    /// The texts in a claim that is a list, or a single one.
    pub fn texts(&self, name: &str) -> Vec<&str> {
        match self.get(name) {
            Some(Value::Array(items)) => items.iter().filter_map(Value::as_str).collect(),
            single => single.and_then(Value::as_str).into_iter().collect(),
        }
    }
}

#[cfg(test)]
mod tests;
