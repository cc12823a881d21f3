//! The names, dates and rotation of access keys.

use std::time::Duration;

use onefold_admin::{
    DescribeS3Keys, MatchS3Key, NameS3Key, RotateS3Key, S3Key, S3KeyDetailsList, S3KeyMatch,
};
use onefold_types::tagged::Tagged;

use crate::{Client, ClientError};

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
        self.ask::<RotateS3Key>(&(access_key.to_owned(), overlap.as_secs())).await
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
