//! `hadoop fs`: Hadoop's file system shell, with its lines of output and its exit codes.

mod change;
mod item;
mod read;
mod show;

use std::process::ExitCode;

use anyhow::{Context, bail, ensure};

use super::home::Home;
use super::{Files, Native};
use crate::Global;

/// Java's -1.
const USAGE_EXIT_CODE: u8 = 255;

/// Each verb, its flags, and the least and the most paths that it takes.
const VERBS: [(&str, &[&str], usize, usize); 19] = [
    ("appendToFile", &[], 2, usize::MAX),
    ("cat", &[], 1, usize::MAX),
    ("count", &["-h"], 1, usize::MAX),
    // `-d` asks for no temporary name, and files never have one here.
    ("cp", &["-f", "-d"], 2, usize::MAX),
    ("du", &["-s", "-h"], 0, usize::MAX),
    ("get", &["-f"], 1, usize::MAX),
    ("getmerge", &["-nl", "-skip-empty-file"], 2, usize::MAX),
    ("head", &[], 1, 1),
    ("ls", &["-C", "-d", "-h", "-R", "-t", "-S", "-r"], 0, usize::MAX),
    ("mkdir", &["-p"], 1, usize::MAX),
    ("mv", &[], 2, usize::MAX),
    ("put", &["-f", "-d"], 1, usize::MAX),
    ("rm", &["-f", "-r", "-R", "-skipTrash"], 1, usize::MAX),
    ("rmdir", &["--ignore-fail-on-non-empty"], 1, usize::MAX),
    ("stat", &[], 1, usize::MAX),
    ("tail", &["-f"], 1, 1),
    ("test", &["-e", "-d", "-f", "-s", "-z"], 1, 1),
    ("text", &[], 1, usize::MAX),
    ("touchz", &[], 1, usize::MAX),
];

/// One command line.
struct Call<'a> {
    /// The verb as it was typed, without its dash.
    typed: &'a str,
    verb: &'a str,
    flags: Vec<&'a str>,
    paths: Vec<&'a str>,
    /// The target of a verb that has one, or the format of `stat`.
    operand: &'a str,
}

impl<'a> Call<'a> {
    fn parse(words: &'a [String]) -> anyhow::Result<Self> {
        let (first, rest) = words.split_first().with_context(usage)?;
        let typed = first.strip_prefix('-').unwrap_or_default();
        let (verb, mut flags) = match typed {
            "copyFromLocal" | "moveFromLocal" => ("put", vec![]),
            "copyToLocal" => ("get", vec![]),
            "dus" => ("du", vec!["-s"]),
            "lsr" => ("ls", vec!["-R"]),
            "rmr" => ("rm", vec!["-r"]),
            "chmod" | "chown" | "chgrp" | "setfacl" => bail!(
                "{first}: files have no owner or mode here; `onefold user grant` gives rights"
            ),
            verb => (verb, vec![]),
        };
        let known = VERBS.iter().find(|it| it.0 == verb);
        let &(_, allowed, least, most) =
            known.with_context(|| format!("{first}: Unknown command\n{}", usage()))?;
        let mut rest = rest.iter().map(String::as_str).peekable();
        while let Some(flag) = rest.next_if(|it| it.starts_with('-') && it.len() > 1)
            && flag != "--"
        {
            ensure!(allowed.contains(&flag), "{first}: Illegal option {flag}");
            flags.push(flag);
        }
        let mut paths: Vec<&str> = rest.collect();
        let got = paths.len();
        ensure!(got >= least, "{first}: Not enough arguments: expected {least} but got {got}");
        ensure!(got <= most, "{first}: Too many arguments: expected {most} but got {got}");
        ensure!(!paths.contains(&""), "{first}: a path is empty");
        ensure!(verb != "test" || flags.len() == 1, "{first}: give one of {}", allowed.join(" "));
        let operand = match verb {
            "appendToFile" | "cp" | "get" | "getmerge" | "mv" | "put" if got > 1 => {
                paths.remove(got - 1)
            }
            "stat" if got > 1 && paths[0].contains('%') => paths.remove(0),
            "stat" => "%y",
            _ => ".",
        };
        if paths.is_empty() {
            paths.push(".");
        }
        Ok(Self { typed, verb, flags, paths, operand })
    }

