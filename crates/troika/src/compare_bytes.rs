//! Replaces `memcmp` and `bcmp` of the static binary's C library, which compare one byte at a time. Each message
//! needs several comparisons of names and ids.

// The compiler calls these functions by their names in C.
#![allow(unsafe_code)]

use std::ffi::c_int;

/// It must not use `==` or `cmp` of slices, which call it.
#[inline(always)]
fn compare(left: &[u8], right: &[u8]) -> c_int {
    let ((left_words, left_tail), (right_words, right_tail)) =
        (left.as_chunks::<8>(), right.as_chunks::<8>());
    for (left, right) in left_words.iter().zip(right_words) {
        let (left, right) = (u64::from_be_bytes(*left), u64::from_be_bytes(*right));
        if left != right {
            return if left < right { -1 } else { 1 };
        }
    }
    let mut pairs = left_tail.iter().zip(right_tail);
    let different = pairs.find(|(left, right)| left != right);
    different.map_or(0, |(left, right)| c_int::from(*left) - c_int::from(*right))
}

/// # Safety
/// Unless `count` is 0, both must point to so many bytes.
#[cfg(target_env = "musl")]
#[unsafe(no_mangle)]
unsafe extern "C" fn memcmp(left: *const u8, right: *const u8, count: usize) -> c_int {
    if count == 0 {
        return 0;
    }
    // SAFETY: the caller's promise.
    let bytes = |start| unsafe { std::slice::from_raw_parts(start, count) };
    compare(bytes(left), bytes(right))
}

/// # Safety
/// As for [`memcmp`].
#[cfg(target_env = "musl")]
#[unsafe(no_mangle)]
unsafe extern "C" fn bcmp(left: *const u8, right: *const u8, count: usize) -> c_int {
    if count == 0 {
        return 0;
    }
    // SAFETY: the caller's promise. A call of `memcmp` could become one of this function.
    let bytes = |start| unsafe { std::slice::from_raw_parts(start, count) };
    compare(bytes(left), bytes(right))
}

#[cfg(test)]
mod tests {
    #[test]
    fn the_first_difference_decides() {
        for length in 1..20 {
            for (first, second) in (0..length).flat_map(|a| (0..length).map(move |b| (a, b))) {
                let (mut left, mut right) = (vec![7; length], vec![7; length]);
                (left[first], right[second]) = (200, 200);
                let order = super::compare(&left, &right).cmp(&0);
                assert_eq!(order, left.cmp(&right), "{left:?} {right:?}");
            }
        }
    }
}
