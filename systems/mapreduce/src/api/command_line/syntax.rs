//! A parser for the shell's grammar (POSIX.1-2017, Shell Command Language, 2.10) that finds where each
//! command begins and ends. It expands nothing. It gives up at here-documents and at extensions of
//! particular shells.

/// Levels of nested commands and substitutions, which bounds the parser's stack.
const DEPTH_MAX: usize = 32;

/// Reserved words that end a list.
const CLOSING_WORDS: [&str; 8] = ["}", "then", "elif", "else", "fi", "do", "done", "esac"];

/// Redirection operators, each before its own prefixes.
const REDIRECTIONS: [&str; 7] = [">>", ">&", ">|", "<&", "<>", ">", "<"];

/// The pipelines that run in the foreground, in order.
pub(crate) type List<'a> = Vec<Pipeline<'a>>;

/// One command, or several joined by `|`.
#[derive(Debug)]
pub(crate) struct Pipeline<'a> {
    /// Never empty.
    pub(crate) commands: Vec<Command<'a>>,
    /// Whether `!`, `&&` or `||` looks at its exit code.
    pub(crate) is_tested: bool,
}

/// A command with its redirections.
#[derive(Debug)]
pub(crate) struct Command<'a> {
    /// Its offset in the line, which also identifies it.
    pub(crate) start: usize,
    pub(crate) text: &'a str,
    pub(crate) kind: Kind<'a>,
    /// Whether it redirects its standard input.
    pub(crate) has_own_input: bool,
}

#[derive(Debug)]
pub(crate) enum Kind<'a> {
    /// Assignments, the program and its arguments, with their quotes.
    Simple(Vec<&'a str>),
    /// `( … )` or `{ …; }`.
    Group(List<'a>),
    /// The branches of `if` or `case`, of which at most one runs.
    Branches(Vec<List<'a>>),
    /// A loop or the definition of a function: its body may run any number of times.
    Repeated,
}

impl<'a> Command<'a> {
    /// The lists within it that run at most once.
    pub(crate) fn bodies(&self) -> &[List<'a>] {
        match &self.kind {
            Kind::Group(list) => std::slice::from_ref(list),
            Kind::Branches(lists) => lists,
            Kind::Simple(_) | Kind::Repeated => &[],
        }
    }
}

/// The structure of a command line; `None` if it is malformed or beyond this parser.
pub(crate) fn parse(line: &str) -> Option<List<'_>> {
    let mut parser = Parser { line, at: 0, depth: 0 };
    let list = parser.list()?;
    (parser.at == line.len()).then_some(list)
}

struct Parser<'a> {
    line: &'a str,
    /// The next byte. Within a word it may be inside a character.
    at: usize,
    depth: usize,
}

