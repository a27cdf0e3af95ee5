//! Sets up the web console with this process's handlers, and with URLs for the services that this process does not run.

use std::sync::Arc;

use axum::Router;
use halo_admin::api::{self, AdminParts};
use halo_config::{Config, ConsoleSection, Role};
use halo_console::{Console, ConsoleParts, Target, Targets};
use proxy::s3::S3Edge;
use proxy::swift::SwiftEdge;

use super::Edges;
use super::services::Foundation;

/// The handlers behind this process's client ports. The console shares them, and so their limits.
#[derive(Default)]
pub(super) struct Handlers {
    pub(super) storage: Option<(S3Edge, SwiftEdge)>,
    pub(super) identity: Option<Router>,
    pub(super) image: Option<Router>,
    pub(super) compute: Option<Router>,
    pub(super) network: Option<Router>,
    pub(super) volume: Option<Router>,
    pub(super) load_balancer: Option<Router>,
}

impl Foundation<'_> {
    /// The listeners of the console; none without `[console]`.
    pub(super) async fn serve_console(&self, handlers: Handlers, admin: &Arc<AdminParts>) -> anyhow::Result<Edges> {
        let config = self.config;
        let (Some(section), Some(proxy), Some((s3, swift))) =
            (config.served_console(), &config.proxy, handlers.storage)
        else {
            return Ok(Edges::none());
        };
        let (mut edges, kit) = self.listeners(Role::Proxy, None);
        edges.gate = Some(self.gate.passing_in_outages(halo_console::shows_outage));
        let targets = Targets {
            // Every process has the users' records, so it can log them in without the role.
            identity: target(handlers.identity, &section.identity_urls, section)?
                .unwrap_or_else(|| Target::local(keystone::router(self.identity.clone(), kit))),
            admin: Some(Target::local(api::router(admin.clone()))),
            image: target(handlers.image, &section.image_urls, section)?,
            compute: target(handlers.compute, &section.compute_urls, section)?,
            network: target(handlers.network, &section.network_urls, section)?,
            volume: target(handlers.volume, &section.volume_urls, section)?,
            load_balancer: target(handlers.load_balancer, &section.load_balancer_urls, section)?,
        };
        let owned = config.clone();
        let ca = move || {
            let read = owned.private_ca(Role::Proxy);
            read.inspect_err(|error| tracing::warn!("cannot offer the CA in the console: {error:#}"))
                .ok()?
        };
        let console = Console::new(ConsoleParts {
            cluster: config.cluster.id.clone(),
            identity: self.identity.clone(),
            store: self.store.clone(),
            s3,
            swift,
            region: proxy.s3.region.clone(),
            website_domain: proxy.s3.website_domains.first().cloned(),
            overview: Target::local(api::overview_router(admin.clone())),
            targets,
            public_url: section.public_url.clone(),
            ca: Arc::new(ca),
            options: section.options.clone(),
            clock: self.clock_and_rng.clock.clone(),
            rng: self.clock_and_rng.rng.clone(),
        });
        let router = console.router();
        for address in &section.listen {
            // An upgrade adds this port, and must not take down a node on which another program has it.
            if let Err(error) = edges.serve(&[*address], router.clone()).await {
                tracing::error!("the console is off: {error:#}; free the port or change console.listen, then restart");
            }
        }
        edges.keep_on("share link expiry", console, |console| console.sweep());
        Ok(edges)
    }
}

/// The console's URL for links. Without `public_url`, it has the host at which clients reach the identity service.
pub(super) fn url(config: &Config) -> Option<String> {
    let section = config.served_console()?;
    if let Some(url) = &section.public_url {
        return Some(url.trim_end_matches('/').to_owned());
    }
    let scheme = if config.proxy.as_ref()?.tls.is_some() {
        "https"
    } else {
        "http"
    };
    let address = section.listen.first()?;
    let identity = config
        .identity
        .as_ref()
        .and_then(|identity| identity.public_url.as_ref()?.parse::<axum::http::Uri>().ok());
    match identity
        .as_ref()
        .and_then(|url| url.host())
        .filter(|_| !address.ip().is_loopback())
    {
        Some(host) => Some(format!("{scheme}://{host}:{}", address.port())),
        None => (!address.ip().is_unspecified()).then(|| format!("{scheme}://{address}")),
    }
}

fn target(local: Option<Router>, urls: &[String], section: &ConsoleSection) -> anyhow::Result<Option<Target>> {
    if local.is_some() || urls.is_empty() {
        return Ok(local.map(Target::local));
    }
    let remote = Target::remote(urls, section.ca_file.as_deref());
    remote.map(Some).map_err(anyhow::Error::msg)
}
