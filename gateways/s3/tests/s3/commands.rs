//! The AWS CLI, where it is installed.

use std::path::Path;
use std::process::{Command, Output};

use crate::server::{ACCESS_KEY, SECRET_KEY, Server};

/// The program in the environment in which the tests run it. The path stays, since launchers and shims
/// find their interpreter there; credentials and settings of whoever runs the tests do not.
fn command(program: &str, home: &Path) -> Command {
    let mut command = Command::new(program);
    command.env_clear().envs(std::env::var_os("PATH").map(|path| ("PATH", path)));
    command.env("HOME", home).env("AWS_EC2_METADATA_DISABLED", "true");
    command
}

/// Debian's, or else the one on the path, if it starts in that environment.
fn aws_program(home: &Path) -> Option<&'static str> {
    let works = |program: &&str| {
        command(program, home).arg("--version").output().is_ok_and(|it| it.status.success())
    };
    ["/usr/bin/aws", "aws"].into_iter().find(works)
}

struct Aws {
    program: &'static str,
    endpoint: String,
    home: tempfile::TempDir,
}

impl Aws {
    fn run(&self, arguments: &[&str]) -> Output {
        let output = command(self.program, self.home.path())
            .args(["--endpoint-url", &self.endpoint])
            .args(arguments)
            .env("AWS_ACCESS_KEY_ID", ACCESS_KEY)
            .env("AWS_SECRET_ACCESS_KEY", SECRET_KEY)
            .env("AWS_DEFAULT_REGION", "us-east-1")
            .output();
        output.expect("the AWS CLI starts")
    }

    fn ok(&self, arguments: &[&str]) -> String {
        let output = self.run(arguments);
        let error = String::from_utf8_lossy(&output.stderr).into_owned();
        assert!(output.status.success(), "{arguments:?}: {error}");
        String::from_utf8(output.stdout).unwrap()
    }

    fn fails(&self, arguments: &[&str], code: &str) {
        let output = self.run(arguments);
        let error = String::from_utf8_lossy(&output.stderr).into_owned();
        assert!(!output.status.success() && error.contains(code), "{arguments:?}: {error}");
    }
}

/// Runs a session of commands against a server of its own.
async fn with_aws(session: fn(Aws)) {
    let home = tempfile::tempdir().unwrap();
    let Some(program) = aws_program(home.path()) else {
        return onefold_untested::skip("an AWS CLI that starts");
    };
    let server = Server::start().await;
    let endpoint = format!("http://{}", server.address);
    let aws = Aws { program, endpoint, home };
    tokio::task::spawn_blocking(move || session(aws)).await.unwrap();
}

