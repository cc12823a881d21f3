//! What a service is given beside its module, and how that changes.

use alloc::collections::{BTreeMap, BTreeSet};
use alloc::string::String;
use alloc::vec::Vec;
use alloc::{format, vec};
use core::cmp::Reverse;
use core::fmt::Display;

use crate::Feature;
use crate::service::{Mode, Protocol};
use crate::tagged::{self, Record};
use serde::{Deserialize, Serialize};

use super::{
    Destination, FileSetId, HostName, HostPattern, InvalidOption, NetworkGrant, OriginHeader,
    SecretText, TrustedProxy, invalid,
};

/// Most bytes of all options of a service, as they are stored.
const OPTIONS_BYTES_MAX: usize = 128 << 10;

/// Most host names of a service. Every node keeps those of all services.
const HOSTS_MAX: usize = 16;

/// Most proxies that a service trusts. Every node keeps those too.
const PROXIES_MAX: usize = 64;

/// Seconds for which a program may compute without waiting, unless its service says otherwise.
pub const COMPUTE_SECONDS_DEFAULT: u32 = 30;

/// The most that a service can say. A client waits a minute longer for its answer.
pub const COMPUTE_SECONDS_MAX: u32 = 240;

/// Shortest line of a secret that is masked. A shorter one, such as `{`, is in too much other text.
const MASKED_BYTES_MIN: usize = 4;

/// What a module is written for.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
#[non_exhaustive]
pub enum ServiceKind {
    /// Onefold's own interface of events.
    #[default]
    Events,
    /// `wasi:http/incoming-handler`.
    Handler,
    /// WASI, with a `main` that listens.
    Command,
}

impl ServiceKind {
    /// Its name in tables.
    pub const fn name(self) -> &'static str {
        match self {
            Self::Events => "events",
            Self::Handler => "handler",
            Self::Command => "command",
        }
    }

    /// Its name in sentences.
    pub const fn description(self) -> &'static str {
        match self {
            Self::Events => "a module for Onefold's own interface",
            Self::Handler => "a wasi:http handler",
            Self::Command => "a WASI program with main",
        }
    }

    /// Whether it is an ordinary WASI program.
    pub const fn is_process(self) -> bool {
        !matches!(self, Self::Events)
    }
}

/// Gives a service one option, or takes one away. A list of them is applied in its order.
///
/// A node refuses a variant that it does not know, so no option is ever ignored.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
#[non_exhaustive]
pub enum OptionChange {
    /// Replaces the arguments that follow the program's name.
    Arguments(Vec<String>),
    /// Sets an environment variable. One that is a secret stays a secret.
    Variable(String, String),
    /// Sets an environment variable whose value no status shows.
    Secret(String, SecretText),
    /// Removes a variable or a secret.
    Unset(String),
    /// Whether a handler begins each request with its initial memory.
    Fresh(bool),
    /// Adds an entry to the allow-list of outgoing calls.
    Allow(Destination),
    /// Removes that very entry.
    Disallow(Destination),
    /// Has the node add a header to the calls to one origin. The program never sees it.
    SecretHeader(OriginHeader, SecretText),
    /// Removes such a header.
    RemoveSecretHeader(OriginHeader),
    /// Adds a host name. Services with host names can share a port.
    Host(HostName),
    /// Removes a host name.
    RemoveHost(HostName),
    /// Sets for how many seconds the program may compute without waiting for anything.
    ComputeSeconds(u32),
    /// Has a handler learn the address and the scheme of its clients from a proxy.
    TrustProxy(TrustedProxy),
    /// Removes that very entry.
    DistrustProxy(TrustedProxy),
    /// Puts files among the scratch files, in the place of those that came so before. The client uploads them first.
    Files(FileSetId),
    /// Changes what the service survives. It is not for a deployment, and is not kept among the options.
    Mode(Mode),
    /// Changes the most bytes of its memory, in the same way.
    MemoryBytes(u64),
}

