//! What a service is told, and what it can ask.

use onefold_service::{Client, Context, Lines, Order, Request, Response, Service, Testing};

/// Says how it understood a request.
#[derive(Default)]
struct Echo;

impl Service for Echo {
    fn request(&mut self, request: &Request, _context: &mut Context) -> Response {
        match request.method() {
            "POST" => sum(request).into(),
            _ => Response::text(format_args!(
                "{} {:?} {:?} {:?} {:?}",
                request.method(),
                request.segments(),
                request.query(),
                request.header("x-colour"),
                String::from_utf8_lossy(request.body()),
            )),
        }
    }
}

fn sum(request: &Request) -> Result<Response, Response> {
    let fields = request.fields()?;
    let (a, b): (i64, i64) = (fields.get("a")?, fields.get("b")?);
    Ok(Response::text(a + b).with_header("x-note", fields.find("note").unwrap_or_default()))
}

#[test]
fn a_request_is_taken_apart() {
    let mut echo = Testing::<Echo>::start();
    let mut said = |method, target, headers: &[_], body: &str| {
        let client = echo.ask(method, target, headers, body);
        echo.answer(client).map(|it| it.as_text().into_owned())
    };
    let plain = r#"GET [] "" None """#;
    assert_eq!(said("GET", "/", &[], "").as_deref(), Some(plain));
    let whole = r#"PUT ["a b", "ü"] "x=%20&y" Some("blue: or green") "one\r\n\r\ntwo""#;
    let headers = [("X-Other", "1"), ("X-Colour", "blue: or green")];
    let target = "/a%20b//%C3%BC/?x=%20&y";
    assert_eq!(said("PUT", target, &headers, "one\r\n\r\ntwo").as_deref(), Some(whole));
}

#[test]
fn fields_come_from_the_query_a_form_or_json() {
    let mut echo = Testing::<Echo>::start();
    for (target, body) in [
        ("/?a=1&b=-2", ""),
        ("/?a=1", "b=%2d2"),
        ("/", r#"{"a": 1, "b": "-2", "c": [{}], "d": null}"#),
    ] {
        assert_eq!(echo.post(target, body).as_text(), "-1", "{target} {body}");
    }
    for (body, reason) in [
        ("a=1", "b is missing\n"),
        ("a=1&b=two", "b is \"two\": invalid digit found in string\n"),
        ("{\"a\": 1", "the body is not right: EOF while parsing an object at line 1 column 7\n"),
    ] {
        let refusal = echo.post("/", body);
        assert_eq!((refusal.status(), &*refusal.as_text()), (400, reason));
    }
    let client = echo.ask("POST", "/", &[("content-type", "image/png")], "x");
    assert_eq!(echo.answer(client).map(|it| it.status()), Some(415));
}

#[test]
fn a_header_cannot_end_early() {
    let mut echo = Testing::<Echo>::start();
    let answer = echo.post("/", "a=1&b=2&note=x%0D%0Aset-cookie: y%0D%0A%0D%0Az");
    assert_eq!(answer.header("set-cookie"), None);
    assert_eq!(answer.header("x-note"), Some("x  set-cookie: y    z"));
    assert_eq!(answer.as_text(), "3");
}

/// Keeps bodies of requests as files and keys, and answers when that is done.
#[derive(Default)]
struct Archive {
    waiting: Vec<(Order, Client)>,
}

impl Service for Archive {
    fn start(&mut self, context: &mut Context) {
        context.put("began", context.time_ms().to_string());
    }

    fn request(&mut self, request: &Request, context: &mut Context) -> Response {
        let path = request.path();
        let found = match request.method() {
            "GET" if path == "/began" => context.get("began"),
            "GET" => context.read(path, 1, 3),
            _ => {
                let order = context.write(path, request.body());
                // It is done after the event.
                assert_ne!(context.read(path, 0, 5), Ok(Some(request.body().to_vec())));
                self.waiting.push((order, request.client()));
                return Response::later();
            }
        };
        match found {
            Ok(Some(bytes)) => Response::new("application/octet-stream", bytes),
            Ok(None) => Response::refuse(404, "there is no such file"),
            Err(reason) => Response::refuse(503, reason),
        }
    }

    fn done(&mut self, order: Order, outcome: Result<(), &str>, context: &mut Context) {
        let Some(place) = self.waiting.iter().position(|(other, _)| *other == order) else {
            return;
        };
        let (_, client) = self.waiting.remove(place);
        let response = match outcome {
            Ok(()) => Response::line("kept").with_status(201),
            Err(reason) => Response::refuse(503, reason),
        };
        context.respond(client, response);
    }
}

#[test]
fn changes_outside_are_made_after_the_event() {
    let mut archive = Testing::<Archive>::start();
    assert_eq!(archive.get("/began").as_text(), "1767225600000");
    let client = archive.ask("PUT", "/texts/a", &[], "hello");
    assert_eq!(archive.answer(client), Some(Response::line("kept").with_status(201)));
    assert_eq!(archive.files()["/texts/a"], b"hello");
    assert_eq!(archive.get("/texts/a").as_text(), "ell");
    assert_eq!(archive.get("/texts/b").status(), 404);

    archive.fail(Some("the cluster has no quorum"));
    assert_eq!(archive.get("/texts/a"), Response::refuse(503, "the cluster has no quorum"));
    let client = archive.ask("PUT", "/texts/a", &[], "other");
    assert_eq!(archive.answer(client), Some(Response::refuse(503, "the cluster has no quorum")));
    assert_eq!(archive.files()["/texts/a"], b"hello");
}

#[test]
fn lines_are_the_same_wherever_they_are_cut() {
    let text = "one\r\n\nthree is longer\r\r\n\u{fc}ber\nrest";
    let expected = ["one", "", "three is longer\r", "\u{fc}ber"];
    for first in 0..=text.len() {
        for second in first..=text.len() {
            let (bytes, mut lines) = (text.as_bytes(), Lines::default());
            let parts = [&bytes[..first], &bytes[first..second], &bytes[second..]];
            let found: Vec<_> =
                parts.iter().flat_map(|it| lines.feed(it).expect("short")).collect();
            assert_eq!(found, expected);
        }
    }
    let mut lines = Lines::up_to(4);
    assert_eq!(lines.feed(b"1234\n12"), Ok(vec!["1234".to_owned()]));
    let error = lines.feed(b"345\n").expect_err("five are too many");
    assert_eq!(error.to_string(), "a line is longer than 4 bytes");
}

/// Does nothing that it need not.
#[derive(Default)]
struct Silent;

impl Service for Silent {}

#[test]
fn who_asks_for_what_is_not_there_is_told_so() {
    let mut silent = Testing::<Silent>::start();
    assert_eq!(silent.get("/").status(), 404);
    let client = silent.open();
    silent.send(client, "hello\n");
    assert_eq!(silent.received(client), b"this service answers HTTP requests only\n");
    assert!(!silent.is_open(client));
}

#[test]
#[should_panic = "it has no method `save`"]
fn a_service_without_save_cannot_be_upgraded() {
    Testing::<Silent>::start().upgrade::<Silent>();
}
