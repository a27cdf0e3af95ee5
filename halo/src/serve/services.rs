//! Sets up the OpenStack services (identity, images, VMs, volumes) on the cluster's own records and objects, and connects them
//! to each other.

use std::sync::Arc;

use async_trait::async_trait;
use audit::AuditLog;
use compute::{CatalogUnavailable, Compute, ImageCatalog, ImageFacts, ImageTicket};
use glance::{Images, ImagesOptions};
use halo_config::certificates::Certificates;
use halo_config::{Api, Config, Role};
use identity::Identity;
use identity::token::TokenContext;
use openstack::Kit;
use store::Store;
use tokio::sync::watch;
use tokio_util::task::TaskTracker;
use transfer::Transfer;
use uuid::Uuid;
use volume::Volumes;
use volume::export::{self, Exports};

use super::console::Handlers;
use super::gate::{ClientGate, HOST_PATHS};
use super::parts::process_name;
use super::{ClockAndRng, Edges};

/// What the services are made of.
pub(super) struct Foundation<'a> {
    pub(super) config: &'a Config,
    pub(super) store: &'a Store,
    pub(super) identity: &'a Arc<Identity>,
    pub(super) iam: &'a Arc<iam::Iam>,
    pub(super) certificates: &'a Certificates,
    pub(super) clock_and_rng: &'a ClockAndRng,
    pub(super) audit: &'a AuditLog,
    pub(super) gate: &'a ClientGate,
    pub(super) vm_hosts: watch::Receiver<http_server::VmHosts>,
}

