//! Serialises a [`SmallVec`], for `#[serde(with = "small_vec")]`.
//!
//! Commands and decisions keep their short lists in such vectors, which need no heap allocation. Nearly every request
//! matches one policy with one or two limits, and each decision passes through the memory of every node several times.
//! An allocation for each list took a quarter of a batch's time.

use std::fmt;
use std::marker::PhantomData;

use serde::de::{SeqAccess, Visitor};
use serde::{Deserialize, Deserializer, Serialize, Serializer};
use smallvec::SmallVec;

pub(crate) fn serialize<T: Serialize, S: Serializer, const N: usize>(
    list: &SmallVec<T, N>,
    serializer: S,
) -> Result<S::Ok, S::Error> {
    list.as_slice().serialize(serializer)
}

/// Grows the list while it is read. smallvec's own reader would reserve memory for the length that the bytes claim.
pub(crate) fn deserialize<'de, T: Deserialize<'de>, D: Deserializer<'de>, const N: usize>(
    deserializer: D,
) -> Result<SmallVec<T, N>, D::Error> {
    struct SmallVecVisitor<T, const N: usize>(PhantomData<T>);

    impl<'de, T: Deserialize<'de>, const N: usize> Visitor<'de> for SmallVecVisitor<T, N> {
        type Value = SmallVec<T, N>;

        fn expecting(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
            f.write_str("a list")
        }

        fn visit_seq<A: SeqAccess<'de>>(self, mut list: A) -> Result<SmallVec<T, N>, A::Error> {
            let mut read = SmallVec::new();
            while let Some(item) = list.next_element()? {
                read.push(item);
            }
            Ok(read)
        }
    }

    deserializer.deserialize_seq(SmallVecVisitor(PhantomData))
}

/// One value as a list of one. With a second caller, the compiler would no longer inline the value's encoding into that of lists,
/// which costs each decision 3 % more instructions.
pub(crate) mod single {
    use serde::de::Error as _;

    use super::{Deserialize, Deserializer, Serialize, Serializer, SmallVec};

    pub fn serialize<T: Serialize + Clone, S: Serializer>(value: &T, serializer: S) -> Result<S::Ok, S::Error> {
        super::serialize(&SmallVec::<T, 1>::from([value.clone()]), serializer)
    }

    pub fn deserialize<'de, T: Deserialize<'de>, D: Deserializer<'de>>(deserializer: D) -> Result<T, D::Error> {
        let list = super::deserialize::<T, D, 1>(deserializer)?.into_inner();
        list.map(|[value]| value).map_err(|list| D::Error::invalid_length(list.len(), &"one value"))
    }
}
