//! One client that uses all that a bucket can hold. Run on a namespace of one group, the same seed has to give the
//! same transcript.

use onefold_files_api::{
    Attributes, Condition, CopyOptions, CreateOptions, FilePath, FilesError, FinishOptions, Quota,
    Removal, RemoveTarget, VersionEntry, VersionPage, Versioning, VersionsRequest,
    content::{Content, Extent},
    request::{Request, Response},
    settings::BucketSetting,
};
use onefold_files_namespace::{Command, Found, Lookup, Reply};

use super::client::Client;
use crate::random::Random;

/// The last one gets versions.
pub(super) const BUCKETS: [&str; 4] = ["script-0", "script-1", "script-2", "script-3"];

const FOLDERS: [&str; 4] = ["a/", "b/", "a/b/", "c/"];
const NAMES: [&str; 4] = ["a", "x", "xy", ""];

/// Files with so much metadata fill a page of an export in tens.
const LARGE_METADATA_BYTES: usize = 15_000;
const LARGE_FILES: u64 = 45;

pub(super) struct Script {
    client: Client,
    random: Random,
    /// What it was told, without times and the numbers that groups give out.
    pub(super) transcript: Vec<String>,
}

impl Script {
    pub(super) fn new(client: Client, seed: u64) -> Self {
        Self { client, random: Random::new(seed), transcript: Vec::new() }
    }

    fn folder(&mut self) -> FilePath {
        FilePath::new(self.random.pick(&BUCKETS), self.random.pick(&FOLDERS)).expect("a valid path")
    }

    fn file(&mut self) -> FilePath {
        let (folder, name) = (self.folder(), self.random.pick(&NAMES));
        let path =
            if name.is_empty() { FilePath::new(folder.bucket(), "a") } else { folder.join(name) };
        path.expect("a valid path")
    }

    fn note(&mut self, what: &str, answer: Result<Reply, FilesError>) {
        let told = match answer {
            Ok(Reply::File(info)) => format!("{} bytes", info.size),
            Ok(Reply::Appended(appended)) => {
                format!("record {} at {}", appended.first, appended.offset)
            }
            Ok(Reply::Upload(_) | Reply::RemovedVersions(_)) => "done".to_owned(),
            Ok(reply) => format!("{reply:?}"),
            // Which of two reasons a transfer meets first is not promised.
            Err(_) => "refused".to_owned(),
        };
        self.transcript.push(format!("{what:.200}: {told}"));
    }

    async fn run(&mut self, command: Command) {
        let answer = self.client.run(command.clone()).await;
        self.note(&format!("{command:?}"), answer);
    }

    async fn write(&mut self, what: &str, command: impl Fn(Vec<Extent>) -> Command) {
        let bytes = self.random.within(1..=900) as u32;
        let answer = self.client.write(bytes, command).await;
        self.note(what, answer);
    }

    async fn put(&mut self, file: &FilePath, metadata_bytes: usize) {
        let mut attributes = Attributes::default();
        attributes.headers.insert("note".to_owned(), "n".repeat(metadata_bytes));
        let options = CreateOptions { attributes, ..CreateOptions::default() };
        let put = |extents| {
            let (bucket, key, content) =
                (file.bucket().to_owned(), file.key().to_owned(), Content::in_chunks(extents));
            Command::PutFile {
                bucket,
                key,
                content,
                etag: "e".to_owned(),
                options: options.clone(),
            }
            .keeping()
        };
        self.write(&format!("put {file}"), put).await;
    }

    async fn ask(&self, request: Request) -> Option<Response> {
        self.client.read(|| Lookup::Request(request.clone())).await.and_then(Found::try_into).ok()
    }

    async fn versions(&self, bucket: &str) -> Vec<VersionEntry> {
        let request = VersionsRequest {
            bucket: bucket.to_owned(),
            limit: 1000,
            ..VersionsRequest::default()
        };
        let found = self.client.read(|| Lookup::Versions(request.clone())).await;
        found.and_then(VersionPage::try_from).map(|page| page.entries).unwrap_or_default()
    }

