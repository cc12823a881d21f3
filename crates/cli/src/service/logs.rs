//! `onefold service logs`.

use std::collections::BTreeMap;
use std::time::Duration;

use onefold_admin::ServiceLine;
use onefold_client::Client;

use crate::output::{Format, print_json, time};

/// Pause between two looks at a log that is followed.
const FOLLOW_PAUSE: Duration = Duration::from_millis(300);

/// The lines that a node keeps.
const KEPT_LINES: usize = 2000;

pub(super) async fn print(client: &Client, service: &str, format: Format) -> anyhow::Result<()> {
    let lines = client.service_log(service).await?;
    if format == Format::Json {
        return print_json(&lines);
    }
    for line in &lines {
        print_line(line, format)?;
    }
    Ok(())
}

/// Prints lines as they come, through failovers, until the service is removed.
pub(super) async fn follow(client: &Client, service: &str, format: Format) -> anyhow::Result<()> {
    let mut printed = Printed::default();
    let mut lines = client.service_log(service).await?;
    loop {
        let had_any = !printed.0.is_empty();
        let new = printed.take_new(lines);
        if had_any && new.len() >= KEPT_LINES {
            eprintln!("lines may be missing here: the service writes faster than they are fetched");
        }
        for line in &new {
            print_line(line, format)?;
        }
        tokio::time::sleep(FOLLOW_PAUSE).await;
        lines = match client.service_log(service).await {
            Ok(lines) => lines,
            Err(error) if is_gone(client, service).await => return Err(error.into()),
            Err(_) => Vec::new(),
        };
    }
}

async fn is_gone(client: &Client, service: &str) -> bool {
    client.services().await.is_ok_and(|all| all.iter().all(|info| info.name != service))
}

fn print_line(line: &ServiceLine, format: Format) -> anyhow::Result<()> {
    if format == Format::Json {
        println!("{}", serde_json::to_string(line)?);
        return Ok(());
    }
    let text = crate::terminal::escaped(&line.text).replace('\n', "\\n");
    println!("{}  {text}", time(line.time.get()));
    Ok(())
}

/// How often each of the latest lines was printed. The members' clocks differ, so a time alone tells nothing.
#[derive(Default)]
struct Printed(BTreeMap<(u64, String), usize>);

impl Printed {
    fn take_new(&mut self, lines: Vec<ServiceLine>) -> Vec<ServiceLine> {
        let mut counts = BTreeMap::new();
        let mut new = Vec::new();
        for line in lines {
            let key = (line.time.get(), line.text.clone());
            let count = counts.entry(key.clone()).or_insert(0);
            *count += 1;
            let printed = self.0.entry(key).or_default();
            if *count > *printed {
                *printed = *count;
                new.push(line);
            }
        }
        // A former primary that becomes the backup again shows its old lines once more.
        while self.0.len() > 8 * KEPT_LINES {
            let gone = self.0.keys().find(|key| !counts.contains_key(*key)).cloned();
            let Some(gone) = gone else { break };
            self.0.remove(&gone);
        }
        new
    }
}

#[cfg(test)]
mod tests {
    use onefold_types::Timestamp;

    use super::*;

    #[test]
    fn each_line_is_new_once_whatever_its_time() {
        let mut printed = Printed::default();
        let mut new = |lines: &[(u64, &str)]| {
            let line = |(at, text): &(u64, &str)| ServiceLine {
                time: Timestamp(*at),
                text: text.to_string(),
            };
            let new = printed.take_new(lines.iter().map(line).collect());
            new.into_iter().map(|line| line.text).collect::<String>()
        };
        assert_eq!(new(&[(5, "a"), (5, "a")]), "aa");
        assert_eq!(new(&[]), "");
        assert_eq!(new(&[(3, "b"), (5, "a"), (5, "a"), (5, "a")]), "ba");
    }
}
