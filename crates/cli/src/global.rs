//! The flags that every command takes, and which cluster they mean.

use std::path::{Path, PathBuf};
use std::sync::OnceLock;
use std::time::Duration;

use anyhow::Context as _;
use clap::ArgMatches;
use clap::parser::ValueSource;
use onefold_client::Client;

use crate::contexts::{self, Context, Contexts};
use crate::output::{Format, Output};
use crate::reach::Endpoints;
use crate::security::login;
use crate::settings::FileSettings;

/// Flags that every verb takes.
#[derive(clap::Args)]
pub struct Global {
    /// The peer addresses of any nodes (their --listen, not their etcd or S3 port), separated by commas. If they come
    /// from a variable or a file and do not answer, the cluster's other known nodes are tried.
    #[arg(
        long,
        global = true,
        env = "ONEFOLD_ENDPOINT",
        value_name = "HOST:PORT,…",
        value_delimiter = ',',
        default_value = "127.0.0.1:7000"
    )]
    endpoint: Vec<String>,

    /// The client certificate for a cluster with TLS, which also holds its addresses; or `none` [default:
    /// ~/.config/onefold/login.pem, if it is there].
    #[arg(long, global = true, env = "ONEFOLD_LOGIN", value_name = "FILE")]
    pub login: Option<PathBuf>,

    /// The cluster by the name that `onefold context` has for it; or `none` [default: the current context].
    #[arg(long, global = true, env = "ONEFOLD_CONTEXT", value_name = "NAME", value_parser = contexts::parse_name)]
    context: Option<String>,

    /// Print JSON in place of tables; the same as --output json.
    #[arg(long, global = true, env = "ONEFOLD_JSON")]
    json: bool,

    /// How tables are printed: table or json. For `mr run` also the folder to write.
    #[arg(long, global = true, env = "ONEFOLD_OUTPUT", value_name = "FORMAT")]
    output: Vec<Output>,

    /// Don't ask before something is destroyed.
    #[arg(long, global = true, env = "ONEFOLD_YES")]
    pub yes: bool,

    /// A TOML file with defaults for flags, under their long names: those of all commands at its top,
    /// others in tables such as [start] and [kv.get].
    #[arg(long, global = true, env = "ONEFOLD_CONFIG", value_name = "FILE")]
    pub config: Option<PathBuf>,

    #[arg(skip)]
    sources: Sources,

    /// The cluster, once it was found.
    #[arg(skip)]
    pub reached: OnceLock<Client>,
}

/// Where a flag's value comes from. Of two flags that say the same thing, the later variant wins.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord)]
enum Source {
    #[default]
    BuiltIn,
    File,
    Variable,
    Typed,
}

#[derive(Default)]
struct Sources {
    endpoint: Source,
    login: Source,
    context: Source,
    json: Source,
    output: Source,
}

/// Which cluster is meant. What is left open has its default.
pub struct Target {
    /// The context that says so, if any does.
    pub context: Option<String>,
    pub endpoint: Option<Vec<String>>,
    login: Option<PathBuf>,
}

impl Target {
    fn find_login(&self) -> anyhow::Result<Option<onefold_tls::Login>> {
        let found = login::find(self.login.as_deref(), self.endpoint.as_deref());
        let Some(name) = &self.context else { return found };
        found.with_context(|| format!("the context {name} needs `onefold login --context {name}`"))
    }
}

impl Global {
    /// Notes where each flag's value comes from.
    pub fn note_sources(&mut self, matches: &ArgMatches, file: &FileSettings) {
        let source = |id| match matches.value_source(id) {
            Some(ValueSource::CommandLine) => Source::Typed,
            Some(ValueSource::EnvVariable) => Source::Variable,
            _ if file.sets(id) => Source::File,
            _ => Source::BuiltIn,
        };
        self.sources = Sources {
            endpoint: source("endpoint"),
            login: source("login"),
            context: source("context"),
            json: source("json"),
            output: source("output"),
        };
    }

    /// `--endpoint`, unless it has its default.
    pub fn given_endpoint(&self) -> Option<&[String]> {
        (self.sources.endpoint != Source::BuiltIn).then_some(&self.endpoint)
    }

