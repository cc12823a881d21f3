//! How services are printed.

use onefold_admin::{Mode, OptionsSummary, ServiceDetails, ServiceInfo, ServiceOwner};
use onefold_client::Client;
use serde::Serialize;

use crate::output::{Format, bytes, plain, print_json, print_rows, time};

/// What a table of services shows.
const HEAD: [&str; 11] = [
    "name", "state", "mode", "port", "primary", "backup", "epoch", "memory", "clients", "kind",
    "hosts",
];

#[derive(Serialize)]
struct Service {
    #[serde(flatten)]
    info: ServiceInfo,
    /// Nothing from a node of an earlier release.
    #[serde(flatten)]
    details: Option<ServiceDetails>,
}

#[derive(Serialize)]
struct Status {
    #[serde(flatten)]
    service: Service,
    owner: Option<ServiceOwner>,
    options: Option<OptionsSummary>,
}

/// Prints all services.
pub(super) async fn list(client: &Client, format: Format) -> anyhow::Result<()> {
    let (infos, mut details) = tokio::try_join!(client.services(), client.service_details())?;
    let with_details = |info: ServiceInfo| Service { details: details.remove(&info.name), info };
    let services: Vec<Service> = infos.into_iter().map(with_details).collect();
    print_rows(format, &HEAD, &services, Service::row)
}

/// Prints a service that was just changed.
pub(super) async fn outcome(
    info: ServiceInfo,
    client: &Client,
    format: Format,
) -> anyhow::Result<()> {
    // The change has succeeded, whatever becomes of this question.
    let details = client.service_details().await.unwrap_or_default().remove(&info.name);
    let service = Service { info, details };
    match format {
        Format::Json => print_json(&service),
        Format::Table => service.print(),
    }
}

/// Prints a service with its owner and its options.
pub(super) async fn status(
    info: ServiceInfo,
    client: &Client,
    format: Format,
) -> anyhow::Result<()> {
    let (owners, mut details) =
        tokio::try_join!(client.service_owners(), client.service_details())?;
    let owner = owners.into_iter().find(|owner| owner.service == info.name);
    let details = details.remove(&info.name);
    let mut options = None;
    if details.as_ref().is_some_and(|details| details.kind.is_process()) {
        match client.service_options(&info.name).await {
            Ok(summary) => options = Some(summary),
            // An operator sees how a service is, but may not read it.
            Err(error) => eprintln!("its options are not shown: {error}"),
        }
    }
    let service = Service { info, details };
    if format == Format::Json {
        return print_json(&Status { service, owner, options });
    }
    service.print()?;
    if let Some(options) = &options {
        print_options(options);
    }
    if let Some(finding) = owner.as_ref().and_then(ServiceOwner::finding) {
        println!("! {finding}");
    } else if let Some(user) = owner.and_then(|owner| owner.user) {
        println!("it runs with the rights of {}", user.escape_debug());
    }
    Ok(())
}

impl Service {
    fn row(&self) -> Vec<String> {
        let info = &self.info;
        let details = self.details.as_ref();
        let has_failed = details.and_then(ServiceDetails::failure).is_some();
        let state = if has_failed { "failed" } else { info.state.name() };
        let open = info.endpoints.iter().filter(|endpoint| endpoint.problem.is_none());
        let mode = match info.mode {
            Mode::Pair => "pair",
            Mode::Durable => "durable",
        };
        vec![
            info.name.clone(),
            state.to_owned(),
            mode.to_owned(),
            info.port.to_string(),
            info.primary.to_string(),
            info.backup.map(|node| node.to_string()).unwrap_or_default(),
            info.epoch.to_string(),
            info.running.as_ref().map(|running| bytes(running.memory_bytes)).unwrap_or_default(),
            joined(open.map(|endpoint| &endpoint.address), ","),
            details.map(|details| details.kind.name().to_owned()).unwrap_or_default(),
            details.map(|details| joined(&details.hosts, ",")).unwrap_or_default(),
        ]
    }

    fn print(&self) -> anyhow::Result<()> {
        print_rows(Format::Table, &HEAD, std::slice::from_ref(self), Self::row)?;
        if let Some(running) = &self.info.running {
            let snapshot = running.snapshot.map_or("none yet".to_owned(), |at| time(at.get()));
            println!(
                "\n{} events, {} faults, {} fail-overs; {} behind; {} connections; last snapshot: {snapshot}",
                running.position,
                running.faults,
                running.fail_overs,
                bytes(running.lag_bytes),
                running.connections,
            );
        }
        if let Some(details) = &self.details {
            print_details(details);
        }
        for endpoint in &self.info.endpoints {
            if let Some(problem) = &endpoint.problem {
                println!("! node {} does not serve {}: {problem}", endpoint.node, endpoint.address);
            }
        }
        if let Some(problem) = &self.info.problem {
            println!("! {}", plain(problem.clone()));
        }
        Ok(())
    }
}

fn print_details(details: &ServiceDetails) {
    let kind = details.kind.description();
    match &details.program {
        Some(program) if details.kind.is_process() => {
            let scratch = bytes(program.scratch_bytes);
            println!("it is {kind}; scratch files: {scratch}; open calls: {}", program.open_calls);
        }
        Some(program) => println!("it is {kind}; waiting orders: {}", program.waiting_orders),
        None => println!("it is {kind}"),
    }
    if let (Some(memory_bytes), Some(seconds)) = (details.memory_bytes_max, details.compute_seconds)
    {
        println!("it may use {} of memory, and compute for {seconds} s", bytes(memory_bytes));
    }
    if details.program.as_ref().is_some_and(|program| program.has_former_rules) {
        println!(
            "! it was started below format level 5, so a request that fails is undone even if a part of its answer was \
             sent; `onefold service restart` ends that"
        );
    }
    for node in &details.nodes_without_certificate {
        println!(
            "! the certificate of node {node} lacks one of its host names; add that to --tls-name, or to the \
             certificate in --https-cert-file"
        );
    }
}

/// Of variables only the names, since people put passwords into them and paste their terminals.
fn print_options(options: &OptionsSummary) {
    let arguments = options.arguments.iter().map(|argument| format!("{argument:?}"));
    let lists = [
        ("arguments", joined(arguments, " ")),
        ("variables", joined(options.variables.keys(), ", ")),
        ("secrets", joined(&options.secrets, ", ")),
        ("it may call", joined(&options.allowed, ", ")),
        ("secret headers", joined(&options.secret_headers, ", ")),
        ("trusted proxies", joined(&options.trusted_proxies, ", ")),
    ];
    for (label, list) in lists {
        if !list.is_empty() {
            println!("{label}: {}", plain(list));
        }
    }
    if options.is_fresh {
        println!("each request begins with fresh memory");
    }
}

fn joined(items: impl IntoIterator<Item: ToString>, separator: &str) -> String {
    let texts: Vec<String> = items.into_iter().map(|item| item.to_string()).collect();
    texts.join(separator)
}