impl Foundation<'_> {
    /// The image service's own half. Every process can have it; only those with the role serve it, and wait for what runs.
    fn images(&self, running: TaskTracker) -> anyhow::Result<Arc<Images>> {
        let section = self.config.image.as_ref();
        let settings = section.map(|section| section.settings.clone()).unwrap_or_default();
        let options = ImagesOptions {
            running,
            ..ImagesOptions::of(settings).map_err(anyhow::Error::msg)?
        };
        Ok(Arc::new(Images::new(
            self.store.clone(),
            self.identity.clone(),
            self.clock_and_rng.clock.clone(),
            self.clock_and_rng.rng.clone(),
            options,
        )))
    }

    pub(super) fn listeners(&self, role: Role, public_url: Option<&String>) -> (Edges, Kit) {
        let edges = Edges::of(self, role);
        let kit = Kit {
            tokens: self.identity.clone(),
            rng: self.clock_and_rng.rng.clone(),
            public_url: public_url.cloned(),
            https: edges.certificate.is_some(),
            running: edges.running.clone(),
        };
        (edges, kit)
    }

    /// The listeners of the identity service; none without that role.
    pub(super) async fn serve_identity(&self, handlers: &mut Handlers) -> anyhow::Result<Edges> {
        let Some(section) = self
            .config
            .identity
            .as_ref()
            .filter(|_| self.config.has(Role::Identity))
        else {
            return Ok(Edges::none());
        };
        let (mut edges, kit) = self.listeners(Role::Identity, section.public_url.as_ref());
        let router = handlers.identity.insert(keystone::router(self.identity.clone(), kit));
        edges.serve(&section.listen, router.clone()).await?;
        let identity = self.identity.clone();
        edges.keep_on(
            "identity upkeep",
            identity,
            |identity| async move { identity.sweep().await },
        );
        Ok(edges)
    }

    /// The listeners of the image service; none without that role.
    pub(super) async fn serve_images(&self, handlers: &mut Handlers) -> anyhow::Result<Edges> {
        let Some(section) = self.config.image.as_ref().filter(|_| self.config.has(Role::Image)) else {
            return Ok(Edges::none());
        };
        let service = &section.service;
        let (mut edges, kit) = self.listeners(Role::Image, service.public_url.as_ref());
        let images = self.images(edges.running.clone())?;
        let router = handlers.image.insert(glance::router(images.clone(), kit));
        edges
            .serve_with_open_paths(&service.listen, router.clone(), HOST_PATHS)
            .await?;
        edges.keep_on("image upkeep", images, |images| async move { images.watch().await });
        Ok(edges)
    }

    /// The volume service. Every process has it, to list volumes; those with the compute role serve it.
    pub(super) fn volumes(&self) -> anyhow::Result<Arc<Volumes>> {
        let ClockAndRng { clock, rng } = self.clock_and_rng.clone();
        let transfer = Transfer::new(
            self.store.clone(),
            self.identity.directory(),
            clock.clone(),
            rng.clone(),
        );
        let images = self.images(TaskTracker::new())?;
        let volumes = Volumes::new(self.store.clone(), images, self.identity.clone(), clock, rng);
        volumes.set_connector(Arc::new(transfer));
        Ok(Arc::new(volumes))
    }

    /// The compute service. Every process has it, to report on hosts; only those with the role serve it.
    pub(super) fn compute(&self, volumes: &Arc<Volumes>) -> anyhow::Result<Arc<Compute>> {
        let section = self.config.compute.as_ref();
        let image_url = section.map_or("", |section| section.image_url.trim_end_matches('/'));
        let catalog = Catalog {
            images: self.images(TaskTracker::new())?,
            url: image_url.to_owned(),
        };
        let compute = Compute::new(
            self.store.clone(),
            Arc::new(catalog),
            self.identity.clone(),
            self.clock_and_rng.clock.clone(),
            self.clock_and_rng.rng.clone(),
            section.map(|section| section.options.clone()).unwrap_or_default(),
        );
        let compute = Arc::new(compute.with_volumes(volumes.clone()).with_audit(self.audit.clone()));
        volumes.set_servers(Arc::<Compute>::downgrade(&compute));
        Ok(compute)
    }

    /// The listeners of the compute role's APIs; none without that role.
    pub(super) async fn serve_compute(
        &self,
        compute: &Arc<Compute>,
        volumes: &Arc<Volumes>,
        handlers: &mut Handlers,
    ) -> anyhow::Result<Edges> {
        let Some(section) = self.config.compute.as_ref().filter(|_| self.config.has(Role::Compute)) else {
            return Ok(Edges::none());
        };
        let service = &section.service;
        let (mut edges, kit) = self.listeners(Role::Compute, service.public_url.as_ref());
        if let Some(broker) = section.broker()? {
            edges.until_end(compute.connect(broker));
        }
        if let Some(url) = self.config.agent_url() {
            edges.keep_on("announcement to agents", compute.clone(), move |compute| {
                compute.announce(url.clone())
            });
        } else {
            tracing::info!("agents cannot discover this process; to use it for VMs, set compute.agent_url");
        }
        if let Some(network) = section.apis.get(Api::NETWORK.key) {
            let kit = Kit {
                public_url: network.public_url.clone(),
                ..kit.clone()
            };
            let router = handlers.network.insert(compute::network_router(compute, kit));
            edges.serve(&network.listen, router.clone()).await?;
        } else {
            tracing::warn!("the Network API is off; run halo cluster plan again, or set compute.network.listen");
        }
        if let Some(section) = section.apis.get(Api::LOAD_BALANCER.key) {
            let kit = Kit {
                public_url: section.public_url.clone(),
                ..kit.clone()
            };
            let balancing = Arc::new(network::Balancing::new(compute.networking().clone()));
            let router = handlers.load_balancer.insert(openstack::router(balancing, kit));
            edges.serve(&section.listen, router.clone()).await?;
        } else {
            tracing::info!(
                "the Load Balancer API is off; run halo cluster plan again, or set compute.load_balancer.listen"
            );
        }
        if let Some(volume) = &section.volume {
            let kit = Kit {
                public_url: volume.public_url.clone(),
                ..kit.clone()
            };
            let router = handlers.volume.insert(volume::router(volumes.clone(), kit));
            edges.serve(&volume.listen, router.clone()).await?;
        } else {
            tracing::warn!("the Block Storage API is off; run halo cluster plan again, or set compute.volume.listen");
        }
        if let Some(section) = section.apis.get(Api::EC2.key) {
            let (region, ClockAndRng { clock, rng }) = (self.config.region_of(Api::EC2), self.clock_and_rng.clone());
            let api = Arc::new(ec2::Ec2::new(ec2::Services {
                compute: compute.clone(),
                volumes: volumes.clone(),
                images: self.images(edges.running.clone())?,
                iam: self.iam.clone(),
                clock: clock.clone(),
                rng: rng.clone(),
                region: region.clone(),
                public_url: section.public_url.clone(),
            }));
            let edge = proxy::s3::Ec2Edge::new(api, self.iam.clone(), clock, rng, &region);
            for address in &section.listen {
                let server = edges.bind(*address, http_server::HeaderCase::Aws, &[]).await?;
                let ending = edges.ending.clone().cancelled_owned();
                edges.listen(*address, server.run(edge.clone(), ending));
            }
        } else {
            tracing::warn!("the EC2 API is off; run halo cluster plan again, or set compute.ec2.listen");
        }
        edges.keep_on("volume upkeep", volumes.clone(), Volumes::work);
        edges.keep_on_while_open(
            self.gate,
            "volume backup schedules",
            volumes.clone(),
            Volumes::watch_backups,
        );
        let name = self.config.agent_url().unwrap_or_else(|| process_name(self.config));
        let memory = section.volume.as_ref().and_then(|volume| volume.memory_bytes);
        let exports = Exports::new(volumes.clone(), name, memory.unwrap_or(export::MEMORY_BYTES));
        edges.keep_on("volume statistics", exports.clone(), Exports::run);
        let router = handlers.compute.insert(compute::router(compute.clone(), kit));
        let router = router.clone().merge(halo_console::screen_router());
        // Hosts already reach and trust this port, so their volumes need no other.
        edges
            .serve_with_open_paths(&service.listen, router.merge(exports.router()), HOST_PATHS)
            .await?;
        edges.keep_on("compute upkeep", compute.clone(), |compute| async move {
            compute.work().await
        });
        Ok(edges)
    }
}

