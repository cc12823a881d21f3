//! The settings of the bucket.

use bytes::Bytes;
use onefold_authz::s3::minio::Translation;
use onefold_copy::Report;
use onefold_files::{Setting, Versioning};
use onefold_image::ImageError;
use onefold_s3_client::{Error as SourceError, Request};

use crate::Error;
use crate::importer::Job;
use crate::methods::{
    BeginImport, Beginning, HasFeature, ImportFeature, ImportSetting, SettingChange, SettingOutcome,
};
use crate::origin::Contents;
use crate::source::DOCUMENT_BYTES_MAX;

/// Each with its subresource. They come before any object, and the block before the policy that it may forbid.
const FIRST: [(Setting, &str); 6] = [
    (Setting::ObjectLock, "object-lock"),
    (Setting::Encryption, "encryption"),
    (Setting::PublicAccess, "publicAccessBlock"),
    (Setting::Policy, "policy"),
    (Setting::Cors, "cors"),
    (Setting::Tagging, "tagging"),
];

/// Subresources that are not imported, each with an element, and how often a bucket has that by default.
const UNSUPPORTED: [(&str, &str, usize); 5] = [
    ("acl", "<Grant>", 1),
    ("logging", "<TargetBucket>", 0),
    ("notification", "<Event>", 0),
    ("replication", "<Rule>", 0),
    ("website", "</WebsiteConfiguration>", 0),
];

/// What the settings mean for the objects of one pass.
#[derive(Clone, Copy, Default)]
pub(crate) struct Mode {
    /// Of the source.
    pub(crate) has_versions: bool,
    pub(crate) has_locks: bool,
    /// Of the bucket here.
    pub(crate) encrypts: bool,
    /// Whether answers will show the source's version ids.
    pub(crate) keeps_ids: bool,
}

impl Job {
    /// None if the source has no such setting, or does not know the call.
    async fn document(&self, name: &'static str) -> Result<Option<String>, SourceError> {
        let request = Request { query: vec![(name, String::new())], ..Request::default() };
        match self.source.fetch(&request, DOCUMENT_BYTES_MAX).await {
            Ok((_, body)) => {
                let text = String::from_utf8_lossy(&body).into_owned();
                // A store that ignores the query answers with a listing.
                Ok(Some(text).filter(|it| !it.is_empty() && !it.contains("<ListBucketResult")))
            }
            Err(error) if matches!(error.refusal(), (404 | 405 | 501, code) if code != "NoSuchBucket") => {
                Ok(None)
            }
            Err(error) => Err(error),
        }
    }

    /// Creates the bucket, with the settings that protect its objects.
    pub(crate) async fn prepare_bucket(&self) -> Result<Mode, Error> {
        self.source.probe().await?;
        let defaults = *self.defaults.get_or_try_init(|| self.find_defaults()).await?;
        let document = self.document("versioning").await;
        if matches!(&document, Ok(Some(it)) if it.contains("<Exclude")) {
            self.run
                .report()
                .warn("the source excludes some keys from versioning; here all keep versions");
        }
        let versioning = match document {
            Ok(Some(it)) if it.contains("<Status>Enabled<") => Versioning::Enabled,
            Ok(Some(it)) if it.contains("<Status>Suspended<") => Versioning::Suspended,
            Ok(_) => Versioning::Never,
            Err(error) if error.refusal().0 == 403 => {
                let reason = "the source does not say whether it has versions; give its access key s3:GetBucketVersioning";
                return Err(Error::Refused(reason.into()));
            }
            Err(error) => return Err(error.into()),
        };
        let (bucket, from) = (self.bucket.clone(), self.source.target());
        let source = format!("s3://{}/{}", from.bucket, from.prefix);
        let mut mode = Mode { has_versions: versioning != Versioning::Never, ..Mode::default() };
        if *self.contents.get_or_try_init(|| self.survey(mode.has_versions)).await?
            == Contents::Foreign
        {
            self.check_lock_of_shared_bucket().await?;
            if mode.has_versions {
                self.run.report().warn("the source has versions, so the other files of the bucket here keep theirs too");
            }
        }
        mode.keeps_ids = mode.has_versions && self.has_feature(ImportFeature::VersionIds).await?;
        if self.run.options.is_dry_run {
            mode.has_locks = matches!(self.document(FIRST[0].1).await, Ok(Some(_)));
            return Ok(mode);
        }
        self.cluster.ask::<BeginImport>(&Beginning { bucket, source, versioning }).await?;
        if mode.has_versions && !mode.keeps_ids {
            let warning = "versions get new ids, and the source's work only at upgraded nodes; to keep them, run `onefold upgrade finish` before you import";
            self.run.report().warn(warning);
        }
        let mut has_cors = false;
        for (setting, name) in FIRST {
            let (is_there, is_here) = self.import_setting(setting, name).await?;
            mode.has_locks |= setting == Setting::ObjectLock && is_there;
            mode.encrypts |= setting == Setting::Encryption && is_here;
            has_cors |= setting == Setting::Cors && is_here;
        }
        self.warn_of_defaults(defaults, has_cors);
        Ok(mode)
    }

