//! The command of `hadoop jar` as a line for the shell.
//!
//! Hadoop has no shell. It cuts a command at spaces and quotes, and hands every other character to the program.

use super::warn;

/// Words with which only a shell's line begins.
const SHELL_WORDS: [&str; 9] =
    ["case", "command", "eval", "exec", "exit", "for", "if", "until", "while"];

/// What the variables begin with that describe a task or its job.
const TASK_PREFIXES: [&str; 5] = ["mapred", "map_", "stream_", "onefold_", "HADOOP_USER_NAME"];

/// The variables that name the folder in which a command runs.
const FOLDER_VARIABLES: [&str; 3] = ["HOME", "PWD", "TMPDIR"];

/// One argument.
struct Word<'a> {
    text: &'a str,
    is_quoted: bool,
}

/// A line with which the shell starts what Hadoop would. A pipeline or script, which fails there, stays one. So does
/// a command that names one of the job's variables, or a path in the task's folder.
pub(super) fn shell_line(command: &str, variables: &[String]) -> String {
    let words = split(command);
    if is_script(&words)
        || words.iter().any(|word| names_job_variable(word, variables) || is_in_task_folder(word))
    {
        warn(format!("a shell runs `{command}`; for Hadoop, write sh -c '…'"));
        return with_literal_quotes(command);
    }
    if let Some(word) = words.iter().find(|word| !word.is_quoted && has_variable(word.text)) {
        warn(format!("{} is not expanded, as in Hadoop; write sh -c '…' for that", word.text));
    }
    let line = Vec::from_iter(words.iter().map(|word| quote(word.text))).join(" ");
    // The shell's own `echo` interprets backslashes.
    if line.starts_with("echo ") { format!("env {line}") } else { line }
}

/// A quote also ends the word before it, and no word is empty.
fn split(command: &str) -> Vec<Word<'_>> {
    let mut words = Vec::new();
    let mut rest = command;
    while let Some(at) = rest.find([' ', '\'', '"']) {
        words.push(Word { text: &rest[..at], is_quoted: false });
        let mark = &rest[at..=at];
        rest = &rest[at + 1..];
        if mark != " " {
            let (text, behind) = rest.split_once(mark).unwrap_or((rest, ""));
            words.push(Word { text, is_quoted: true });
            rest = behind;
        }
    }
    words.push(Word { text: rest, is_quoted: false });
    words.retain(|word| !word.text.is_empty());
    words
}

fn is_script(words: &[Word<'_>]) -> bool {
    let bare = Vec::from_iter(words.iter().map(|word| if word.is_quoted { "" } else { word.text }));
    let Some(first) = bare.first() else { return false };
    let is_redirection = |word: &&str| {
        [">&", ">/", "</"]
            .iter()
            .any(|start| word.trim_start_matches(['1', '2']).starts_with(start))
    };
    SHELL_WORDS.contains(first)
        || first.contains(['|', '&', ';', '<', '>', '(', '{', '=', '$', '`', '\n'])
        || bare.iter().any(is_redirection)
        || bare.windows(2).any(|pair| is_operator(pair[0]) && is_name(pair[1]))
}

fn is_operator(word: &str) -> bool {
    ["|", "||", "&&", "<", ">", ">>", "2>"].contains(&word) || word.ends_with(';')
}

/// Whether it can be a program or a file. What follows the operators in `cut -d | -f 1` and `tr ; x` cannot.
fn is_name(word: &str) -> bool {
    let begins_well =
        word.starts_with(|first: char| first.is_alphabetic() || "./(".contains(first));
    (begins_well && word.len() > 1) || ["{", "(", "["].contains(&word)
}

/// Whether it has a variable that `-cmdenv` or `-D` sets, or one that describes the task.
fn names_job_variable(word: &Word<'_>, variables: &[String]) -> bool {
    let is_of_job = |behind_dollar: &str| {
        let ends_name = |character: char| !character.is_ascii_alphanumeric() && character != '_';
        let name = behind_dollar.trim_start_matches('{').split(ends_name).next().unwrap_or("");
        variables.iter().any(|given| given == name)
            || TASK_PREFIXES.iter().any(|prefix| name.starts_with(prefix))
    };
    !word.is_quoted && word.text.split('$').skip(1).any(is_of_job)
}

/// Whether it is a path such as `$PWD/map.py`, or a flag with one. No file has that name under Hadoop.
fn is_in_task_folder(word: &Word<'_>) -> bool {
    let path = word.text.split_once('=').map_or(word.text, |(_, value)| value);
    let variable = path.strip_prefix('$').and_then(|path| path.split_once('/'));
    let is_folder =
        |(name, _): (&str, &str)| FOLDER_VARIABLES.contains(&name.trim_matches(['{', '}']));
    !word.is_quoted && variable.is_some_and(is_folder)
}

fn has_variable(word: &str) -> bool {
    word.strip_prefix('$').is_some_and(|name| name.len() > 2)
}

/// A word that the shell leaves as it is.
pub(super) fn quote(word: &str) -> String {
    if word.chars().all(|character| character.is_alphanumeric() || "%+,-./:=@_".contains(character))
    {
        return word.to_owned();
    }
    format!("'{}'", word.replace('\'', r"'\''"))
}

/// In a script too, `awk "{print $2}"` expands nothing.
fn with_literal_quotes(line: &str) -> String {
    let (mut literal, mut quote, mut rest) = (String::new(), None, line.chars().peekable());
    while let Some(character) = rest.next() {
        match (quote, character) {
            (None | Some('"'), '\\') if quote.is_none() || rest.peek() == Some(&'"') => {
                literal.extend([character].into_iter().chain(rest.next()));
                continue;
            }
            (Some('"'), '$' | '`' | '\\') => literal.push('\\'),
            (None, '"' | '\'') => quote = Some(character),
            _ => quote = quote.filter(|it| *it != character),
        }
        literal.push(character);
    }
    literal
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn arguments_arrive_as_in_hadoop_and_scripts_still_run() {
        for (command, printed) in [
            (r"printf [%s] \w+ * $1 ~ #a a|b", r"[\w+][*][$1][~][#a][a|b]"),
            (r#"printf [%s] -d',' "it's $2" '' | -f ; x"#, "[-d][,][it's $2][|][-f][;][x]"),
            ("printf %s --word=${WORD}", "--word=given"),
            ("printf %s $WORDS '$WORD'", "$WORDS$WORD"),
            ("printf [%s] $HOME/a --to=${HOME}/b", "[/h/a][--to=/h/b]"),
            ("printf [%s] $HOME s/$HOME/x/", "[$HOME][s/$HOME/x/]"),
            ("printf ab | tr a c", "cb"),
            (r#"true; printf %s, "{print $2}" '"$x' \" "a\"$b""#, r#"{print $2},"$x,",a"$b,"#),
        ] {
            let line = shell_line(command, &["WORD".to_owned()]);
            let ran = std::process::Command::new("sh")
                .args(["-c", &line])
                .env("WORD", "given")
                .env("HOME", "/h")
                .output();
            assert_eq!(String::from_utf8_lossy(&ran.unwrap().stdout), printed);
        }
    }
}