    /// Whether the cluster is named in a way that counts before `onefold context use`.
    pub fn overrides_current_context(&self) -> bool {
        self.given_endpoint().is_some() || self.login.is_some() || self.context.is_some()
    }

    /// `--context`, unless an address or a login from a stronger source names another cluster.
    pub fn named_context(&self) -> Option<&str> {
        let Sources { endpoint, login, context, .. } = self.sources;
        let counts = context >= endpoint.max(login);
        self.context.as_deref().filter(|name| counts && *name != contexts::NONE)
    }

    /// `--login`, if it was given in the same way as `--context`, and so replaces that part of the context.
    pub fn login_beside_context(&self) -> Option<&Path> {
        self.login.as_deref().filter(|_| self.sources.login >= self.sources.context)
    }

    /// The cluster that is meant.
    pub fn target(&self) -> anyhow::Result<Target> {
        if let Some(name) = self.named_context() {
            return Ok(self.target_in(name, Contexts::read()?.get(name)?));
        }
        if !self.overrides_current_context() {
            let all = Contexts::read()?;
            if let Some(name) = &all.current {
                return Ok(self.target_in(name, all.get(name)?));
            }
        }
        let endpoint = self.given_endpoint().map(<[String]>::to_vec);
        Ok(Target { context: None, endpoint, login: self.login.clone() })
    }

    /// The cluster of a context. A variable that is left from another cluster changes nothing about a typed one.
    pub fn target_in(&self, name: &str, context: &Context) -> Target {
        let beside =
            self.given_endpoint().filter(|_| self.sources.endpoint >= self.sources.context);
        let endpoint = beside.unwrap_or(&context.endpoint);
        let login = self.login_beside_context().or(context.login.as_deref());
        Target {
            context: Some(name.to_owned()),
            endpoint: (!endpoint.is_empty()).then(|| endpoint.to_vec()),
            login: Some(login.unwrap_or(Path::new(login::NONE)).to_owned()),
        }
    }

    /// The login that is meant, if any is.
    pub fn find_login(&self) -> anyhow::Result<Option<onefold_tls::Login>> {
        self.target()?.find_login()
    }

    /// A client of the cluster that is meant.
    pub async fn client(&self) -> anyhow::Result<Client> {
        self.client_within(Duration::ZERO).await
    }

    /// A client of a cluster that may take this long to come up.
    pub async fn client_within(&self, patience: Duration) -> anyhow::Result<Client> {
        let target = self.target()?;
        let awaited = target.login.as_deref().filter(|path| *path != Path::new(login::NONE));
        if let Some(path) = awaited.filter(|_| !patience.is_zero()) {
            // A node that is encrypted at rest writes its login when it starts. What is still wrong is told below.
            let exists = || async { Ok(std::fs::metadata(path)?) };
            let _ = onefold_local::retry_for(patience, exists).await;
        }
        let login = target.find_login()?;
        let of_login = login.as_ref().map(|login| &login.addresses[..]);
        let of_login = of_login.filter(|addresses| !addresses.is_empty());
        let addresses = target.endpoint.as_deref().or(of_login).unwrap_or(&self.endpoint);
        let is_typed = self.sources.endpoint == Source::Typed;
        let asked = Endpoints { addresses, is_typed, login: login.as_ref(), patience };
        let client = asked.client().await?;
        Ok(self.reached.get_or_init(|| client).clone())
    }

    /// The format asked for last.
    pub fn format(&self) -> Format {
        let chosen = self.output.iter().rev().find_map(|output| match output {
            Output::Format(format) => Some(*format),
            Output::Path(_) => None,
        });
        if self.json && (chosen.is_none() || self.sources.json >= self.sources.output) {
            return Format::Json;
        }
        chosen.unwrap_or_default()
    }

    /// The path given as `--output`, which only `mr run` takes.
    pub fn output_path(&self) -> Option<&str> {
        self.output.iter().find_map(|output| match output {
            Output::Path(path) => Some(path.as_str()),
            Output::Format(_) => None,
        })
    }
}
