//! Requests and responses, against mocks on loopback.

use std::io::{BufRead, BufReader, Write};
use std::net::{TcpListener, TcpStream};
use std::thread::JoinHandle;

use bytes::Bytes;
use onefold_pair::process::CallTimeouts;
use onefold_types::service_options::{OptionChange, SecretText};

use super::*;

/// Serves one connection, and returns the head of its request.
fn mock(answer: fn(&mut TcpStream)) -> (SocketAddr, JoinHandle<String>) {
    let listener = TcpListener::bind("127.0.0.1:0").unwrap();
    let address = listener.local_addr().unwrap();
    let serving = std::thread::spawn(move || {
        let (mut socket, _) = listener.accept().unwrap();
        let lines = BufReader::new(&socket).lines().map(Result::unwrap);
        let head: Vec<String> = lines.take_while(|line| !line.is_empty()).collect();
        answer(&mut socket);
        head.join("\n")
    });
    (address, serving)
}

fn call(method: &str, url: &str) -> Call {
    Call {
        method: method.to_owned(),
        url: url.to_owned(),
        headers: Vec::new(),
        body: Bytes::new(),
        timeouts: CallTimeouts::default(),
    }
}

/// Sends a call to the mock, whichever host it names.
async fn fetch(call: Call, mock: SocketAddr) -> Result<(CallProgress, Vec<u8>), Failure> {
    let origin = request::origin(&call.url)?;
    let limits = Limits { response_bytes: 1 << 20, ..Limits::new(call.timeouts) };
    let request = request::build(&origin, call, &ServiceOptions::default())?;
    let (head, mut response) = Connector::default().send(&origin, &[mock], request, limits).await?;
    let mut body = Vec::new();
    while let Some(piece) = response.next_piece().await? {
        body.extend_from_slice(&piece);
    }
    Ok((head, body))
}

fn wait_for_close(socket: &mut TcpStream) {
    drop(std::io::copy(socket, &mut std::io::sink()));
}

#[tokio::test]
async fn a_request_goes_to_the_given_address_and_a_redirect_to_the_program() {
    let (address, serving) = mock(|socket| {
        let answer = "HTTP/1.1 302 Found\r\nLocation: /b\r\nConnection: x-hop\r\nX-Hop: 1\r\n\
                      Transfer-Encoding: chunked\r\n\r\n2\r\nmo\r\n3\r\nved\r\n0\r\n\r\n";
        socket.write_all(answer.as_bytes()).unwrap();
    });
    let mut post = call("POST", &format!("http://LocalHost:{}?a=1", address.port()));
    for (name, value) in [("host", "other"), ("content-length", "9"), ("accept", "*/*")] {
        post.headers.push((name.to_owned(), value.into()));
    }
    let (head, body) = fetch(post, address).await.unwrap();
    let headers = vec![("location".to_owned(), Bytes::from("/b"))];
    assert_eq!(head, CallProgress::Head { status: 302, headers });
    assert_eq!(body, b"moved");
    let port = address.port();
    let expected =
        format!("POST /?a=1 HTTP/1.1\nhost: localhost:{port}\ncontent-length: 0\naccept: */*");
    assert_eq!(serving.join().unwrap(), expected);
}

#[tokio::test]
async fn a_host_that_hangs_runs_into_the_programs_limits() {
    let (silent, _) = mock(wait_for_close);
    let mut get = call("GET", &format!("http://{silent}/"));
    get.timeouts.first_byte_ms = Some(50);
    assert_eq!(fetch(get, silent).await.unwrap_err().error, CallError::ResponseTimeout);

    let (stalled, _) = mock(|socket| {
        socket.write_all(b"HTTP/1.1 200 OK\r\nContent-Length: 9\r\n\r\nhalf").unwrap();
        wait_for_close(socket);
    });
    let mut get = call("GET", &format!("http://{stalled}/"));
    get.timeouts.between_bytes_ms = Some(50);
    assert_eq!(fetch(get, stalled).await.unwrap_err().error, CallError::ResponseTimeout);
}

#[tokio::test]
async fn an_endless_response_is_cut_off_and_its_connection_closed() {
    let (address, serving) = mock(|socket| {
        socket.write_all(b"HTTP/1.1 200 OK\r\n\r\n").unwrap();
        while socket.write_all(&[b'x'; 4096]).is_ok() {}
    });
    let failure = fetch(call("GET", &format!("http://{address}/")), address).await.unwrap_err();
    assert_eq!(failure.error, CallError::ResponseTooLarge);
    tokio::task::spawn_blocking(|| serving.join().unwrap()).await.unwrap();
}

#[tokio::test]
async fn half_a_response_is_no_response() {
    let (address, _) = mock(|socket| {
        socket.write_all(b"HTTP/1.1 200 OK\r\nContent-Length: 9\r\n\r\nhalf").unwrap();
    });
    let failure = fetch(call("GET", &format!("http://{address}/")), address).await.unwrap_err();
    assert_eq!(failure.error, CallError::ConnectionTerminated);
}

#[test]
fn a_secret_header_is_added_for_its_origin_only() {
    let header = "https://pay.example Authorization".parse().unwrap();
    let changes = [
        OptionChange::Allow("https://*".parse().unwrap()),
        OptionChange::SecretHeader(header, SecretText::new("real")),
    ];
    let options = ServiceOptions::default().changed(&changes).unwrap();
    let built = |method: &str, url: &str| {
        let mut call = call(method, url);
        call.headers.push(("authorization".to_owned(), "own".into()));
        request::build(&request::origin(url).unwrap(), call, &options)
    };
    for (url, expected) in [
        ("https://PAY.example:443/x", "real"),
        ("http://pay.example/x", "own"),
        ("https://pay.example:444/x", "own"),
        ("https://pay.example.other.example/x", "own"),
    ] {
        let request = built("GET", url).unwrap();
        let values: Vec<_> = request.headers().get_all("authorization").iter().collect();
        assert_eq!(values, [expected], "{url}");
    }
    assert_eq!(built("trace", "https://pay.example/").unwrap_err().error, CallError::Denied);
}

#[test]
fn a_malformed_url_is_refused_without_being_quoted() {
    for url in
        ["/hidden", "ftp://a.example/hidden", "https://u:hidden@a.example/", "https://*/hidden"]
    {
        let failure = request::origin(url).unwrap_err();
        assert_eq!(failure.error, CallError::InvalidUrl);
        assert!(!failure.reason.contains("hidden"), "{}", failure.reason);
    }
}
