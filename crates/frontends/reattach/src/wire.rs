//! The encoding of values in frames. It is never stored.

use std::borrow::Cow;
use std::collections::BTreeSet;
use std::sync::{Arc, Mutex, PoisonError};

use broker::bytes::{ByteReader, ByteWriter, Undecodable};

/// The texts of refusals that a process keeps for its lifetime, and the length of each.
const STATIC_TEXTS_MAX: usize = 1024;
const STATIC_TEXT_BYTES_MAX: usize = 256;
/// A longer list grows as it is read, since its count may be wrong.
const PREPARED_ITEMS_MAX: usize = 512;

pub(crate) trait Wire<'a>: Sized {
    fn put(&self, out: &mut Vec<u8>);
    fn read(reader: &mut ByteReader<'a>) -> Result<Self, Undecodable>;
}

/// The fields in their order. A field that is not listed does not compile.
macro_rules! wire_structs {
    ($($name:ident { $($field:ident),* })*) => {$(
        impl<'a> Wire<'a> for $name {
            fn put(&self, out: &mut Vec<u8>) {
                $(self.$field.put(out);)*
            }

            fn read(reader: &mut ByteReader<'a>) -> Result<Self, Undecodable> {
                Ok($name { $($field: Wire::read(reader)?),* })
            }
        }
    )*};
}

/// A tag, and the fields of that variant. Writing a variant that is not listed is a bug.
macro_rules! wire_enums {
    ($($name:ident $(<$life:lifetime>)? {
        $($tag:literal => $variant:ident $({ $($field:ident),* })? $(( $($part:ident),* ))?,)*
    })*) => {$(
        impl<'a> Wire<'a> for $name $(<$life>)? {
            fn put(&self, out: &mut Vec<u8>) {
                #[allow(unreachable_patterns)]
                match self {
                    $($name::$variant $({ $($field),* })? $(( $($part),* ))? => {
                        out.push($tag);
                        $($($field.put(out);)*)?
                        $($($part.put(out);)*)?
                    })*
                    _ => panic!("no trunk carries this {}", stringify!($name)),
                }
            }

            fn read(reader: &mut ByteReader<'a>) -> Result<Self, Undecodable> {
                match reader.u8()? {
                    $($tag => {
                        $($(let $field = Wire::read(reader)?;)*)?
                        $($(let $part = Wire::read(reader)?;)*)?
                        Ok($name::$variant $({ $($field),* })? $(( $($part),* ))?)
                    })*
                    _ => Err(Undecodable(stringify!($name))),
                }
            }
        }
    )*};
}

/// Types with functions of their own for both directions.
macro_rules! wire_with {
    ($($name:ty: |$value:ident, $out:ident| $put:expr, |$reader:ident| $read:expr;)*) => {$(
        impl<'a> Wire<'a> for $name {
            fn put(&self, $out: &mut Vec<u8>) {
                let $value = self;
                $put
            }

            fn read($reader: &mut ByteReader<'a>) -> Result<Self, Undecodable> {
                $read
            }
        }
    )*};
}

pub(crate) use {wire_enums, wire_structs, wire_with};

wire_with! {
    bool: |it, out| out.put_flag(*it), |reader| reader.flag();
    u16: |it, out| out.put_number((*it).into()), |reader| narrow(reader.number()?);
    u32: |it, out| out.put_number((*it).into()), |reader| reader.u32();
    u64: |it, out| out.put_number(*it), |reader| reader.number();
    usize: |it, out| out.put_number(*it as u64), |reader| narrow(reader.number()?);
    String: |it, out| out.put_str(it), |reader| reader.str().map(String::from);
    i32: |it, out| out.put_signed((*it).into()), |reader| narrow(reader.signed()?);
    Box<str>: |it, out| out.put_str(it), |reader| reader.str().map(Box::from);
    Arc<str>: |it, out| out.put_str(it), |reader| reader.str().map(Arc::from);
    &'static str: |it, out| out.put_str(it), |reader| static_text(reader.str()?);
    Box<[u8]>: |it, out| out.put_bytes(it), |reader| reader.bytes().map(Box::from);
    Arc<[u8]>: |it, out| out.put_bytes(it), |reader| reader.bytes().map(Arc::from);
    Cow<'a, [u8]>: |it, out| out.put_bytes(it), |reader| reader.bytes().map(Cow::from);
}

fn narrow<Wide, T: TryFrom<Wide>>(number: Wide) -> Result<T, Undecodable> {
    T::try_from(number).map_err(|_| Undecodable("number"))
}

/// A refusal names its limit by a constant of the leader's program.
fn static_text(text: &str) -> Result<&'static str, Undecodable> {
    static KNOWN: Mutex<BTreeSet<&'static str>> = Mutex::new(BTreeSet::new());
    let mut known = KNOWN.lock().unwrap_or_else(PoisonError::into_inner);
    if let Some(found) = known.get(text) {
        return Ok(found);
    }
    if known.len() >= STATIC_TEXTS_MAX || text.len() > STATIC_TEXT_BYTES_MAX {
        return Err(Undecodable("name of a limit"));
    }
    let kept: &'static str = Box::leak(text.into());
    known.insert(kept);
    Ok(kept)
}

impl<'a, T: Wire<'a>> Wire<'a> for Option<T> {
    fn put(&self, out: &mut Vec<u8>) {
        out.put_option(self.as_ref(), |out, value| value.put(out));
    }

    fn read(reader: &mut ByteReader<'a>) -> Result<Self, Undecodable> {
        reader.flag()?.then(|| T::read(reader)).transpose()
    }
}

impl<'a, T: Wire<'a>, E: Wire<'a>> Wire<'a> for Result<T, E> {
    fn put(&self, out: &mut Vec<u8>) {
        out.put_flag(self.is_ok());
        match self {
            Ok(value) => value.put(out),
            Err(error) => error.put(out),
        }
    }

    fn read(reader: &mut ByteReader<'a>) -> Result<Self, Undecodable> {
        match reader.flag()? {
            true => T::read(reader).map(Ok),
            false => E::read(reader).map(Err),
        }
    }
}

impl<'a, T: Wire<'a>> Wire<'a> for Vec<T> {
    fn put(&self, out: &mut Vec<u8>) {
        out.put_number(self.len() as u64);
        self.iter().for_each(|item| item.put(out));
    }

    fn read(reader: &mut ByteReader<'a>) -> Result<Self, Undecodable> {
        let count = reader.count()?;
        let mut items = Vec::with_capacity(count.min(PREPARED_ITEMS_MAX));
        for _ in 0..count {
            items.push(T::read(reader)?);
        }
        Ok(items)
    }
}

impl<'a, T: Wire<'a>> Wire<'a> for Box<T> {
    fn put(&self, out: &mut Vec<u8>) {
        T::put(self, out);
    }

    fn read(reader: &mut ByteReader<'a>) -> Result<Self, Undecodable> {
        T::read(reader).map(Box::new)
    }
}

impl<'a, A: Wire<'a>, B: Wire<'a>> Wire<'a> for (A, B) {
    fn put(&self, out: &mut Vec<u8>) {
        self.0.put(out);
        self.1.put(out);
    }

    fn read(reader: &mut ByteReader<'a>) -> Result<Self, Undecodable> {
        Ok((A::read(reader)?, B::read(reader)?))
    }
}
