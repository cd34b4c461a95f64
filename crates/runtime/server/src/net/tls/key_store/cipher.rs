//! The ciphers of encrypted keys and key stores. All are in CBC mode, with the padding of PKCS#7.

use aws_lc_rs::cipher::{self, DecryptionContext, PaddedBlockDecryptingKey, UnboundCipherKey};
use cbc::cipher::block_padding::Pkcs7;
use cbc::cipher::{BlockCipher, BlockDecryptMut, InnerIvInit, KeyInit};

#[derive(Clone, Copy)]
pub(super) enum KeyCipher {
    Aes128,
    Aes192,
    Aes256,
    TripleDes,
    Des,
    /// With 40 bits.
    Rc2,
}

impl KeyCipher {
    pub fn key_bytes(self) -> usize {
        match self {
            KeyCipher::Aes128 => 16,
            KeyCipher::Aes192 | KeyCipher::TripleDes => 24,
            KeyCipher::Aes256 => 32,
            KeyCipher::Des => 8,
            KeyCipher::Rc2 => 5,
        }
    }

    /// `None` if a length or the padding is wrong, as it is with most wrong keys.
    pub fn decrypt(self, key: &[u8], iv: &[u8], data: &[u8]) -> Option<Vec<u8>> {
        match self {
            KeyCipher::Aes128 => aes(&cipher::AES_128, key, iv, data),
            KeyCipher::Aes192 => aes(&cipher::AES_192, key, iv, data),
            KeyCipher::Aes256 => aes(&cipher::AES_256, key, iv, data),
            KeyCipher::TripleDes => legacy(des::TdesEde3::new_from_slice(key).ok()?, iv, data),
            KeyCipher::Des => legacy(des::Des::new_from_slice(key).ok()?, iv, data),
            KeyCipher::Rc2 => legacy(rc2::Rc2::new_with_eff_key_len(key, 40), iv, data),
        }
    }
}

fn aes(
    algorithm: &'static cipher::Algorithm,
    key: &[u8],
    iv: &[u8],
    data: &[u8],
) -> Option<Vec<u8>> {
    let context = DecryptionContext::Iv128(<[u8; 16]>::try_from(iv).ok()?.into());
    let key = UnboundCipherKey::new(algorithm, key).and_then(PaddedBlockDecryptingKey::cbc_pkcs7);
    let mut data = data.to_vec();
    Some(key.ok()?.decrypt(&mut data, context).ok()?.to_vec())
}

fn legacy<C: BlockCipher + BlockDecryptMut>(cipher: C, iv: &[u8], data: &[u8]) -> Option<Vec<u8>> {
    let decryptor = cbc::Decryptor::inner_iv_slice_init(cipher, iv).ok()?;
    let mut data = data.to_vec();
    let clear = decryptor.decrypt_padded_mut::<Pkcs7>(&mut data).ok()?;
    Some(clear.to_vec())
}
