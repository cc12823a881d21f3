//! `onefold login`, and which login a command uses.

use std::io::{ErrorKind, IsTerminal, Read};
use std::os::unix::fs::MetadataExt;
use std::path::{Path, PathBuf};

use anyhow::{Context, anyhow};
use onefold_admin::{Claimant, redeem};
use onefold_node::is_loopback;
use onefold_tls::{Keys, Login, NewKey, TlsError, Token, write_public};
use onefold_types::address;

use super::device_login::Cluster;
use super::plaintext_nodes;
use crate::output::{Format, print_outcome};

/// As `--login`: connect in plain text.
pub const NONE: &str = "none";
const TOKEN_BYTES_MAX: u64 = 8 << 10;

/// The flags.
#[derive(clap::Args)]
pub struct LoginArgs {
    /// What `onefold user create` printed. Better left out, and given on standard input or in the variable:
    /// other users of this machine see a command line.
    #[arg(long, env = "ONEFOLD_TOKEN", hide_env_values = true)]
    token: Option<String>,
    /// Sign in at this identity provider, with a browser, in place of a token.
    #[arg(long, value_name = "NAME", conflicts_with = "token")]
    provider: Option<String>,
    /// With --provider: the certificate of the cluster's authority. This and --endpoint are needed only the first time.
    #[arg(long, value_name = "FILE", requires = "provider")]
    ca_file: Option<PathBuf>,
}

/// Runs the verb; `named` is where the login shall be.
pub async fn run(
    arguments: LoginArgs,
    named: Option<&Path>,
    endpoints: Option<&[String]>,
    format: Format,
) -> anyhow::Result<()> {
    let path = named.map(Path::to_owned).or_else(usual_path).filter(|path| path != Path::new(NONE));
    let path =
        std::path::absolute(path.context("say with --login where the login shall be kept")?)?;
    // Before the token is used up.
    let folder =
        path.parent().filter(|_| !path.is_dir()).context("--login is a folder; name a file")?;
    std::fs::create_dir_all(folder)
        .and_then(|()| tempfile::tempfile_in(folder))
        .with_context(|| format!("cannot write in {}; choose another --login", folder.display()))?;

    let key = NewKey::generate()?;
    let (addresses, certificates) = if let Some(provider) = &arguments.provider {
        let cluster = Cluster::find(&path, endpoints, arguments.ca_file.as_deref())?;
        let certificates = cluster.sign_in(provider, key.public()).await?;
        (cluster.addresses, certificates)
    } else {
        let token: Token = arguments.token.map_or_else(read_token, Ok)?.parse()?;
        let certificates = redeem(&token, Claimant::User(key.public().to_vec())).await?;
        (token.addresses, certificates)
    };
    let pem = certificates + &key.secret_pem();
    let keys = Keys::from_pem(&pem)?;
    keep_other_cluster(&path, &keys)?;
    Login::write(&path, &addresses, &pem)?;
    // etcdctl takes no file of authorities that has a key in it.
    write_public(&path.with_extension("ca.pem"), &keys.trusted_pem())?;
    let subject = keys.subject().context("the certificate names nobody")?;
    let text = format!("logged in as {}; the login is {}", subject.name, path.display());
    if let (Some(id), Format::Table) = (subject.login, format) {
        eprintln!("`onefold user revoke-login` knows it as {id}");
    }
    let login = path.display().to_string();
    print_outcome(
        format,
        &serde_json::json!({ "user": subject.name, "role": subject.role, "login": login, "id": subject.login }),
        &text,
    )
}

/// Moves the login of another cluster out of the way. It may be somebody's only one, and nobody can be asked, since
/// the token comes on standard input.
fn keep_other_cluster(path: &Path, new: &Keys) -> anyhow::Result<()> {
    let is_other = Login::read(path).is_ok_and(|old| old.keys.trusted_pem() != new.trusted_pem());
    // A link leads to a node's own login, which stays.
    if !is_other || path.is_symlink() {
        return Ok(());
    }
    let mut names = (1_u32..).map(|number| path.with_extension(format!("{number}.pem")));
    let kept = names.find(|name| !name.exists()).context("no name is free")?;
    let shown = kept.display();
    std::fs::rename(path, &kept).with_context(|| format!("cannot write {shown}"))?;
    eprintln!(
        "warning: the former login is of another cluster, and is now {shown}; to use both, run `onefold context \
         create NAME --login {shown}`"
    );
    Ok(())
}