    fn has(&self, flag: &str) -> bool {
        self.flags.contains(&flag)
    }

    /// Says what went wrong with one path, and whether all went well. The other paths are still worked on.
    fn report(&self, outcome: anyhow::Result<()>) -> anyhow::Result<bool> {
        match outcome {
            Err(error) if crate::is_broken_pipe(&error) => Err(error),
            outcome => {
                Ok(outcome.inspect_err(|error| eprintln!("{}: {error:#}", self.typed)).is_ok())
            }
        }
    }
}

fn usage() -> String {
    let line = |(verb, flags, ..): (_, &[&str], _, _)| {
        format!("\n\t-{verb}{} PATH…", String::from_iter(flags.iter().map(|it| format!(" [{it}]"))))
    };
    format!("Usage: hadoop fs{}", VERBS.map(line).concat())
}

/// A command line, and the cluster that it is for.
struct Shell<'a> {
    call: Call<'a>,
    home: Home,
    client: onefold_client::Client,
    files: Files,
    native: Native,
}

/// Runs what follows `hadoop fs`.
pub async fn run(words: &[String], global: &Global) -> anyhow::Result<ExitCode> {
    if words.first().is_some_and(|it| ["-help", "-usage", "--help"].contains(&it.as_str())) {
        println!("{}", usage());
        return Ok(ExitCode::SUCCESS);
    }
    let Ok(call) = Call::parse(words).inspect_err(|error| eprintln!("{error}")) else {
        return Ok(USAGE_EXIT_CODE.into());
    };
    let is_test = call.verb == "test";
    match execute(call, global).await {
        Ok(succeeded) => Ok(u8::from(!succeeded).into()),
        // A script must be able to tell "no" from "unknown".
        Err(error) if is_test => Ok(crate::fail(&error, USAGE_EXIT_CODE)),
        Err(error) => Err(error),
    }
}

async fn execute(call: Call<'_>, global: &Global) -> anyhow::Result<bool> {
    let home = Home::find(global)?;
    if let Some(socket) = std::env::var_os(onefold_mapreduce::TASK_SOCKET)
        && !global.overrides_current_context()
    {
        return read::in_task(&call, &home, socket.as_ref());
    }
    let client = global.client().await?;
    let native = client.files();
    let shell = Shell { call, home, client, files: native.clone(), native };
    match shell.call.verb {
        "test" => shell.test().await,
        "getmerge" => shell.call.report(shell.merge().await),
        _ => {
            let mut succeeded = true;
            for path in &shell.call.paths {
                succeeded &=
                    shell.work_on(path).await.or_else(|error| shell.call.report(Err(error)))?;
            }
            Ok(succeeded)
        }
    }
}

impl Shell<'_> {
    /// Whether all went well with what a path means.
    async fn work_on(&self, typed: &str) -> anyhow::Result<bool> {
        let items = match self.call.verb {
            "appendToFile" => return self.call.report(self.append(typed).await),
            "mkdir" => return self.call.report(self.make_folder(typed).await),
            "put" => return self.call.report(self.put(typed).await),
            "touchz" => return self.call.report(self.touch(typed).await),
            "rm" if self.call.has("-f") => self.matches(typed).await?,
            _ => self.existing(typed).await?,
        };
        let (is_one, mut succeeded) = (items.len() == 1 && self.call.paths.len() == 1, true);
        for item in items {
            succeeded &= self.call.report(match self.call.verb {
                "count" => self.count(item).await,
                "cp" | "mv" => self.copy_or_move(&item, is_one).await,
                "du" => self.sizes(item).await,
                "get" => self.get(&item, is_one).await,
                "ls" => self.list(item).await,
                "rm" | "rmdir" => self.remove(&item, typed).await,
                "stat" => self.stat(&item),
                _ => self.print(&item).await,
            })?;
        }
        Ok(succeeded)
    }
}
