//! Computes the MD5 of one body, in parallel with other work on its bytes.

use bytes::Bytes;

use crate::chain::Chain;
use crate::threads::{Md5Threads, Reading, Stopped};

/// Up to this many bytes are read where they are: about as long as handing them to a thread takes.
const IN_PLACE_BYTES: usize = 32 * 1024;

/// MD5 of a body that is still coming in. At most one chunk is being read; the body waits for it before the next.
pub struct BodyMd5 {
    threads: Md5Threads,
    link: Link,
}

enum Link {
    Idle(Chain),
    Busy(Reading),
    Broken,
}

impl BodyMd5 {
    /// Of no bytes yet.
    #[must_use]
    pub fn new(threads: &Md5Threads) -> Self {
        Self {
            threads: threads.clone(),
            link: Link::Idle(Chain::new()),
        }
    }

    /// Takes the next chunk; waits only for the one before it. `holding` is dropped when the chunk is read.
    ///
    /// # Errors
    /// When the thread that read the body stopped.
    pub async fn take(&mut self, chunk: Vec<Bytes>, holding: impl Send + 'static) -> Result<(), Stopped> {
        let mut chain = self.chain().await?;
        self.link = if chunk.iter().map(Bytes::len).sum::<usize>() <= IN_PLACE_BYTES {
            chunk.iter().for_each(|piece| chain.update(piece));
            Link::Idle(chain)
        } else {
            Link::Busy(self.threads.read(chain, chunk, Box::new(holding)).await?)
        };
        Ok(())
    }

    /// Waits until the last chunk is read, which then waits for no company.
    ///
    /// # Errors
    /// When the thread that read the body stopped.
    pub async fn catch_up(&mut self) -> Result<(), Stopped> {
        self.link = Link::Idle(self.chain().await?);
        Ok(())
    }

    /// The digest, when all is read.
    ///
    /// # Errors
    /// When the thread that read the body stopped.
    pub async fn finish(mut self) -> Result<[u8; 16], Stopped> {
        Ok(self.chain().await?.finish())
    }

    async fn chain(&mut self) -> Result<Chain, Stopped> {
        match std::mem::replace(&mut self.link, Link::Broken) {
            Link::Idle(chain) => Ok(chain),
            Link::Busy(reading) => reading.await,
            Link::Broken => Err(Stopped),
        }
    }
}
