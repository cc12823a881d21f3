//! The programs in `docs/services/programming.md`, which are here or among the examples word for word.

use onefold_service::{Client, Context, Request, Response, Service, Testing};

#[derive(Default)]
struct Letters {
    waiting: Vec<Client>,
}

impl Service for Letters {
    fn request(&mut self, request: &Request, context: &mut Context) -> Response {
        if request.method() == "GET" {
            self.waiting.push(request.client());
            return Response::later();
        }
        for client in self.waiting.drain(..) {
            context.respond(client, Response::new("text/plain", request.body()));
        }
        Response::line("sent")
    }
}

#[test]
fn letters_reach_whoever_waits() {
    let mut letters = Testing::<Letters>::start();
    let waiting = [(); 2].map(|()| letters.ask("GET", "/", &[], ""));
    assert_eq!(letters.post("/", "hello"), Response::line("sent"));
    let answers = waiting.map(|client| letters.answer(client).map(|it| it.as_text().into_owned()));
    assert_eq!(answers, [Some("hello".to_owned()), Some("hello".to_owned())]);
}

#[derive(Default)]
struct Tea;

impl Service for Tea {
    fn request(&mut self, request: &Request, context: &mut Context) -> Response {
        context.set_timer(request.client().0, 180_000);
        Response::later()
    }

    fn timer(&mut self, timer: u64, context: &mut Context) {
        context.respond(Client(timer), Response::line("the tea is ready"));
    }
}

#[test]
fn tea_takes_three_minutes() {
    let mut tea = Testing::<Tea>::start();
    let client = tea.ask("GET", "/", &[], "");
    tea.advance(179_999);
    assert_eq!(tea.answer(client), None);
    tea.advance(1);
    assert_eq!(tea.answer(client), Some(Response::line("the tea is ready")));
}

#[test]
fn the_page_shows_programs_that_work() {
    let without_indents = |text: &str| text.lines().map(str::trim).collect::<Vec<_>>().join("\n");
    let sources = [
        include_str!("page.rs"),
        include_str!("../../examples/counter.rs"),
        include_str!("../../examples/bank.rs"),
    ]
    .map(without_indents);
    let page = include_str!("../../../../docs/services/programming.md");
    let programs: Vec<_> = page.split("```rust\n").skip(1).collect();
    assert!(programs.len() > 3, "they are not where they are looked for");
    for program in programs {
        let program = program.split("```").next().unwrap_or_default();
        let is_there = sources.iter().any(|it| it.contains(without_indents(program).trim()));
        assert!(is_there, "no source has this:\n{program}");
    }
}
