use onefold_fuzz::Target;
use ring::signature::{Ed25519KeyPair, KeyPair};
use serde_json::json;

use super::*;

const ISSUER: &str = "https://id.example.com";

/// A key set, and a token for each algorithm that OpenSSL has signed with a key of the set.
const SIGNED_BY_OPENSSL: &str = include_str!("signed-by-openssl.json");

fn key(seed: u8) -> Ed25519KeyPair {
    Ed25519KeyPair::from_seed_unchecked(&[seed; 32]).unwrap()
}

fn published() -> String {
    let jwk = |seed: u8| {
        let x = BASE64.encode(key(seed).public_key());
        json!({ "kty": "OKP", "crv": "Ed25519", "kid": seed.to_string(), "x": x })
    };
    let mut for_encryption = jwk(3);
    for_encryption["use"] = "enc".into();
    let shared = json!({ "kty": "oct", "kid": "shared", "k": "c2VjcmV0" });
    json!({ "keys": [7, shared, jwk(1), jwk(2), for_encryption] }).to_string()
}

fn now_s() -> u64 {
    SystemTime::UNIX_EPOCH.elapsed().unwrap().as_secs()
}

/// A valid token with some claims replaced; `null` removes one.
fn token(header: Value, seed: u8, changes: Value) -> String {
    let mut claims =
        json!({ "iss": ISSUER, "aud": "onefold", "sub": "ann", "iat": 1, "exp": 1_u64 << 33 });
    let fields = claims.as_object_mut().unwrap();
    fields.extend(changes.as_object().unwrap().clone());
    fields.retain(|_, value| !value.is_null());
    let signed = [header, claims].map(|part| BASE64.encode(part.to_string())).join(".");
    format!("{signed}.{}", BASE64.encode(key(seed).sign(signed.as_bytes())))
}

fn with_claims(changes: Value) -> String {
    token(json!({ "alg": "EdDSA", "kid": "1" }), 1, changes)
}

fn verify(token: &str) -> Result<Claims, TokenError> {
    KeySet::parse(published().as_bytes()).unwrap().verify(token, ISSUER, &["onefold"])
}

#[test]
fn each_wrong_claim_is_refused_with_its_cause() {
    let claim = |name: &str| Some(TokenError::Claim(name.to_owned()));
    for (changes, expected) in [
        (json!({}), None),
        (json!({ "aud": ["other", "onefold"] }), None),
        (json!({ "exp": now_s() - 120 }), Some(TokenError::Expired)),
        (json!({ "nbf": now_s() + 3600 }), Some(TokenError::Early)),
        (json!({ "iat": now_s() + 3600 }), Some(TokenError::Early)),
        (json!({ "iss": "https://id.example.com/" }), Some(TokenError::Issuer)),
        (
            json!({ "events": { "http://schemas.openid.net/event/backchannel-logout": {} } }),
            Some(TokenError::Event),
        ),
        (json!({ "aud": "other" }), Some(TokenError::Audience("onefold".to_owned()))),
        (json!({ "aud": [] }), Some(TokenError::Audience("onefold".to_owned()))),
        (json!({ "aud": null }), claim("aud")),
        (json!({ "exp": null }), claim("exp")),
        (json!({ "exp": "never" }), claim("exp")),
        (json!({ "nbf": "soon" }), claim("nbf")),
        (json!({ "iat": null }), claim("iat")),
        (json!({ "sub": "" }), claim("sub")),
    ] {
        assert_eq!(verify(&with_claims(changes.clone())).err(), expected, "{changes}");
    }
}

#[test]
fn only_a_published_key_for_signatures_signs() {
    for (header, seed, expected) in [
        (json!({ "alg": "EdDSA", "kid": "2" }), 2, None),
        (json!({ "alg": "EdDSA" }), 2, None),
        (json!({ "alg": "EdDSA" }), 4, Some(TokenError::Signature)),
        (json!({ "alg": "EdDSA", "kid": "1" }), 2, Some(TokenError::Signature)),
        (json!({ "alg": "RS256", "kid": "1" }), 1, Some(TokenError::Signature)),
        (json!({ "alg": "EdDSA", "kid": "3" }), 3, Some(TokenError::UnknownKey)),
        (json!({ "alg": "HS256", "kid": "shared" }), 1, Some(TokenError::Algorithm)),
        (json!({ "alg": "nOnE" }), 1, Some(TokenError::Unsigned)),
        (json!({ "alg": "EdDSA", "crit": ["b64"] }), 1, Some(TokenError::Malformed)),
    ] {
        assert_eq!(verify(&token(header.clone(), seed, json!({}))).err(), expected, "{header}");
    }
    let valid = with_claims(json!({}));
    let (signed, signature) = valid.rsplit_once('.').unwrap();
    assert_eq!(verify(&format!("{signed}.")).err(), Some(TokenError::Unsigned));
    let other = with_claims(json!({ "sub": "root" }));
    let altered = format!("{}.{signature}", other.rsplit_once('.').unwrap().0);
    assert_eq!(verify(&altered).err(), Some(TokenError::Signature));
}

#[test]
fn every_accepted_algorithm_verifies_what_openssl_has_signed() {
    let keys = KeySet::parse(SIGNED_BY_OPENSSL.as_bytes()).unwrap();
    let document: Value = serde_json::from_str(SIGNED_BY_OPENSSL).unwrap();
    let tokens = document["tokens"].as_object().unwrap();
    assert_eq!(tokens.len(), 9);
    for (algorithm, token) in tokens {
        let claims = keys.verify(token.as_str().unwrap(), ISSUER, &["onefold"]);
        assert_eq!(claims.expect(algorithm).subject, "ann");
    }
}

#[test]
fn groups_are_read_from_lists_texts_and_nested_objects() {
    let changes = json!({
        "groups": ["a", 7, "b"],
        "team": "c",
        "realm_access": { "roles": ["d"] },
        "https://example.com/groups": ["e"],
    });
    let claims = verify(&with_claims(changes)).unwrap();
    assert_eq!(claims.texts("groups"), ["a", "b"]);
    assert_eq!(claims.texts("team"), ["c"]);
    assert_eq!(claims.texts("realm_access.roles"), ["d"]);
    assert_eq!(claims.texts("https://example.com/groups"), ["e"]);
    assert!(claims.texts("absent.roles").is_empty());
}

#[test]
fn fuzz_token() {
    let keys = KeySet::parse(published().as_bytes()).unwrap();
    let valid = with_claims(json!({}));
    Target::new("token", [&valid]).cases(500).run(|input| {
        let token = String::from_utf8_lossy(input);
        unverified_issuer(&token)?;
        let claims = keys.verify(&token, ISSUER, &["onefold"])?;
        assert_eq!(token, valid, "an altered token is accepted");
        Ok::<_, TokenError>(claims)
    });
}

#[test]
fn fuzz_key_set() {
    Target::new("key-set", [published()]).cases(500).run(KeySet::parse);
}
