//! Files that mounts have written.

use onefold_files::mount::mode;
use onefold_files::{CreateOptions, FinishOptions, posix};

use crate::client::Request;
use crate::server::Server;

pub(crate) async fn put_with_mode(server: &Server, key: &str, mode: u32) {
    let options = CreateOptions { attributes: posix::example(mode), ..CreateOptions::default() };
    let writer = server.files.create("bucket", key, options).await.unwrap();
    writer.finish(FinishOptions::default()).await.unwrap();
}

#[tokio::test]
async fn a_copy_with_new_metadata_keeps_kind_and_mode() {
    let (server, client) = Server::start_with_bucket().await;
    for mode in [mode::FILE | 0o600, mode::SYMLINK | 0o777] {
        put_with_mode(&server, "source", mode).await;
        for key in ["other", "source"] {
            let copy = Request::new("PUT", &format!("/bucket/{key}"))
                .header("x-amz-copy-source", "/bucket/source")
                .header("x-amz-metadata-directive", "REPLACE")
                .header("content-type", "text/plain");
            assert_eq!(client.send(copy).await.status, 200);
            let attributes = server.files.stat("bucket", key).await.unwrap().attributes;
            assert_eq!(attributes.content_type.as_deref(), Some("text/plain"));
            assert_eq!(posix::mode_of(&attributes), Some(mode), "{key}");
        }
    }
}

#[tokio::test]
async fn only_a_mount_s_file_has_the_type_of_its_extension() {
    let (server, client) = Server::start_with_bucket().await;
    put_with_mode(&server, "mounted.css", mode::FILE | 0o644).await;
    client.put("/bucket/put.css", b"").await;
    let mounted = client.head("/bucket/mounted.css").await;
    assert_eq!(mounted.header("content-type"), Some("text/css"));
    let put = client.head("/bucket/put.css").await;
    assert_eq!(put.header("content-type"), Some("binary/octet-stream"));
}
