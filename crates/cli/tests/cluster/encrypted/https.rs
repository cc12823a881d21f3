//! Requests to the S3 and etcd ports of a site's second node, for tests that must need no outside client.

use onefold_tls::{Connector, Login, Protocol};
use rusty_s3::Method;
use tokio::io::{AsyncReadExt, AsyncWriteExt};
use tokio::net::TcpStream;

use super::Site;

/// The status and the body of a response.
pub type Response = (u16, String);

impl Site {
    /// Calls S3 with the access key `user`, whose secret is `USER-secret`.
    pub fn s3(&self, user: &str, method: Method, path: &str, body: &str) -> Response {
        let address = self.must("printf $S32");
        let url = rusty_s3::signing::sign(
            &jiff::Timestamp::now(),
            method,
            format!("https://{address}/{path}").parse().expect("a URL"),
            user,
            &format!("{user}-secret"),
            None,
            "us-east-1",
            900,
            std::iter::empty(),
            std::iter::empty(),
        );
        let line = format!("{method} {}?{}", url.path(), url.query().expect("it is signed"));
        // The login only names the certificate authority here: S3 knows callers by their signature.
        self.send("n1/tls/admin.pem", &address, &line, body)
    }

    /// Calls etcd's JSON API with the client certificate in the file `login`.
    pub fn etcd(&self, login: &str, path: &str, body: &str) -> Response {
        self.send(login, &self.must("printf $ETCD2"), &format!("POST /v3/{path}"), body)
    }

    fn send(&self, login: &str, address: &str, line: &str, body: &str) -> Response {
        let login = Login::read(self.path(login)).expect("a login");
        let connector = Connector::new(Protocol::Web, &login.keys).expect("usable keys");
        let length = body.len();
        // A response to HTTP/1.0 has no chunks, and ends with its connection.
        let request =
            format!("{line} HTTP/1.0\r\nhost: {address}\r\ncontent-length: {length}\r\n\r\n{body}");
        let mut response = Vec::new();
        let exchange = async {
            let mut stream = connector.connect(address, TcpStream::connect(address).await?).await?;
            stream.write_all(request.as_bytes()).await?;
            stream.flush().await?;
            stream.read_to_end(&mut response).await
        };
        // A server may hang up without TLS's closing message; only a missing response is an error.
        let outcome = tokio::runtime::Runtime::new().expect("a runtime").block_on(exchange);
        let response = String::from_utf8(response).expect("text");
        let parts = response.split_once("\r\n\r\n");
        let (head, body) = parts.unwrap_or_else(|| panic!("{line}: no response: {outcome:?}"));
        (head["HTTP/1.1 ".len()..][..3].parse().expect("a status"), body.to_owned())
    }
}