    async fn has_feature(&self, feature: ImportFeature) -> Result<bool, Error> {
        match self.cluster.ask::<HasFeature>(&feature).await {
            // A node of the release before.
            Err(ImageError::Refused(_)) => Ok(false),
            answer => Ok(answer?),
        }
    }

    /// The policy that means here what the source's means there.
    async fn translate_policy(&self, policy: String) -> Result<Option<String>, Error> {
        if !self.defaults.get().is_some_and(|defaults| defaults.is_minio) {
            return Ok(Some(policy));
        }
        if !self.has_feature(ImportFeature::Policies).await? {
            let warning = "the bucket's policy has S3's meaning here, which is stricter than MinIO's; to keep MinIO's, import again after `onefold upgrade finish`";
            self.run.report().warn(warning);
            return Ok(Some(policy));
        }
        let warning = "the bucket's policy is rewritten to mean what it does in MinIO, where it denies nothing to a request with a key";
        self.run.report().warn(warning);
        // The cluster says what is wrong with one that cannot be read.
        Ok(Translation::of_bucket(&policy).unwrap_or(Some(policy)))
    }

    /// The bucket's policy, if an earlier run has brought this one as it stood.
    async fn same_policy_here(&self, policy: String) -> Result<Option<Bytes>, Error> {
        let change = SettingChange {
            bucket: self.bucket.clone(),
            setting: Setting::Policy,
            document: Some(policy.into()),
            replaces: None,
            only_compares: true,
        };
        Ok(match self.cluster.ask::<ImportSetting>(&change).await? {
            Ok(SettingOutcome::Imported(value, _)) => value,
            _ => None,
        })
    }

    /// Locked objects need object lock, which cannot be turned off again.
    async fn check_lock_of_shared_bucket(&self) -> Result<(), Error> {
        let (setting, name) = FIRST[0];
        let document = self.document(name).await.ok().flatten().map(Into::into);
        let bucket = self.bucket.clone();
        let change =
            SettingChange { bucket, setting, document, replaces: None, only_compares: true };
        match self.cluster.ask::<ImportSetting>(&change).await? {
            Ok(SettingOutcome::Withheld) => Err(Error::Refused(
                "the source has object lock, and the bucket here has other files; import into a new one".into(),
            )),
            _ => Ok(()),
        }
    }

