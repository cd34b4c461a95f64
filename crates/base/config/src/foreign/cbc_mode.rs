//! Decrypts the values of other brokers' files, which all use CBC with the padding of PKCS #7.

use cbc::cipher::block_padding::Pkcs7;
use cbc::cipher::{BlockCipher, BlockDecryptMut, KeyInit, KeyIvInit};

/// `None` if a length or the padding is wrong.
pub(super) fn in_cbc_mode<C>(key: &[u8], iv: &[u8], data: &[u8]) -> Option<Vec<u8>>
where
    C: BlockCipher + BlockDecryptMut + KeyInit,
{
    let decryptor = cbc::Decryptor::<C>::new_from_slices(key, iv).ok()?;
    let mut data = data.to_vec();
    let clear = decryptor.decrypt_padded_mut::<Pkcs7>(&mut data).ok()?;
    Some(clear.to_vec())
}
