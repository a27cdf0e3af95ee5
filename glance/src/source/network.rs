//! Name resolution and outgoing connections. They are injected, so that tests can observe them and never reach the network.

use std::fmt::Debug;
use std::io;
use std::net::{IpAddr, SocketAddr};

use async_trait::async_trait;
pub use http_client::Socket;
use tokio::net::{TcpStream, lookup_host};

/// Finds and reaches other computers. Whether it may is decided before, on the address that it gets.
#[async_trait]
pub trait Network: Debug + Send + Sync {
    /// The addresses of a name.
    ///
    /// # Errors
    /// When it has none, or nobody answers.
    async fn resolve(&self, name: &str) -> io::Result<Vec<IpAddr>>;

    /// A connection to this very address.
    ///
    /// # Errors
    /// When there is none.
    async fn connect(&self, to: SocketAddr) -> io::Result<Box<dyn Socket>>;
}

/// The computer's own.
#[derive(Clone, Copy, Debug, Default)]
pub struct Internet;

#[async_trait]
impl Network for Internet {
    async fn resolve(&self, name: &str) -> io::Result<Vec<IpAddr>> {
        let found = lookup_host((name, 0)).await?;
        Ok(found.map(|address| address.ip()).collect())
    }

    async fn connect(&self, to: SocketAddr) -> io::Result<Box<dyn Socket>> {
        Ok(Box::new(TcpStream::connect(to).await?))
    }
}