impl<'a> Parser<'a> {
    fn list(&mut self) -> Option<List<'a>> {
        let mut list = Vec::new();
        loop {
            self.skip_lines();
            let is_closed = self.rest().is_empty() || self.sees(")") || self.sees(";;");
            if is_closed || CLOSING_WORDS.iter().any(|word| self.sees_word(word)) {
                return Some(list);
            }
            let and_or = self.and_or()?;
            if self.sees("&>") {
                return None;
            }
            if self.take("&") {
                continue;
            }
            list.extend(and_or);
            if !self.sees(";;") {
                self.take(";");
            }
        }
    }

    fn and_or(&mut self) -> Option<List<'a>> {
        let mut pipelines = Vec::new();
        loop {
            let is_negated = self.take_word("!");
            let mut commands = vec![self.nested(Self::command)?];
            while !self.sees("||") && self.take("|") {
                self.skip_lines();
                commands.push(self.nested(Self::command)?);
            }
            let goes_on = self.take("&&") || self.take("||");
            pipelines.push(Pipeline { commands, is_tested: is_negated || goes_on });
            if !goes_on {
                return Some(pipelines);
            }
            self.skip_lines();
        }
    }

    fn command(&mut self) -> Option<Command<'a>> {
        self.skip_blanks();
        let start = self.at;
        let mut kind = self.compound()?;
        let (mut end, mut has_own_input) = (self.at, false);
        loop {
            if let Some(is_input) = self.redirection() {
                self.word()?;
                has_own_input |= is_input;
            } else if let (Kind::Simple(words), true) = (&mut kind, self.sees_any_word()) {
                words.push(self.word()?);
            } else {
                break;
            }
            end = self.at;
        }
        if self.take("(") {
            (matches!(&kind, Kind::Simple(words) if words.len() == 1) && self.take(")"))
                .then_some(())?;
            self.skip_lines();
            let body = self.nested(Self::command)?;
            (kind, end) = (Kind::Repeated, body.start + body.text.len());
        }
        (end > start).then(|| Command { start, text: &self.line[start..end], kind, has_own_input })
    }

    /// A compound command, or else a simple one that has no words yet.
    fn compound(&mut self) -> Option<Kind<'a>> {
        if self.sees("((") || ["[[", "function", "select"].iter().any(|word| self.sees_word(word)) {
            None
        } else if self.take("(") {
            let list = self.list()?;
            self.take(")").then_some(Kind::Group(list))
        } else if self.take_word("{") {
            self.list_until("}").map(Kind::Group)
        } else if self.take_word("if") {
            self.if_branches().map(Kind::Branches)
        } else if self.take_word("case") {
            self.case_branches().map(Kind::Branches)
        } else if ["while", "until", "for"].iter().any(|word| self.take_word(word)) {
            // The head of `for`, `NAME in WORDS`, has the form of a simple command.
            self.list_until("do")?;
            self.list_until("done").map(|_| Kind::Repeated)
        } else {
            Some(Kind::Simple(Vec::new()))
        }
    }

    fn if_branches(&mut self) -> Option<Vec<List<'a>>> {
        let mut branches = Vec::new();
        loop {
            self.list_until("then")?;
            branches.push(self.list()?);
            if !self.take_word("elif") {
                break;
            }
        }
        if self.take_word("else") {
            branches.push(self.list()?);
        }
        self.take_word("fi").then_some(branches)
    }

    fn case_branches(&mut self) -> Option<Vec<List<'a>>> {
        self.word()?;
        self.skip_lines();
        self.take_word("in").then_some(())?;
        let mut branches = Vec::new();
        loop {
            self.skip_lines();
            if self.take_word("esac") {
                return Some(branches);
            }
            self.take("(");
            self.word()?;
            while self.take("|") {
                self.word()?;
            }
            self.take(")").then_some(())?;
            branches.push(self.list()?);
            self.take(";;");
        }
    }

    fn list_until(&mut self, word: &str) -> Option<List<'a>> {
        let list = self.list()?;
        self.take_word(word).then_some(list)
    }

    /// Takes the operator of a redirection, and says whether it replaces standard input. Behind the
    /// first `<` of a here-document no word follows, which ends the parse.
    fn redirection(&mut self) -> Option<bool> {
        self.skip_blanks();
        let digits = self.rest().iter().take_while(|byte| byte.is_ascii_digit()).count();
        let (number, rest) = self.rest().split_at(digits);
        let operator = REDIRECTIONS.iter().find(|it| rest.starts_with(it.as_bytes()))?;
        self.at += digits + operator.len();
        Some(operator.starts_with('<') && matches!(number, b"" | b"0"))
    }

    fn word(&mut self) -> Option<&'a str> {
        self.skip_blanks();
        let start = self.at;
        while self.rest().first().is_some_and(|&byte| !is_delimiter(byte)) {
            self.word_part(false)?;
        }
        (self.at > start).then(|| &self.line[start..self.at])
    }

    /// Passes one byte, or the whole quotation or substitution that it opens.
    fn word_part(&mut self, is_quoted: bool) -> Option<()> {
        match (self.next_byte()?, self.rest()) {
            (b'\\', _) => self.next_byte().map(drop),
            (b'\'', rest) if !is_quoted => {
                self.at += memchr::memchr(b'\'', rest)? + 1;
                Some(())
            }
            (b'"', _) => self.parts_until(b'"', true),
            (b'`', _) => loop {
                match self.next_byte()? {
                    b'`' => return Some(()),
                    b'\\' => self.next_byte().map(drop)?,
                    _ => {}
                }
            },
            (b'$', [b'\'', ..]) if !is_quoted => None,
            (b'$', [b'{', ..]) => self.parts_until(b'}', is_quoted),
            (b'$', [b'(', b'(', ..]) => self.arithmetic(),
            (b'$', [b'(', ..]) => {
                self.at += 1;
                self.nested(Self::list)?;
                self.take(")").then_some(())
            }
            _ => Some(()),
        }
    }

    fn parts_until(&mut self, closing: u8, is_quoted: bool) -> Option<()> {
        while *self.rest().first()? != closing {
            self.nested(|parser| parser.word_part(is_quoted))?;
        }
        self.at += 1;
        Some(())
    }

    fn arithmetic(&mut self) -> Option<()> {
        let mut open = 0_usize;
        loop {
            match self.next_byte()? {
                b'(' => open += 1,
                b')' if open == 1 => return Some(()),
                b')' => open -= 1,
                _ => {}
            }
        }
    }

    fn nested<T>(&mut self, parse: impl FnOnce(&mut Self) -> Option<T>) -> Option<T> {
        (self.depth < DEPTH_MAX).then_some(())?;
        self.depth += 1;
        let parsed = parse(self);
        self.depth -= 1;
        parsed
    }

    fn rest(&self) -> &'a [u8] {
        &self.line.as_bytes()[self.at..]
    }

    fn next_byte(&mut self) -> Option<u8> {
        let byte = *self.rest().first()?;
        self.at += 1;
        Some(byte)
    }

    /// Passes blanks, continued lines, and a comment up to its line feed.
    fn skip_blanks(&mut self) {
        loop {
            self.at += match self.rest() {
                [b' ' | b'\t', ..] => 1,
                [b'\\', b'\n', ..] => 2,
                rest @ [b'#', ..] => memchr::memchr(b'\n', rest).unwrap_or(rest.len()),
                _ => return,
            };
        }
    }

    fn skip_lines(&mut self) {
        while self.take("\n") {}
    }

    fn sees(&mut self, operator: &str) -> bool {
        self.skip_blanks();
        self.rest().starts_with(operator.as_bytes())
    }

    fn sees_word(&mut self, word: &str) -> bool {
        self.sees(word) && self.rest().get(word.len()).is_none_or(|&byte| is_delimiter(byte))
    }

    fn sees_any_word(&mut self) -> bool {
        self.skip_blanks();
        self.rest().first().is_some_and(|&byte| !is_delimiter(byte))
    }

    fn take(&mut self, operator: &str) -> bool {
        let is_there = self.sees(operator);
        if is_there {
            self.at += operator.len();
        }
        is_there
    }

    fn take_word(&mut self, word: &str) -> bool {
        self.sees_word(word) && self.take(word)
    }
}

fn is_delimiter(byte: u8) -> bool {
    b" \t\n|&;()<>".contains(&byte)
}
