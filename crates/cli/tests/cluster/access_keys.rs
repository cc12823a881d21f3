//! Calls on access keys whose answers were lost.

use onefold_admin::RotateS3Key;
use onefold_client::Client;
use onefold_hypervisor::simulated;

use crate::encrypted::site::Site;

#[simulated]
#[tokio::test(flavor = "multi_thread")]
async fn a_rotation_that_is_repeated_answers_the_same_successor() {
    let mut site = Site::new();
    site.start(1, "--s3-key tester:tester-secret");
    site.until(
        "export ONEFOLD_ENDPOINT=$PEER1; onefold upgrade finish; onefold s3 key show tester",
    );
    let client = Client::new(vec![site.must("printf %s $PEER1")]).expect("an address");
    let rotation = |secret: &str| ("tester".to_owned(), 3600, secret.to_owned());
    let first = client.ask::<RotateS3Key>(&rotation("next-secret")).await.expect("it is rotated");
    let again = client.ask::<RotateS3Key>(&rotation("next-secret")).await.expect("it is known");
    assert_eq!(again.access_key, first.access_key);
    assert!(client.ask::<RotateS3Key>(&rotation("other-secret")).await.is_err());
}