/// The image service as machines see it, over the same records.
struct Catalog {
    images: Arc<Images>,
    /// Where hosts reach it.
    url: String,
}

#[async_trait]
impl ImageCatalog for Catalog {
    async fn show(&self, image: Uuid, caller: &TokenContext) -> Result<Option<ImageFacts>, CatalogUnavailable> {
        let found = self.images.to_boot(&image.to_string(), caller).await;
        let found = found.map_err(|refusal| CatalogUnavailable(refusal.to_string()))?;
        Ok(found.map(|found| ImageFacts {
            id: image,
            active: found.active,
            disk_format: found.disk_format,
            container_format: found.container_format,
            bytes: found.size,
            virtual_bytes: found.virtual_size,
            digest: found.digest,
            min_disk_gib: found.min_disk_gib.into(),
            min_memory_mib: found.min_memory_mib.into(),
            properties: found.properties,
        }))
    }

    fn ticket(&self, image: Uuid, host: &str) -> ImageTicket {
        self.with_url(self.images.ticket(&image.to_string(), host))
    }

    async fn create_snapshot(&self, image: &compute::SnapshotImage) -> Result<(), openstack::Refusal> {
        self.images
            .create_snapshot(&image.project, &image.fields, &image.properties)
            .await
    }

    async fn activate_empty(&self, image: Uuid) -> Result<(), openstack::Refusal> {
        let no_data = Box::pin(futures::stream::empty());
        self.images.write_data(image, 0, no_data).await
    }

    async fn settle_snapshot(&self, image: Uuid) -> Result<(), openstack::Refusal> {
        self.images.settle_snapshot(&image.to_string()).await
    }

    fn upload_ticket(&self, image: Uuid, host: &str) -> ImageTicket {
        self.with_url(self.images.upload_ticket(&image.to_string(), host))
    }

    async fn send(
        &self,
        caller: Arc<TokenContext>,
        request_id: &str,
        request: openstack::LocalRequest<'_>,
    ) -> Result<serde_json::Value, openstack::Refusal> {
        let glance = openstack::Local {
            service: self.images.clone(),
            caller,
            request_id: request_id.to_owned(),
            headers: &[("content-type", "application/openstack-images-v2.1-json-patch")],
        };
        glance.send(request).await
    }

    fn url(&self) -> &str {
        &self.url
    }
}

impl Catalog {
    fn with_url(&self, made: glance::HostTicket) -> ImageTicket {
        ImageTicket {
            url: format!("{}{}", self.url, made.path),
            ticket: made.ticket,
        }
    }
}