fn write(path: &Path, bytes: &[u8]) -> String {
    std::fs::create_dir_all(path.parent().unwrap()).unwrap();
    std::fs::write(path, bytes).unwrap();
    path.to_str().unwrap().to_owned()
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "slow"]
async fn the_aws_cli_copies_lists_syncs_and_removes() {
    with_aws(|aws| {
        let folder = aws.home.path().join("data");
        let big: Vec<u8> = (0..20u32 << 20).map(|n| (n ^ (n >> 9)) as u8).collect();
        let big_path = write(&folder.join("big"), &big);
        write(&folder.join("docs/a b.txt"), b"one");
        write(&folder.join("docs/deep/ü&<x>.txt"), b"two");
        let folder = folder.to_str().unwrap();
        aws.ok(&["s3", "mb", "s3://cli-bucket"]);
        let elsewhere = ["--region", "eu-central-1", "s3", "mb", "s3://cli-bucket"];
        aws.fails(&elsewhere, "BucketAlreadyOwnedByYou");
        aws.ok(&["s3", "cp", &big_path, "s3://cli-bucket/big"]);
        let back = aws.home.path().join("back");
        aws.ok(&["s3", "cp", "s3://cli-bucket/big", back.to_str().unwrap()]);
        assert!(std::fs::read(&back).unwrap() == big, "a multipart upload comes back");
        aws.ok(&["s3", "cp", "s3://cli-bucket/big", "s3://cli-bucket/copy"]);
        aws.ok(&["s3", "sync", folder, "s3://cli-bucket/tree"]);
        let again = aws.ok(&["s3", "sync", folder, "s3://cli-bucket/tree"]);
        assert!(!again.contains("upload:"), "nothing changed: {again}");
        let listed = aws.ok(&["s3", "ls", "--recursive", "s3://cli-bucket/tree/"]);
        assert_eq!(listed.lines().count(), 3, "{listed}");
        assert!(listed.contains("tree/docs/deep/ü&<x>.txt"), "{listed}");
        let top = aws.ok(&["s3", "ls", "s3://cli-bucket/"]);
        assert!(top.contains("PRE tree/") && top.contains(" big"), "{top}");
        let down = aws.home.path().join("down");
        aws.ok(&["s3", "sync", "s3://cli-bucket/tree", down.to_str().unwrap()]);
        assert_eq!(std::fs::read(down.join("docs/a b.txt")).unwrap(), b"one");
        aws.fails(&["s3", "rb", "s3://cli-bucket"], "BucketNotEmpty");
        aws.ok(&["s3", "rm", "--recursive", "s3://cli-bucket"]);
        aws.ok(&["s3", "rb", "s3://cli-bucket"]);
    })
    .await;
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "slow"]
async fn the_aws_cli_understands_the_single_operations() {
    with_aws(|aws| {
        let path = write(&aws.home.path().join("file"), b"0123456789");
        let out = aws.home.path().join("out");
        let out = out.to_str().unwrap();
        let api = |arguments: &[&str]| aws.ok(&[&["s3api"], arguments].concat());
        api(&["create-bucket", "--bucket", "api-bucket"]);
        assert!(api(&["list-buckets"]).contains("api-bucket"));
        assert!(api(&["get-bucket-location", "--bucket", "api-bucket"]).contains("null"));
        let at = ["--bucket", "api-bucket", "--key", "key"];
        let put = ["put-object", "--body", &path, "--metadata", "color=blue"];
        api(&[&put[..], &at[..], &["--checksum-algorithm", "SHA256"]].concat());
        let head = api(&[&["head-object", "--checksum-mode", "ENABLED"], &at[..]].concat());
        assert!(head.contains("\"color\": \"blue\"") && head.contains("ChecksumSHA256"), "{head}");
        api(&[&["get-object", "--range", "bytes=2-4"], &at[..], &[out]].concat());
        assert_eq!(std::fs::read(out).unwrap(), b"234");
        let delete = "{\"Objects\":[{\"Key\":\"key\"},{\"Key\":\"absent\"}]}";
        let deleted = api(&["delete-objects", "--bucket", "api-bucket", "--delete", delete]);
        assert_eq!(deleted.matches("\"Key\"").count(), 2, "{deleted}");
        aws.fails(&[&["s3api", "head-object"], &at[..]].concat(), "404");
        aws.fails(&[&["s3api", "get-object"], &at[..], &[out]].concat(), "NoSuchKey");
        assert!(api(&["get-bucket-acl", "--bucket", "api-bucket"]).contains("FULL_CONTROL"));
        let website = ["s3api", "get-bucket-website", "--bucket", "api-bucket"];
        aws.fails(&website, "NoSuchWebsiteConfiguration");
        let created = api(&[&["create-multipart-upload"], &at[..]].concat());
        let upload = created.split("\"UploadId\": \"").nth(1).unwrap().split('"').next().unwrap();
        let listed = api(&["list-multipart-uploads", "--bucket", "api-bucket"]);
        assert!(listed.contains(upload), "{listed}");
        let upload = ["--upload-id", upload];
        let part = ["upload-part", "--part-number", "1", "--body", &path];
        api(&[&part[..], &at[..], &upload[..]].concat());
        assert!(api(&[&["list-parts"], &at[..], &upload[..]].concat()).contains("\"Size\": 10"));
        api(&[&["abort-multipart-upload"], &at[..], &upload[..]].concat());
        api(&["delete-bucket", "--bucket", "api-bucket"]);
    })
    .await;
}