    /// The keys and ids of a bucket's uploads, of which a key has one at most.
    async fn uploads(&self, bucket: &str) -> Vec<(String, String)> {
        let (bucket, prefix) = (bucket.to_owned(), String::new());
        match self.ask(Request::ListUploads { bucket, prefix, after: None, limit: 1000 }).await {
            Some(Response::Uploads(page)) => {
                page.uploads.into_iter().map(|it| (it.key, it.upload)).collect()
            }
            _ => Vec::new(),
        }
    }

    pub(super) async fn step(&mut self) {
        let (file, other, folder, target) =
            (self.file(), self.file(), self.folder(), self.folder());
        let (bucket, key) = (file.bucket().to_owned(), file.key().to_owned());
        let (condition, removal) = (self.random.pick(&[false, true]), Removal::Undoable);
        let condition = if condition { Condition::IfAbsent } else { Condition::Always };
        let command = match self.random.within(0..=63) {
            0..14 => return self.put(&file, 1).await,
            14 => {
                for number in 0..LARGE_FILES {
                    self.put(
                        &folder.join(&number.to_string()).expect("a valid path"),
                        LARGE_METADATA_BYTES,
                    )
                    .await;
                }
                return;
            }
            15..20 => {
                let append = |extents: Vec<Extent>| {
                    let lengths = extents.iter().map(|it| u64::from(it.length)).collect();
                    let (bucket, key, options) =
                        (bucket.clone(), key.clone(), CreateOptions::default());
                    Command::Append { bucket, key, extents, lengths, options, offset: None }
                };
                return self.write(&format!("append {file}"), append).await;
            }
            20..26 => return self.upload(file).await,
            26..29 => return self.remove_version().await,
            29..33 => Command::Remove { bucket, keys: vec![key], removal },
            33..35 => Command::RemovePrefix {
                bucket,
                prefix: folder.key().to_owned(),
                limit: 500,
                removal,
            },
            35..39 => Command::Rename { from: file, to: other, condition }.keeping(),
            39..43 => Command::Rename { from: folder, to: target, condition }.keeping(),
            43..48 => Command::Copy {
                from: file,
                to: other,
                options: CopyOptions { condition, ..Default::default() },
            }
            .keeping(),
            48..51 => Command::Snapshot { from: folder, to: target },
            51..53 if folder.bucket() != BUCKETS[3] => {
                Command::Replace { from: folder, to: target }
            }
            51..55 => Command::Exchange(file),
            55..57 => Command::Restore { path: folder, to: None },
            57..59 => Command::Truncate { file, size: self.random.within(0..=1500) },
            59..61 => {
                let versioning = self.random.pick(&[Versioning::Enabled, Versioning::Suspended]);
                Command::SetVersioning { bucket: BUCKETS[3].to_owned(), versioning }
            }
            61 => Command::SetQuota {
                bucket,
                quota: Quota { files: Some(self.random.within(20..=400)), bytes: None },
            },
            62 => Command::SetSetting {
                bucket,
                setting: BucketSetting::Tagging,
                value: Some(key.into()),
            },
            _ => {
                self.run(Command::CreateBucket { bucket: "script-4".to_owned() }).await;
                Command::DeleteBucket { bucket: "script-4".to_owned() }
            }
        };
        self.run(command).await;
    }

    async fn upload(&mut self, file: FilePath) {
        let (bucket, uploads) = (file.bucket().to_owned(), self.uploads(file.bucket()).await);
        let Some((key, upload)) = uploads.into_iter().next() else {
            let (key, options) = (file.key().to_owned(), CreateOptions::default());
            return self.run(Command::CreateUpload { bucket, key, options }).await;
        };
        let (number, etag, options) =
            (self.random.within(1..=3) as u16, "e".to_owned(), FinishOptions::default());
        if self.random.chance(750) {
            let part = |extents| Command::PutPart {
                bucket: bucket.clone(),
                key: key.clone(),
                upload: upload.clone(),
                number,
                content: Content::in_chunks(extents),
                etag: etag.clone(),
                options: options.clone(),
            };
            return self.write("part", part).await;
        }
        let (parts, condition) = (vec![(number, etag)], Condition::Always);
        let answer = self
            .client
            .run(Command::CompleteUpload { bucket, key, upload, parts, condition, options })
            .await;
        self.note("complete", answer);
    }

