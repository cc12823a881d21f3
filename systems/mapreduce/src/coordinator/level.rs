//! Which form of a job all nodes of the cluster can read.

use std::sync::Arc;

use futures::future::BoxFuture;
use onefold_transport::RemoteError;
use onefold_types::Feature;
use onefold_types::tagged::Record;

use crate::api::{JobDefinition, MapReduceError};
use crate::compat::Form;

type Question = dyn Fn(Feature) -> BoxFuture<'static, Result<bool, RemoteError>> + Send + Sync;

/// Says which features the cluster's level has. By default, none.
#[derive(Clone)]
pub struct ClusterLevel(Arc<Question>);

impl Default for ClusterLevel {
    fn default() -> Self {
        Self::new(|_| async { Ok(false) })
    }
}

impl ClusterLevel {
    /// Asks `has`, which fails rather than says no while it cannot find out.
    pub fn new<Answer>(has: impl Fn(Feature) -> Answer + Send + Sync + 'static) -> Self
    where
        Answer: Future<Output = Result<bool, RemoteError>> + Send + 'static,
    {
        Self(Arc::new(move |feature| Box::pin(has(feature))))
    }

    pub(super) async fn has(&self, feature: Feature) -> Result<bool, MapReduceError> {
        (self.0)(feature).await.map_err(MapReduceError::unavailable)
    }

    pub(super) async fn form(&self) -> Result<Form, MapReduceError> {
        Ok(if self.has(Feature::TaggedRecords).await? { Form::Tagged } else { Form::Released })
    }

    /// The same, unless the job uses a feature that the cluster's level lacks.
    pub(super) async fn form_for(&self, job: &JobDefinition) -> Result<Form, MapReduceError> {
        for feature in job.required() {
            if !self.has(feature).await? {
                return Err(MapReduceError::invalid(format!(
                    "{feature:?} needs format level {}; when all nodes are upgraded, run `onefold upgrade finish`",
                    feature.level()
                )));
            }
        }
        self.form().await
    }
}
