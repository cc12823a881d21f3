//! What is done to access keys of the S3 API. `key_store` reads them.
//!
//! ```text
//! changes    creating, naming, rotating and removing keys
//! upkeep     their last uses, and the end of those that were rotated
//! declared   keys that a node's configuration asks for
//! ```

mod changes;
mod declared;
mod upkeep;

use std::sync::Arc;

use onefold_admin::{
    CreateAccountKey, CreateS3Key, CreateUserKey, DescribeS3Keys, ListS3Accounts, ListS3Keys,
    MatchS3Key, NameS3Key, RemoveS3Key, RotateS3Key, SetObjectOwnership,
};
use onefold_s3::Account;
use onefold_transport::Router;
use onefold_types::Feature;
use onefold_types::tagged::Tagged;

use self::changes::{Owner, create};
pub(crate) use self::changes::{create_for_user, remove};
pub use self::declared::DeclaredKey;
use crate::{AccessControl, invalid, propagated};

pub(crate) fn register(control: &Arc<AccessControl>, router: &mut Router) {
    router.answer(CreateS3Key, control, async |control, new| {
        propagated(&control, create(&control, None, new)).await
    });
    router.answer(CreateAccountKey, control, async |control, new| {
        // A node that knows no accounts would take the key for one of the first.
        control.cluster.require_feature(Feature::Users, "a second account").await?;
        let account = Account::named(&new.account).or_else(|error| invalid(error.to_string()))?;
        propagated(&control, create(&control, Some(Owner::Account(account)), new.key)).await
    });
    router.answer(CreateUserKey, control, async |control, (name, new)| {
        propagated(&control, create_for_user(&control, &name, new)).await
    });
    router.answer(NameS3Key, control, async |control, (key, name)| {
        changes::set_name(&control, &key, name).await
    });
    router.answer(RotateS3Key, control, async |control, (key, overlap_s, secret_key)| {
        propagated(&control, changes::rotate(&control, &key, overlap_s, secret_key)).await
    });
    router.answer(RemoveS3Key, control, async |control, key| {
        propagated(&control, remove(&control, &key)).await
    });
    router.answer(MatchS3Key, control, async |control, (key, secret_key)| {
        changes::match_secret(&control, &key, &secret_key).await
    });
    router.answer(ListS3Keys, control, async |control, ()| Ok(control.keys.list().await?));
    router.answer(DescribeS3Keys, control, async |control, ()| {
        Ok(Tagged::new(&control.keys.details().await?))
    });
    router.answer(ListS3Accounts, control, async |control, ()| Ok(control.keys.accounts().await?));
    router.answer(SetObjectOwnership, control, async |control, name| {
        Ok(control.keys.set_object_ownership(name.as_deref()).await?)
    });
}