    async fn remove_version(&mut self) {
        let versions = self.versions(BUCKETS[3]).await;
        let Some(entry) = versions.get(self.random.any() as usize % versions.len().max(1)) else {
            return;
        };
        let target = RemoveTarget {
            key: entry.key.clone(),
            version: Some(entry.version),
            ..RemoveTarget::default()
        };
        let answer = self
            .client
            .run(Command::RemoveVersions { bucket: BUCKETS[3].to_owned(), targets: vec![target] })
            .await;
        self.note("remove a version", answer);
    }

    /// Enters all that the buckets hold into the transcript.
    pub(super) async fn describe(&mut self) {
        for name in BUCKETS {
            let (bucket, mut lines) = (|| name.to_owned(), Vec::new());
            if let Some(Response::Bucket(info)) =
                self.ask(Request::HeadBucket { bucket: bucket() }).await
            {
                lines.push(format!("{:?} {:?} {:?}", info.used, info.quota, info.versioning));
            }
            let tags =
                self.client.read(|| Lookup::Settings(bucket(), vec![BucketSetting::Tagging])).await;
            lines.push(format!("{tags:?}"));
            for VersionEntry { key, file: info, is_latest, .. } in self.versions(name).await {
                let file = FilePath::new(name, &key).expect("a valid path");
                let records = match is_latest && info.as_ref().is_some_and(|it| it.etag != "e") {
                    true => self.ask(Request::Records { file, from: 0, limit: 1000 }).await,
                    false => None,
                };
                let records = if let Some(Response::Records(page)) = records {
                    page.lengths
                } else {
                    Vec::new()
                };
                let info = info.map(|it| (it.size, it.attributes.headers.len()));
                lines.push(format!("{key} {is_latest} {info:?} {records:?}"));
            }
            for (key, upload) in self.uploads(name).await {
                let parts = Request::ListParts {
                    bucket: bucket(),
                    key: key.clone(),
                    upload,
                    after: 0,
                    limit: 1000,
                };
                if let Some(Response::Parts(page)) = self.ask(parts).await {
                    lines.push(format!(
                        "{key} {:?}",
                        Vec::from_iter(page.parts.iter().map(|it| (it.number, it.size)))
                    ));
                }
            }
            let removed =
                Request::ListRemoved { bucket: bucket(), prefix: String::new(), after: None };
            if let Some(Response::RemovedList(removed)) = self.ask(removed).await {
                lines
                    .extend(removed.iter().map(|it| format!("removed {} {:?}", it.key, it.totals)));
            }
            self.transcript.extend(lines.into_iter().map(|line| format!("{name}: {line}")));
        }
    }

    /// Deletes a bucket with all that it holds.
    pub(super) async fn delete(&self, name: &str) {
        let bucket = || name.to_owned();
        for (key, upload) in self.uploads(name).await {
            self.client
                .run(Command::AbortUpload { bucket: bucket(), key, upload })
                .await
                .expect("it is there");
        }
        while let Err(error) = self.client.run(Command::DeleteBucket { bucket: bucket() }).await {
            assert!(matches!(error, FilesError::BucketNotEmpty { .. }), "{error}");
            let target = |it: VersionEntry| RemoveTarget {
                key: it.key,
                version: Some(it.version),
                ..Default::default()
            };
            let targets = self.versions(name).await.into_iter().map(target).collect();
            self.client
                .run(Command::RemoveVersions { bucket: bucket(), targets })
                .await
                .expect("it is there");
        }
    }
}
