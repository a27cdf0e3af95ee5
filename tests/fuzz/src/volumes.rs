//! Fuzzes everything that an NBD client sends. No invalid range may reach the device.

use bytes::Bytes;
use nbd::{Device, DeviceError, Extent, Memory};

use crate::Target;

const SIZE: u64 = 64 << 10;
const MAGIC: &[u8] = b"\x25\x60\x95\x13";

pub(crate) const TARGET: Target = Target {
    name: "nbd",
    run,
    seeds,
    words: &[b"IHAVEOPT", MAGIC, b"base:", b"\xff\xff\xff\xff\xff\xff\xf0\0"],
};

fn run(input: &[u8]) -> String {
    let runtime = tokio::runtime::Builder::new_current_thread().enable_time().build();
    let (mut output, memory) = (Vec::new(), Memory::new(0));
    let served = nbd::serve(tokio::io::join(input, &mut output), &Checked, &memory);
    let ended = runtime.expect("a runtime").block_on(served);
    format!("{ended:?} after 2^{} bytes", output.len().ilog2())
}

fn seeds() -> Vec<Vec<u8>> {
    let mut requests = Vec::new();
    for command in [0, 3, 4, 6, 7, 1, 2] {
        requests.extend(MAGIC);
        requests.extend([command, 0, 1, 0, 4096, 4096].map(u32::to_be_bytes).concat());
        if command == 1 {
            requests.extend([1; 4096]);
        }
    }
    let old = b"\0\0\0\x01IHAVEOPT\0\0\0\x01\0\0\0\0";
    let new = b"\0\0\0\x03IHAVEOPT\0\0\0\x08\0\0\0\0\
        IHAVEOPT\0\0\0\x0a\0\0\0\x1b\0\0\0\0\0\0\0\x01\0\0\0\x0fbase:allocation\
        IHAVEOPT\0\0\0\x07\0\0\0\x08\0\0\0\0\0\x01\0\x03";
    vec![
        [&old[..], &requests].concat(),
        [&new[..], &requests].concat(),
        new.to_vec(),
    ]
}

struct Checked;

fn check(offset: u64, length: u32) {
    assert!(length > 0 && offset + u64::from(length) <= SIZE);
    assert!(offset.is_multiple_of(4096) && length.is_multiple_of(4096));
}

impl Device for Checked {
    fn size(&self) -> u64 {
        SIZE
    }

    fn is_read_only(&self) -> bool {
        false
    }

    async fn read(&self, offset: u64, length: u32) -> Result<Bytes, DeviceError> {
        check(offset, length);
        Ok(vec![0; length as usize].into())
    }

    async fn write(&self, offset: u64, data: Bytes) -> Result<(), DeviceError> {
        check(offset, data.len() as u32);
        Ok(())
    }

    async fn zero(&self, offset: u64, length: u32) -> Result<(), DeviceError> {
        check(offset, length);
        Err(DeviceError::Io)
    }

    async fn extents(&self, offset: u64, length: u32) -> Result<Vec<Extent>, DeviceError> {
        check(offset, length);
        Ok(vec![Extent {
            length,
            allocated: true,
        }])
    }
}