impl OptionChange {
    /// Whether a program learns of it only when it starts.
    pub fn needs_restart(&self) -> bool {
        matches!(
            self,
            Self::Arguments(_)
                | Self::Variable(..)
                | Self::Secret(..)
                | Self::Unset(_)
                | Self::Fresh(_)
                | Self::Files(_)
        )
    }

    /// What the cluster needs for it.
    pub const fn feature(&self) -> Feature {
        match self {
            Self::ComputeSeconds(_)
            | Self::TrustProxy(_)
            | Self::DistrustProxy(_)
            | Self::Files(_)
            | Self::Mode(_)
            | Self::MemoryBytes(_) => Feature::WebServices,
            _ => Feature::ServiceOptions,
        }
    }

    /// What a user needs for it, beside the right to change the service.
    pub fn needed_grant(&self) -> Option<NetworkGrant> {
        match self {
            Self::Allow(destination) => Some(NetworkGrant::Call(destination.clone())),
            Self::Host(name) => Some(NetworkGrant::Serve(HostPattern::Exact(name.clone()))),
            _ => None,
        }
    }

    /// Says what changes, without any argument or value.
    pub fn redacted(&self) -> String {
        match self {
            Self::Arguments(_) => "arguments".into(),
            Self::Variable(name, _) => format!("env {name}"),
            Self::Secret(name, _) => format!("secret {name}"),
            Self::Unset(name) => format!("unset {name}"),
            Self::Fresh(is_fresh) => format!("fresh {is_fresh}"),
            Self::Allow(destination) => format!("allow {destination}"),
            Self::Disallow(destination) => format!("disallow {destination}"),
            Self::SecretHeader(header, _) => format!("secret-header {header}"),
            Self::RemoveSecretHeader(header) => format!("remove-secret-header {header}"),
            Self::Host(name) => format!("host {name}"),
            Self::RemoveHost(name) => format!("remove-host {name}"),
            Self::ComputeSeconds(seconds) => format!("compute-seconds {seconds}"),
            Self::TrustProxy(proxy) => format!("trust-proxy {proxy}"),
            Self::DistrustProxy(proxy) => format!("distrust-proxy {proxy}"),
            Self::Files(id) => format!("files {id}"),
            Self::Mode(Mode::Pair) => "mode pair".into(),
            Self::Mode(Mode::Durable) => "mode durable".into(),
            Self::MemoryBytes(bytes) => format!("memory {bytes}"),
        }
    }
}

/// All options of a service, as the cluster stores them.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default)]
#[non_exhaustive]
pub struct ServiceOptions {
    /// The arguments that follow the program's name.
    pub arguments: Vec<String>,
    /// Environment variables.
    pub variables: BTreeMap<String, String>,
    /// Further environment variables, with other names.
    pub secrets: BTreeMap<String, SecretText>,
    /// Whether a handler begins each request with its initial memory.
    pub is_fresh: bool,
    /// The allow-list of outgoing calls.
    pub allowed: BTreeSet<Destination>,
    /// Headers that the node adds to calls.
    pub secret_headers: BTreeMap<OriginHeader, SecretText>,
    /// Its host names. Without any, it has its port to itself.
    pub hosts: BTreeSet<HostName>,
    /// For how many seconds the program may compute, if not for [`COMPUTE_SECONDS_DEFAULT`].
    pub compute_seconds: Option<u32>,
    /// The proxies whose word on clients counts.
    pub trusted_proxies: BTreeSet<TrustedProxy>,
    /// The files that the program was last given.
    pub files: Option<FileSetId>,
}

impl Record for ServiceOptions {
    const NAME: &'static str = "the record of a service's options";

    fn required(&self) -> Vec<Feature> {
        let mut required = vec![Feature::ServiceOptions];
        if self.compute_seconds.is_some()
            || !self.trusted_proxies.is_empty()
            || self.files.is_some()
        {
            required.push(Feature::WebServices);
        }
        required
    }
}

