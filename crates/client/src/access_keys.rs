//! The names, dates and rotation of access keys.

use std::time::Duration;

use onefold_admin::{
    DescribeS3Keys, MatchS3Key, NameS3Key, RotateS3Key, S3Key, S3KeyDetailsList, S3KeyMatch,
};
use onefold_transport::Method;
use onefold_types::tagged::Tagged;
use ring::rand::{SecureRandom, SystemRandom};

use crate::{Client, ClientError};

/// In hexadecimal digits, a secret is then as long as those of AWS.
const SECRET_BYTES: usize = 20;

fn draw_secret() -> String {
    let mut bytes = [0; SECRET_BYTES];
    SystemRandom::new().fill(&mut bytes).expect("the system has random numbers");
    bytes.map(|byte| format!("{byte:02x}")).concat()
}

impl Client {
    /// The names, dates and last uses of the access keys.
    ///
    /// # Errors
    /// When the node runs a release before 0.5.0, or no node answers.
    pub async fn s3_key_details(&self) -> Result<Tagged<S3KeyDetailsList>, ClientError> {
        self.ask::<DescribeS3Keys>(&()).await
    }

    /// Gives an access key a name that says what it is for.
    ///
    /// # Errors
    /// When there is no such key, the name is too long, or no node answers.
    pub async fn name_s3_key(&self, access_key: &str, name: &str) -> Result<(), ClientError> {
        self.ask::<NameS3Key>(&(access_key.to_owned(), name.to_owned())).await
    }

    /// Makes a successor with the rights of an access key, which goes on working for `overlap`.
    ///
    /// # Errors
    /// When there is no such key, it was rotated before, the cluster's upgrade is not finished, or no node answers.
    pub async fn rotate_s3_key(
        &self,
        access_key: &str,
        overlap: Duration,
    ) -> Result<S3Key, ClientError> {
        self.ask::<RotateS3Key>(&(access_key.to_owned(), overlap.as_secs(), draw_secret())).await
    }

    /// Makes a call that creates a key. Unless that is named, a repetition would leave a second one.
    pub(crate) async fn ask_for_key<M: Method>(
        &self,
        request: &M::Request,
        is_named: bool,
    ) -> Result<M::Response, ClientError> {
        if is_named {
            return self.ask::<M>(request).await;
        }
        self.ask_once::<M>(request).await
    }

    /// Whether an access key has this secret, or had it.
    ///
    /// # Errors
    /// When the node runs a release before 0.5.0, or no node answers.
    pub async fn match_s3_key(
        &self,
        access_key: &str,
        secret_key: &str,
    ) -> Result<S3KeyMatch, ClientError> {
        self.ask::<MatchS3Key>(&(access_key.to_owned(), secret_key.to_owned())).await
    }
}
