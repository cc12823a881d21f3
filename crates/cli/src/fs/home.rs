//! The folder of a user, as Hadoop has it.

use anyhow::ensure;

use super::uri;
use crate::Global;

/// `/user/NAME`, where relative paths begin.
pub struct Home {
    pub user: String,
}

impl Home {
    pub fn find(global: &Global) -> anyhow::Result<Self> {
        let variable = |name| std::env::var(name).ok().filter(|value| !value.is_empty());
        let of_login = global.find_login()?.and_then(|login| Some(login.keys.subject()?.name));
        let user = variable("HADOOP_USER_NAME")
            .or(of_login)
            .or_else(|| variable("USER"))
            .or_else(account_name);
        Ok(Self { user: user.unwrap_or_else(|| "anonymous".to_owned()) })
    }

    /// The absolute path that something typed means.
    pub fn resolve(&self, typed: &str) -> anyhow::Result<String> {
        let path = uri::without_scheme(typed);
        if path.starts_with('/') {
            return Ok(uri::normalized(path));
        }
        ensure!(
            !path.is_empty() && !path.contains(":/"),
            "`{typed}': no path of the cluster; write /BUCKET/KEY"
        );
        Ok(uri::normalized(&format!("/user/{}/{path}", self.user)))
    }

    /// An absolute path with the scheme of what was typed, or as relative as that.
    pub fn spell_like(&self, typed: &str, path: &str) -> String {
        let path = uri::normalized(path);
        match (uri::split_scheme(typed), path.strip_prefix(&format!("/user/{}", self.user))) {
            (Some((scheme, _)), _) => format!("{scheme}{path}"),
            _ if typed.starts_with('/') => path,
            (_, Some("")) => ".".to_owned(),
            (_, below) => below.and_then(|rest| rest.strip_prefix('/')).unwrap_or(&path).to_owned(),
        }
    }
}

/// Containers and cron set no `USER`.
fn account_name() -> Option<String> {
    let id = rustix::process::getuid().as_raw().to_string();
    let accounts = std::fs::read_to_string("/etc/passwd").ok()?;
    let account = accounts.lines().find(|line| line.split(':').nth(2) == Some(&id))?;
    Some(account.split(':').next()?.to_owned())
}
