//! The stored format of frames and wrapped keys.

use bytes::Bytes;
use md5::{Digest, Md5};
use metadata::encryption::{FRAME_BYTES, PLAIN_FRAME_BYTES, plain_bytes};

use super::frames::{Decryptor, FrameKey};
use super::{CUSTOMER_CONTEXT, SecretKey};
use crate::StoreError;

fn key(byte: u8) -> SecretKey {
    SecretKey::from_bytes(&[byte; 32]).unwrap()
}

/// The values were computed with Python's `cryptography` and `blake3`.
#[test]
fn the_stored_format_never_changes() {
    for (key, md5) in [
        (FrameKey::of_object(&key(7)), 0x24386b2b_3c7bed6c_707622ac_0e32268b),
        (
            FrameKey::of_part(&key(7), 258, [3; 16]),
            0x0859a2a9_e0791303_eaeebc40_5d5da525,
        ),
    ] {
        let stored = key.encrypt(0, vec![b'x'; 70_000].into(), true);
        assert_eq!(u128::from_be_bytes(Md5::digest(stored).into()), md5);
    }
    let text = [
        0xe371a5e1_2d539319_688722df_97a726b9,
        0x395f802a_c64cf15f_e8bff36a_1c7a0b4d,
        0xea6ea82c_2a2be314_662d28ba_5922567a,
    ]
    .map(u128::to_be_bytes);
    let wrapped = [[1].as_slice(), &[b's'; 24], text.as_flattened()].concat();
    assert_eq!(
        key(7).unwrap_key(&wrapped, CUSTOMER_CONTEXT).unwrap().reveal(),
        &[9; 32]
    );
    assert!(key(7).unwrap_key(&wrapped, b"other").is_none());
    for at in 0..wrapped.len() {
        let mut changed = wrapped.clone();
        changed[at] ^= 1;
        assert!(key(7).unwrap_key(&changed, CUSTOMER_CONTEXT).is_none());
        assert!(key(7).unwrap_key(&wrapped[..at], CUSTOMER_CONTEXT).is_none());
    }
}

#[test]
fn int_1_a_frame_decrypts_only_unchanged_and_in_its_place() {
    let part = |data_key, number, salt| FrameKey::of_part(&key(data_key), number, [salt; 16]);
    let plain = Bytes::from(vec![0; 3 * PLAIN_FRAME_BYTES]);
    let stored = part(1, 1, 1).encrypt(0, plain.clone(), true);
    let [a, b, c] = [0, 1, 2].map(|number| &stored[number * FRAME_BYTES..][..FRAME_BYTES]);
    let decrypt = |key, stored: Vec<u8>| {
        let size = plain_bytes(stored.len() as u64);
        Decryptor::new(key, size, 0..size).decrypt(&mut stored.into())
    };
    assert!(decrypt(part(1, 1, 1), stored.to_vec()) == Ok(plain));
    for (what, key, stored) in [
        ("changed", part(1, 1, 1), [a, &[!b[0]], &b[1..], c].concat()),
        ("swapped", part(1, 1, 1), [b, a, c].concat()),
        ("cut between frames", part(1, 1, 1), [a, b].concat()),
        ("cut in a frame", part(1, 1, 1), [a, b, &c[..100]].concat()),
        ("cut to less than a tag", part(1, 1, 1), [a, b, &c[..5]].concat()),
        ("extended", part(1, 1, 1), [a, b, c, c].concat()),
        ("other object", part(2, 1, 1), stored.to_vec()),
        ("other part", part(1, 2, 1), stored.to_vec()),
        ("other upload of the part", part(1, 1, 2), stored.to_vec()),
    ] {
        assert_eq!(decrypt(key, stored).err(), Some(StoreError::Lost), "{what}");
    }
}
