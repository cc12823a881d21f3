//! `onefold console`: a link into the web console.

use onefold_client::{Client, ClientError, RemoteCode};

use crate::output::{Format, print_outcome};

/// Runs the verb. Only the link goes to standard output, so that it can be handed to a browser.
pub async fn run(client: &Client, format: Format) -> anyhow::Result<()> {
    let answer = client.console_link().await;
    if matches!(&answer, Err(ClientError::Call(error)) if error.remote_code() == Some(RemoteCode::Unsupported))
    {
        anyhow::bail!(
            "the node that was asked runs a release without a console; upgrade it, or name another with --endpoint"
        );
    }
    let link = answer?;
    if format == Format::Table {
        eprintln!(
            "Open this within {} minutes. It signs one browser in as {}.",
            link.valid_s / 60,
            link.user
        );
    }
    print_outcome(format, &link, &link.url)
}