/// The options of a service without the values of its secrets.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default)]
#[non_exhaustive]
pub struct OptionsSummary {
    /// The arguments that follow the program's name.
    pub arguments: Vec<String>,
    /// Environment variables.
    pub variables: BTreeMap<String, String>,
    /// The names of the secret ones.
    pub secrets: Vec<String>,
    /// Whether a handler begins each request with its initial memory.
    pub is_fresh: bool,
    /// The allow-list of outgoing calls.
    pub allowed: BTreeSet<Destination>,
    /// Headers that the node adds to calls.
    pub secret_headers: Vec<OriginHeader>,
    /// For how many seconds the program may compute, if not for [`COMPUTE_SECONDS_DEFAULT`].
    pub compute_seconds: Option<u32>,
    /// The proxies whose word on clients counts.
    pub trusted_proxies: BTreeSet<TrustedProxy>,
    /// The files that the program was last given.
    pub files: Option<FileSetId>,
}

impl Record for OptionsSummary {
    const NAME: &'static str = "the summary of a service's options";
}

impl ServiceOptions {
    /// Whether the allow-list covers a destination.
    pub fn allows(&self, destination: &Destination) -> bool {
        self.allowed.iter().any(|allowed| allowed.covers(destination))
    }

    /// What whoever may read the service is shown.
    pub fn summary(self) -> OptionsSummary {
        OptionsSummary {
            arguments: self.arguments,
            variables: self.variables,
            secrets: self.secrets.into_keys().collect(),
            is_fresh: self.is_fresh,
            allowed: self.allowed,
            secret_headers: self.secret_headers.into_keys().collect(),
            compute_seconds: self.compute_seconds,
            trusted_proxies: self.trusted_proxies,
            files: self.files,
        }
    }

    /// What the program has said, with `***` for each line of a secret that it has quoted.
    pub fn mask_secrets(&self, said: &str) -> String {
        let secrets = self.secrets.values().chain(self.secret_headers.values());
        let mut lines: Vec<&str> = secrets.flat_map(|secret| secret.expose().lines()).collect();
        // The longest first, since one secret may hold another.
        lines.sort_by_key(|line| Reverse(line.len()));
        let mut masked = String::from(said);
        for line in lines.into_iter().filter(|line| line.len() >= MASKED_BYTES_MIN) {
            masked = masked.replace(line, "***");
        }
        masked
    }

    /// The options after some changes.
    ///
    /// # Errors
    /// When a change is malformed or removes what is not there, or the result is too large or contradicts itself.
    pub fn changed(mut self, changes: &[OptionChange]) -> Result<Self, InvalidOption> {
        for change in changes {
            self.apply(change.clone())?;
        }
        for header in self.secret_headers.keys() {
            let origin = header.origin();
            if !self.allows(&origin.destination()) {
                return invalid(format!(
                    "the secret header {} is for {origin}, which is not on the allow-list; allow that, or do \
                     without the header",
                    header.name()
                ));
            }
        }
        if self.hosts.len() > HOSTS_MAX {
            return invalid(format!("a service can have at most {HOSTS_MAX} host names"));
        }
        if self.trusted_proxies.len() > PROXIES_MAX {
            return invalid(format!(
                "a service can trust at most {PROXIES_MAX} proxies; name their networks"
            ));
        }
        if tagged::encode(&self).len() > OPTIONS_BYTES_MAX {
            return invalid(format!(
                "the options of a service may take {} KiB together; give it large data as files",
                OPTIONS_BYTES_MAX >> 10
            ));
        }
        Ok(self)
    }

