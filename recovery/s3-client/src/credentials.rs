//! Which source of credentials is meant. `object_store` fetches and renews those of a web identity and of an instance.

use std::sync::Arc;
use std::time::Duration;

use object_store::aws::{
    AmazonS3Builder, AmazonS3ConfigKey as Key, AwsCredential, AwsCredentialProvider,
};
use object_store::client::{HttpClient, HttpConnector};
use object_store::{ClientOptions, RetryConfig, StaticCredentialProvider};
use onefold_admin::S3Target;

use crate::container::Container;
use crate::renewal::Renewing;
use crate::{Error, S3Flags, Settings, Variables};

const INSTANCE_METADATA: &str = "http://169.254.169.254";
const RETRY_TIME: Duration = Duration::from_secs(15);
const RETRIES_MAX: usize = 3;

/// A source of temporary credentials: a web identity, or the role of a container or an instance.
///
/// It always has all that its source needs: with less, the library would ask the instance's metadata service.
#[derive(Clone, Debug)]
pub struct Role(Source);

#[derive(Clone, Debug)]
enum Source {
    /// The settings of `object_store`.
    Library(Vec<(Key, String)>),
    Container(Container),
}

impl Role {
    /// The role that goes before a profile's access key, if there is one.
    pub(crate) fn before_profile_key(settings: &Settings<'_>) -> Result<Option<Self>, Error> {
        let variable =
            |name: &str| (settings.variable)(name).filter(|_| settings.flags.profile.is_none());
        let get = |key: &str| {
            variable(&format!("AWS_{}", key.to_uppercase())).or_else(|| settings.get(&[], &[key]))
        };
        let has = |key: &str| settings.profile.contains_key(key);
        if has("role_arn") && (has("source_profile") || has("credential_source")) {
            return Err(unsupported("role_arn"));
        }
        let Some(file) = get("web_identity_token_file") else {
            let other =
                ["role_arn", "sso_session", "sso_start_url"].into_iter().find(|key| has(key));
            return other.map_or(Ok(None), |key| Err(unsupported(key)));
        };
        let role = get("role_arn")
            .ok_or_else(|| Error::Setup("a web identity needs a role; set AWS_ROLE_ARN".into()))?;
        let session = get("role_session_name").unwrap_or_else(|| "onefold".into());
        let mut keys = vec![
            (Key::WebIdentityTokenFile, file),
            (Key::RoleArn, role),
            (Key::RoleSessionName, session),
        ];
        let endpoint = settings.endpoint("sts", "AWS_ENDPOINT_URL_STS");
        keys.extend(endpoint.map(|url| (Key::StsEndpoint, url)));
        Ok(Some(Self(Source::Library(keys))))
    }

    /// The role of whoever has no access key.
    pub(crate) fn find(settings: &Settings<'_>) -> Result<Self, Error> {
        if let Some(role) = Self::before_profile_key(settings)? {
            return Ok(role);
        }
        if settings.profile.contains_key("credential_process") {
            return Err(unsupported("credential_process"));
        }
        let lacks = |what: &str| Error::Setup(what.to_owned());
        let variable = settings.variable;
        if let Some(container) = Container::find(variable) {
            return Ok(Self(Source::Container(container)));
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
        let endpoint = endpoint.trim_end_matches('/').to_owned();
        Ok(Self(Source::Library(vec![(Key::MetadataEndpoint, endpoint)])))
    }
}

fn unsupported(key: &str) -> Error {
    Error::Setup(format!(
        "the profile's {key} is not supported; set the variables that `aws configure export-credentials --format env` prints"
    ))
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
    let Role(source) = match role {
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
    let keys = match source {
        Source::Library(keys) => keys,
        Source::Container(container) => {
            return Ok(Arc::new(Renewing::new(Arc::new(container.provider(http.clone())))));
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
    let store = store.map_err(|error| Error::Setup(error.to_string()))?;
    Ok(Arc::new(Renewing::new(store.credentials().clone())))
}
