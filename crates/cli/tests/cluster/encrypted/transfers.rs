//! Uploads of a user with few rights that go on at another node.

use std::time::Duration;

use onefold_client::files::methods::{ResumeWriter, Resumed};
use onefold_client::files::{
    Content, CreateOptions, FileInfo, FilesError, FinishOptions, Request, WriteTarget,
};
use onefold_client::types::SessionId;
use onefold_client::{Bytes, Client, Login, RemoteCode};
use onefold_hypervisor::simulated;
use onefold_transport::{Attempts, Class, Method, Persistence, methods};

use super::Site;

methods! {
    /// `ResumeWriter`, with a checkpoint of the caller's making.
    169 Forged "files.resume_writer"
        (WriteTarget, (Content, Bytes), Option<String>, (SessionId, u64)) => Result<Resumed, FilesError>, Write on Files;
}

#[simulated]
#[test]
fn a_user_resumes_from_its_own_bytes_and_no_others() {
    let mut site = Site::of_three("");
    site.must(
        "onefold user add bob | onefold --login bob login; onefold user grant bob write:bucket/drop
         onefold fs mkdir /drop; onefold fs mkdir /secret; seq 10000 | onefold fs put - /secret/a",
    );
    let runtime = tokio::runtime::Runtime::new().unwrap();
    let _entered = runtime.enter();
    let addresses: Vec<_> =
        site.must("echo $PEER3 $PEER2").split_whitespace().map(str::to_owned).collect();
    let [admin, bob] = ["n1/tls/admin.pem", "bob"].map(|name| {
        let login = Login::read(site.must(&format!("realpath {name}")).trim()).unwrap();
        Client::new(addresses.clone()).unwrap().with_login(&login).unwrap()
    });
    runtime.block_on(async {
        let data: Bytes = (0..5_000_000_u32).flat_map(u32::to_le_bytes).collect();
        let mut writer = bob.files().create("drop", "a", CreateOptions::default()).await.unwrap();
        writer.write(data.clone()).await.unwrap();
        site.kill(3);
        writer.finish(FinishOptions::default()).await.unwrap();
        let stored = admin.files().open("drop", "a").await.unwrap();
        assert!(stored.read_bytes(0..u64::MAX).await.unwrap() == data);

        let open = Request::Open { bucket: "secret".into(), key: "a".into() };
        let (_, secret): (FileInfo, Content) =
            admin.files().call(open).await.unwrap().try_into().unwrap();
        let options = CreateOptions::default();
        let target = WriteTarget::File { bucket: "drop".into(), key: "b".into(), options };
        let call = (target, (secret, Bytes::new()), None, (SessionId(1), 1));
        let attempts = Attempts {
            class: Class::Call,
            timeout: Duration::from_secs(60),
            persistence: Persistence::AtLeast { rounds: 3, time: Duration::ZERO },
            is_final: |_| true,
        };
        assert_eq!(Forged::ID, ResumeWriter::ID);
        let refused = bob.any_node().call::<Forged>(&call, Bytes::new(), attempts).await;
        let refused = refused.unwrap_err();
        assert_eq!(refused.remote_code(), Some(RemoteCode::Denied), "{refused}");
        assert!(refused.to_string().contains("bytes of others"), "{refused}");
    });
}