    fn apply(&mut self, change: OptionChange) -> Result<(), InvalidOption> {
        match change {
            OptionChange::Arguments(arguments) => {
                if arguments.iter().any(|argument| argument.contains('\0')) {
                    return invalid("an argument may hold no NUL character");
                }
                self.arguments = arguments;
            }
            OptionChange::Variable(name, value) => {
                check_variable(&name, &value)?;
                if let Some(secret) = self.secrets.get_mut(&name) {
                    *secret = SecretText::new(value);
                } else {
                    self.variables.insert(name, value);
                }
            }
            OptionChange::Secret(name, value) => {
                check_variable(&name, value.expose())?;
                self.variables.remove(&name);
                self.secrets.insert(name, value);
            }
            OptionChange::Unset(name) => {
                let was_there =
                    self.variables.remove(&name).is_some() || self.secrets.remove(&name).is_some();
                check_removed(was_there, "variable", &name.escape_debug())?;
            }
            OptionChange::Fresh(is_fresh) => self.is_fresh = is_fresh,
            OptionChange::Allow(destination) => {
                self.allowed.insert(destination);
            }
            OptionChange::Disallow(destination) => {
                check_removed(self.allowed.remove(&destination), "allow-list entry", &destination)?;
            }
            OptionChange::SecretHeader(header, value) => {
                if !value.expose().bytes().all(|byte| matches!(byte, b' '..=b'~')) {
                    let name = header.name();
                    return invalid(format!(
                        "the value of the header {name} must be one line of ASCII"
                    ));
                }
                self.secret_headers.insert(header, value);
            }
            OptionChange::RemoveSecretHeader(header) => {
                let was_there = self.secret_headers.remove(&header).is_some();
                check_removed(was_there, "secret header", &header)?;
            }
            OptionChange::Host(name) => {
                self.hosts.insert(name);
            }
            OptionChange::RemoveHost(name) => {
                check_removed(self.hosts.remove(&name), "host name", &name)?;
            }
            OptionChange::ComputeSeconds(seconds) => {
                if !(1..=COMPUTE_SECONDS_MAX).contains(&seconds) {
                    return invalid(format!("--compute-seconds takes 1 to {COMPUTE_SECONDS_MAX}"));
                }
                self.compute_seconds = Some(seconds);
            }
            OptionChange::TrustProxy(proxy) => {
                self.trusted_proxies.insert(proxy);
            }
            OptionChange::DistrustProxy(proxy) => {
                check_removed(self.trusted_proxies.remove(&proxy), "trusted proxy", &proxy)?;
            }
            OptionChange::Files(id) => self.files = Some(id),
            OptionChange::Mode(_) | OptionChange::MemoryBytes(_) => {}
        }
        Ok(())
    }

    /// Refuses what a module of this kind, at a port with this protocol, would not heed.
    ///
    /// # Errors
    /// With the first such option.
    pub fn check_for(&self, kind: ServiceKind, protocol: Protocol) -> Result<(), InvalidOption> {
        let is_events = kind == ServiceKind::Events;
        let unheeded = [
            (is_events && !self.arguments.is_empty(), "takes no arguments"),
            (is_events && !self.variables.is_empty(), "has no environment for --env"),
            (is_events && !self.secrets.is_empty(), "has no environment for --secret"),
            (is_events && !self.allowed.is_empty(), "makes no calls that --allow could permit"),
            (is_events && self.files.is_some(), "has no scratch files for --files"),
            (
                kind != ServiceKind::Handler && !self.trusted_proxies.is_empty(),
                "gets a proxy's headers unchanged, and needs no --trust-proxy",
            ),
            (
                kind != ServiceKind::Handler && self.is_fresh,
                "cannot be run with --fresh (--no-fresh takes it back)",
            ),
            (
                kind == ServiceKind::Handler && protocol == Protocol::Tcp,
                "cannot serve --protocol tcp",
            ),
            (
                kind == ServiceKind::Command && protocol == Protocol::Http,
                "gets all bytes, whatever --protocol http says",
            ),
        ];
        if let Some((_, reason)) = unheeded.iter().find(|(applies, _)| *applies) {
            return invalid(format!(
                "this is {}, which {reason}; leave that out",
                kind.description()
            ));
        }
        if protocol == Protocol::Tcp && !self.hosts.is_empty() {
            return invalid(
                "--host routes by the Host header of HTTP, which --protocol tcp lacks; leave one out",
            );
        }
        Ok(())
    }
}

