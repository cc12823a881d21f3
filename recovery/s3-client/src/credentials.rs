//! Which source of credentials is meant. `object_store` fetches them, and renews them before they expire.

use std::sync::Arc;
use std::time::Duration;

use object_store::aws::{
    AmazonS3Builder, AmazonS3ConfigKey as Key, AwsCredential, AwsCredentialProvider,
};
use object_store::client::{HttpClient, HttpConnector};
use object_store::{ClientOptions, RetryConfig, StaticCredentialProvider};
use onefold_admin::S3Target;

use crate::{Error, S3Flags, Settings, Variables};

const INSTANCE_METADATA: &str = "http://169.254.169.254";
const RETRY_TIME: Duration = Duration::from_secs(15);
const RETRIES_MAX: usize = 3;

/// A source of temporary credentials: a web identity, or the role of a container or an instance.
///
/// It always has all that its source needs: with less, the library would ask the instance's metadata service.
#[derive(Clone, Debug)]
pub struct Role(Vec<(Key, String)>);

impl Role {
    pub(crate) fn find(settings: &Settings<'_>) -> Result<Self, Error> {
        let variable =
            |name: &str| (settings.variable)(name).filter(|_| settings.flags.profile.is_none());
        let get = |key: &str| {
            variable(&format!("AWS_{}", key.to_uppercase())).or_else(|| settings.get(&[], &[key]))
        };
        let lacks = |what: &str| Error::Setup(what.to_owned());
        if let Some(file) = get("web_identity_token_file") {
            let role = get("role_arn")
                .ok_or_else(|| lacks("a web identity needs a role; set AWS_ROLE_ARN"))?;
            let session = get("role_session_name").unwrap_or_else(|| "onefold".into());
            let mut keys = vec![
                (Key::WebIdentityTokenFile, file),
                (Key::RoleArn, role),
                (Key::RoleSessionName, session),
            ];
            keys.extend(
                settings.endpoint("sts", "AWS_ENDPOINT_URL_STS").map(|url| (Key::StsEndpoint, url)),
            );
            return Ok(Self(keys));
        }
        let others = ["role_arn", "sso_session", "sso_start_url", "credential_process"];
        if let Some(key) = others.iter().find(|key| settings.profile.contains_key(**key)) {
            return Err(Error::Setup(format!(
                "the profile has no access key, and its {key} is not supported; set the variables that `aws configure export-credentials --format env` prints"
            )));
        }
        let variable = settings.variable;
        if let Some(path) = variable("AWS_CONTAINER_CREDENTIALS_RELATIVE_URI") {
            return Ok(Self(vec![(Key::ContainerCredentialsRelativeUri, path)]));
        }
        if let Some(url) = variable("AWS_CONTAINER_CREDENTIALS_FULL_URI") {
            let file = variable("AWS_CONTAINER_AUTHORIZATION_TOKEN_FILE").ok_or_else(|| {
                lacks(
                    "a container's role needs a token; set AWS_CONTAINER_AUTHORIZATION_TOKEN_FILE",
                )
            })?;
            return Ok(Self(vec![
                (Key::ContainerCredentialsFullUri, url),
                (Key::ContainerAuthorizationTokenFile, file),
            ]));
        }
        let named = settings
            .get(&["AWS_EC2_METADATA_SERVICE_ENDPOINT"], &["ec2_metadata_service_endpoint"]);
        let endpoint = match variable("AWS_EC2_METADATA_DISABLED") {
            None => named,
            Some(it) if it.eq_ignore_ascii_case("false") => {
                named.or(Some(INSTANCE_METADATA.into()))
            }
            Some(_) => None,
        };
        let endpoint = endpoint.ok_or_else(|| lacks(
            "there is no access key; set AWS_ACCESS_KEY_ID and AWS_SECRET_ACCESS_KEY, name a --profile that has one, or set AWS_EC2_METADATA_DISABLED=false for the role of an instance"
        ))?;
        Ok(Self(vec![(Key::MetadataEndpoint, endpoint.trim_end_matches('/').to_owned())]))
    }
}

/// Gives the library our connections, with their authorities and proxies.
#[derive(Debug)]
struct SharedClient(HttpClient);

impl HttpConnector for SharedClient {
    fn connect(&self, _: &ClientOptions) -> object_store::Result<HttpClient> {
        Ok(self.0.clone())
    }
}

pub(crate) fn provider(
    target: &S3Target,
    role: Option<Role>,
    http: &HttpClient,
    variable: Variables<'_>,
) -> Result<AwsCredentialProvider, Error> {
    let Role(keys) = match role {
        Some(role) => role,
        None if target.access_key.is_empty() => {
            Role::find(&Settings::load(S3Flags::default(), variable)?)?
        }
        None => {
            let token = target.session_token.as_ref().map(|token| token.0.clone());
            if target.access_key.contains(char::is_control)
                || token.iter().any(|it| it.contains(char::is_control))
            {
                return Err(Error::Setup("the access key or its token has a line end or another control character; remove it".into()));
            }
            let (key_id, secret_key) = (target.access_key.clone(), target.secret_key.0.clone());
            return Ok(Arc::new(StaticCredentialProvider::new(AwsCredential {
                key_id,
                secret_key,
                token,
            })));
        }
    };
    let retry = RetryConfig {
        max_retries: RETRIES_MAX,
        retry_timeout: RETRY_TIME,
        ..RetryConfig::default()
    };
    let builder = AmazonS3Builder::new()
        .with_bucket_name(&target.bucket)
        .with_region(&target.region)
        .with_retry(retry)
        .with_http_connector(SharedClient(http.clone()));
    let store =
        keys.into_iter().fold(builder, |it, (key, value)| it.with_config(key, value)).build();
    Ok(store.map_err(|error| Error::Setup(error.to_string()))?.credentials().clone())
}