fn read_token() -> std::io::Result<String> {
    let (input, mut line, mut bytes) = (std::io::stdin(), String::new(), Vec::new());
    if input.is_terminal() {
        eprint!("token: ");
        input.read_line(&mut line)?;
        return Ok(line);
    }
    input.take(TOKEN_BYTES_MAX).read_to_end(&mut bytes)?;
    Ok(String::from_utf8_lossy(&bytes).into_owned())
}

/// Where the login is unless --login or a context says otherwise.
pub fn usual_path() -> Option<PathBuf> {
    let absolute = |name| std::env::var_os(name).map(PathBuf::from).filter(|it| it.is_absolute());
    let folder = absolute("XDG_CONFIG_HOME").or_else(|| Some(absolute("HOME")?.join(".config")))?;
    Some(folder.join("onefold/login.pem"))
}

/// The login for a command: the named one, else the usual one. That is left out only for addresses on this
/// machine: if it does not name their ports, or if this user runs a node without TLS at one of them.
pub fn find(named: Option<&Path>, endpoints: Option<&[String]>) -> anyhow::Result<Option<Login>> {
    if let Some(path) = named {
        return (path != Path::new(NONE)).then(|| Login::read(path).map_err(explain)).transpose();
    }
    let Some(path) = usual_path().filter(|path| path.exists()) else { return Ok(None) };
    let login = Login::read(&path);
    let is_other = |endpoint: &String| {
        let mut known = login.iter().flat_map(|login| &login.addresses);
        address::split(endpoint).is_some_and(|(host, port)| {
            is_loopback(host) && !known.any(|it| address::split(it).is_some_and(|it| it.1 == port))
        })
    };
    if endpoints.is_some_and(|all| all.iter().all(is_other)) {
        return Ok(None);
    }
    let of_login = login.as_ref().map(|login| &login.addresses[..]).unwrap_or_default();
    if is_plaintext(&path, endpoints.unwrap_or(of_login)) {
        return Ok(None);
    }
    login.map(Some).map_err(explain)
}

/// Whether all addresses are on this machine, and one is that of a node that this user runs without TLS.
fn is_plaintext(usual_login: &Path, addresses: &[String]) -> bool {
    let mut is_claimed = false;
    for address in addresses {
        let local = address::split(address).filter(|(host, _)| is_loopback(host));
        let Some((host, port)) = local else { return false };
        is_claimed |= plaintext_nodes::is_claimed(usual_login, host, port);
    }
    is_claimed
}

/// Says how to get a login in place of one that is missing or has expired.
fn explain(error: TlsError) -> anyhow::Error {
    let TlsError::File { path, source } = &error else { return error.into() };
    let path = path.display();
    match &**source {
        TlsError::NotNow { from, until } => anyhow!(
            "{path}: the certificate is valid from {from} to {until}, not now; run `onefold login` again, with \
             --provider or a new token, or set this machine's clock"
        ),
        TlsError::Io(cause) if cause.kind() == ErrorKind::NotFound => anyhow!(
            "{path}: {cause}; check the path, or run `onefold login`; a node that is encrypted at rest has its \
             tls/admin.pem only while it runs"
        ),
        _ => error.into(),
    }
}

/// Makes a node's own login the usual one, unless there is one. A link, since the node renews it.
pub fn offer(login: &Path) -> bool {
    let link = || {
        let (usual, login) =
            (usual_path()?, std::path::absolute(login).ok().filter(|it| it.exists())?);
        if !usual.exists() {
            std::fs::create_dir_all(usual.parent()?).ok()?;
            // It may lead to a data directory that is gone.
            drop(std::fs::remove_file(&usual));
            std::os::unix::fs::symlink(&login, &usual).ok()?;
        }
        // The login of a node that is encrypted at rest has no canonical path.
        let file = |path: &Path| path.metadata().ok().map(|it| (it.dev(), it.ino()));
        Some(file(&usual)? == file(&login)?)
    };
    link().unwrap_or_default()
}