fn check_variable(name: &str, value: &str) -> Result<(), InvalidOption> {
    let is_odd =
        |character: char| character == '=' || character.is_whitespace() || character.is_control();
    if name.is_empty() || name.contains(is_odd) {
        return invalid("the name of a variable may not be empty, and may hold no space and no =");
    }
    if value.contains('\0') {
        return invalid(format!(
            "the value of {name} holds a NUL character; encode it, as in Base64"
        ));
    }
    Ok(())
}

/// A typing error must not look like something that is gone.
fn check_removed(was_there: bool, what: &str, name: &dyn Display) -> Result<(), InvalidOption> {
    if was_there {
        return Ok(());
    }
    invalid(format!("the service has no {what} {name}; `onefold service status` shows what it has"))
}

#[cfg(test)]
mod tests {
    use super::OptionChange::*;
    use super::*;

    fn all() -> Vec<OptionChange> {
        vec![
            Arguments(vec!["-v".into()]),
            Variable("A".into(), "1".into()),
            Secret("B".into(), SecretText::new("hidden")),
            Fresh(true),
            Allow("https://a".parse().unwrap()),
            Host("h".parse().unwrap()),
            SecretHeader("https://a K".parse().unwrap(), SecretText::new("hidden")),
        ]
    }

    fn options(changes: &[OptionChange]) -> ServiceOptions {
        ServiceOptions::default().changed(changes).unwrap()
    }

    #[test]
    fn the_stored_form_stays() {
        let stored = b"\xd9\xd9\xf7\x81\x6eServiceOptions\xa7\x69arguments\x81\x62-v\x69variables\xa1\x61A\x611\
            \x67secrets\xa1\x61B\x66hidden\x68is_fresh\xf5\x67allowed\x81\x69https://a\
            \x6esecret_headers\xa1\x6bhttps://a k\x66hidden\x65hosts\x81\x61h";
        assert_eq!(tagged::decode(stored), Ok(options(&all())));
    }

    #[test]
    fn nothing_that_is_shown_has_a_secret() {
        let redacted: Vec<String> = all().iter().map(OptionChange::redacted).collect();
        let summary = tagged::encode(&options(&all()).summary());
        let shown = format!("{:?} {:?} {redacted:?} {summary:?}", all(), options(&all()));
        assert!(!shown.contains("hidden"), "{shown}");
        assert_eq!(options(&all()).mask_secrets("A=1 B=hidden"), "A=1 B=***");
    }

    #[test]
    fn a_secret_that_is_set_like_a_variable_stays_secret() {
        let changed = options(&all()).changed(&[Variable("B".into(), "next".into())]).unwrap();
        assert_eq!(changed.secrets["B"].expose(), "next");
        assert!(!changed.variables.contains_key("B"));
    }

    #[test]
    fn an_option_is_refused_for_a_kind_that_would_not_heed_it() {
        let accepted = |kind| {
            let fits =
                |change: &[OptionChange]| options(change).check_for(kind, Protocol::Any).is_ok();
            all()[..6].chunks(1).map(fits).collect::<Vec<_>>()
        };
        assert_eq!(accepted(ServiceKind::Events), [false, false, false, false, false, true]);
        assert_eq!(accepted(ServiceKind::Command), [true, true, true, false, true, true]);
        assert_eq!(accepted(ServiceKind::Handler), [true; 6]);
    }

    #[test]
    fn a_change_that_cannot_be_meant_is_refused() {
        for change in [
            Unset("C".into()),
            RemoveHost("other".parse().unwrap()),
            Disallow("https://b".parse().unwrap()),
            // Its secret header would be left behind.
            Disallow("https://a".parse().unwrap()),
            Variable("A B".into(), "1".into()),
            ComputeSeconds(0),
            DistrustProxy("10.0.0.0/8".parse().unwrap()),
            Variable("A".into(), "x".repeat(OPTIONS_BYTES_MAX)),
            SecretHeader("https://a K".parse().unwrap(), SecretText::new("two\r\nlines")),
        ] {
            let name = change.redacted();
            assert!(options(&all()).changed(&[change]).is_err(), "{name}");
        }
    }
}