    /// Lifecycle rules come last: what they expire here, the next pass would copy again.
    pub(crate) async fn finish_bucket(&self) -> Result<(), Error> {
        let Report { differences, failed, is_removal_stopped, .. } = *self.run.report();
        let has_no_locks = self.settings.lock().get(&Setting::ObjectLock) == Some(&None);
        if failed > 0 && !has_no_locks {
            let reason = "lifecycle rules are not imported while a lock may be missing";
            self.run.report().warn(reason);
        } else if differences == 0 && !is_removal_stopped {
            self.import_setting(Setting::Lifecycle, "lifecycle").await?;
        }
        for (name, element, usual) in UNSUPPORTED {
            let document = self.document(name).await.ok().flatten();
            // MinIO answers with an example in a comment.
            let document = document.as_ref().and_then(|it| it.split("<!--").next());
            if document.is_some_and(|it| it.matches(element).count() > usual) {
                let mut warning = format!("the bucket's {name} setting is not imported");
                if name == "notification" {
                    // Every imported object would be announced as new.
                    warning +=
                        "; after the last import, run `onefold s3 webhook create` and set it again";
                }
                self.run.report().warn(&warning);
            }
        }
        Ok(())
    }

    /// Says whether the source has the setting, and whether the bucket here has one now.
    async fn import_setting(
        &self,
        setting: Setting,
        name: &'static str,
    ) -> Result<(bool, bool), Error> {
        let about = |text: &str| format!("the bucket's {name} setting: {text}");
        let fail = |reason: &str| self.run.report().fail(None, None, about(reason));
        let (document, mut replaces) = match self.document(name).await {
            Ok(document) => (document, self.settings.lock().get(&setting).cloned().flatten()),
            Err(error) if matches!(error.refusal().0, 400 | 403) => {
                fail(&error.to_string());
                (None, None)
            }
            Err(error) => return Err(error.into()),
        };
        let (bucket, is_there) = (self.bucket.clone(), document.is_some());
        let mut document =
            document.map(|text| rename_resources(text, &self.source.target().bucket, &bucket));
        let contents = self.contents.get().copied();
        if setting == Setting::Policy
            && let Some(policy) = document.take()
        {
            document = self.translate_policy(policy.clone()).await?;
            let is_rewritten = document.as_ref() != Some(&policy);
            if is_rewritten && replaces.is_none() && contents == Some(Contents::Imported) {
                replaces = self.same_policy_here(policy).await?;
            }
        }
        let document = document.map(Bytes::from);
        let only_compares = contents == Some(Contents::Foreign);
        // An earlier run may have brought what the source has revoked since.
        let may_be_revoked = contents == Some(Contents::Imported)
            && matches!(setting, Setting::Policy | Setting::Lifecycle);
        let change = SettingChange { bucket, setting, document, replaces, only_compares };
        match self.cluster.ask::<ImportSetting>(&change).await? {
            Ok(SettingOutcome::Imported(value, left_out)) => {
                self.settings.lock().insert(setting, value);
                if let Some(left_out) = left_out {
                    self.run.report().warn(&about(&left_out));
                }
                return Ok((is_there, is_there));
            }
            Ok(SettingOutcome::Kept) if is_there => {
                fail("there is another one here, which stays; change or delete it through S3")
            }
            Ok(SettingOutcome::Withheld) => {
                fail(
                    "it would also apply to the other files here; put it through S3, or import into a new bucket",
                );
                return Ok((is_there, false));
            }
            Ok(SettingOutcome::Kept) if may_be_revoked => fail(
                "the source has none, and the one here stays; delete it through S3, unless you have put it",
            ),
            Ok(SettingOutcome::Kept) => {
                self.run.report().warn(&about("the one here stays, although the source shows none"))
            }
            Err(reason) => fail(&reason),
        }
        Ok((is_there, true))
    }
}

/// A policy names its bucket.
fn rename_resources(document: String, from: &str, to: &str) -> String {
    ['"', '/', '\\', '*'].into_iter().fold(document, |text, end| {
        text.replace(&format!("\"arn:aws:s3:::{from}{end}"), &format!("\"arn:aws:s3:::{to}{end}"))
    })
}
