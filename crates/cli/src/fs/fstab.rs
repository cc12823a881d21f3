//! The command line that mount(8) gives its helper: `SOURCE DIRECTORY [-sfnv] [-o OPTION,…] [-t TYPE]`.

use std::ffi::OsString;

use anyhow::bail;

/// Options that are for mount(8) or systemd, or that every mount has.
const IMPLIED: &[&str] = &[
    "defaults",
    "auto",
    "noauto",
    "nofail",
    "_netdev",
    "user",
    "users",
    "nouser",
    "owner",
    "noowner",
    "group",
    "nogroup",
    "comment",
    "nosuid",
    "nodev",
    "noatime",
    "nodiratime",
    "norelatime",
    "nostrictatime",
    "nolazytime",
    "noiversion",
    "nomand",
    "default_permissions",
    "nonempty",
    "silent",
    "loud",
];

/// Options that only save writes of access times. Many lines have them by habit, and must not fail a boot.
const ABOUT_ACCESS_TIMES: [&str; 2] = ["relatime", "lazytime"];

/// Options of mount(8) that no mount has.
const REFUSED: [&str; 9] = [
    "atime",
    "diratime",
    "strictatime",
    "suid",
    "dev",
    "mand",
    "iversion",
    "nosymfollow",
    "remount",
];

/// Options that take back an earlier one, each with the flag of that.
const OPPOSITES: [(&str, &str); 4] =
    [("rw", "read-only"), ("exec", "noexec"), ("async", "sync"), ("no_root_squash", "root-squash")];

/// What mount(8) asks for.
#[derive(Default)]
pub(super) struct Line {
    /// Those of `onefold fs mount`, with the program's name.
    pub(super) arguments: Vec<OsString>,
    pub(super) warnings: Vec<String>,
    /// `-f`: nothing is to be mounted.
    pub(super) is_fake: bool,
    /// `dirsync`, which every mount has but an exclusive one.
    wants_durable_names: bool,
}

impl Line {
    fn remove_flag(&mut self, name: &str) {
        let flag = format!("--{name}");
        self.arguments
            .retain(|word| word.to_string_lossy().split('=').next() != Some(flag.as_str()));
    }

    fn add_option(&mut self, option: &str) -> anyhow::Result<()> {
        // `endpoint=HOST:PORT,HOST:PORT`
        if option.contains(':') && !option.contains('=') {
            self.arguments.push(format!("--endpoint={option}").into());
            return Ok(());
        }
        let (name, value) = option.split_at(option.find('=').unwrap_or(option.len()));
        let is_comment = name.starts_with("x-") || name.starts_with("X-");
        if name.is_empty() || is_comment || IMPLIED.contains(&name) {
            return Ok(());
        }
        if REFUSED.contains(&name) {
            bail!(
                "a mount of Onefold cannot be {option}; leave the option out, and unmount to change others"
            );
        }
        if ABOUT_ACCESS_TIMES.contains(&name) {
            self.warnings
                .push(format!("{name} has no effect, since reading changes no access time"));
        } else if name == "dirsync" {
            self.wants_durable_names = true;
        } else if let Some((_, flag)) = OPPOSITES.iter().find(|(opposite, _)| *opposite == name) {
            self.remove_flag(flag);
        } else {
            let flag = if name == "ro" { "read-only".to_owned() } else { name.replace('_', "-") };
            if flag != "endpoint" {
                self.remove_flag(&flag);
            }
            self.arguments.push(format!("--{flag}{value}").into());
        }
        Ok(())
    }
}

/// An option is a flag without its dashes. Of two that contradict each other, the later one counts.
pub(super) fn translate(given: &[OsString]) -> anyhow::Result<Line> {
    let verb = ["onefold", "fs", "mount", "--background", "--wait"].map(OsString::from);
    let mut line = Line { arguments: verb.into(), ..Line::default() };
    let mut given = given.iter();
    while let Some(word) = given.next() {
        match word.to_str() {
            // They are about /etc/mtab and messages, of which there are none; autofs always adds `-s`.
            Some("-n" | "-v" | "-s") => {}
            Some("-f") => line.is_fake = true,
            Some("-t") => {
                given.next();
            }
            Some("-o") => {
                let options = given.next().cloned().unwrap_or_default();
                for option in options.to_string_lossy().split(',') {
                    line.add_option(&option.replace('"', ""))?;
                }
            }
            _ => line.arguments.push(word.clone()),
        }
    }
    if line.wants_durable_names && line.arguments.contains(&"--exclusive".into()) {
        bail!("an exclusive mount defers changes of names; leave out exclusive or dirsync");
    }
    Ok(line)
}

#[cfg(test)]
mod tests {
    use super::*;

    fn line(words: &str) -> anyhow::Result<Line> {
        let given: Vec<OsString> = words.split(' ').map(OsString::from).collect();
        translate(&given)
    }

    fn flags(words: &str) -> OsString {
        line(words).unwrap().arguments[5..].join(std::ffi::OsStr::new(" "))
    }

    #[test]
    fn options_become_flags() {
        let given =
            "/b /mnt -n -o ro,_netdev,x-systemd.automount,allow_other,login=/a_b,endpoint=a:1,b:2";
        let wanted = "/b /mnt --read-only --allow-other --login=/a_b --endpoint=a:1 --endpoint=b:2";
        assert_eq!(flags(given), wanted);
        assert!(line("-o suid").is_err());
        assert_eq!(flags("-o dirsync"), "");
        assert!(line("-o dirsync,exclusive").is_err());
    }

    #[test]
    fn the_later_option_counts() {
        assert_eq!(flags("-o ro,noexec,uid=1,sync,rw,uid=2,exec,sync"), "--uid=2 --sync");
    }

    #[test]
    fn habits_of_other_file_systems_fail_no_boot() {
        let given =
            "-f -t onefold -o defaults,,relatime,nodiratime,user=ann,comment=a,X-mount.mkdir";
        assert_eq!(flags(given), "");
        let line = line(given).unwrap();
        assert!(line.is_fake);
        assert_eq!(line.warnings.len(), 1);
    }
}
