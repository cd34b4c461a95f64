//! The limits that a decoder checks before it allocates memory.

/// Largest frame, without size prefix, before the peer has authenticated. With
/// [`UNAUTHENTICATED_CACHE_BYTES_MAX`] and 2 KB of recent names, a connection uses less than 8 KB.
pub const UNAUTHENTICATED_FRAME_BYTES_MAX: usize = 5 * 1024;

/// Limit of the unmarshalling cache before the peer has authenticated. Until then it holds little
/// more than a connection id.
pub const UNAUTHENTICATED_CACHE_BYTES_MAX: usize = 1024;

/// Limit of the unmarshalling cache afterwards: its slots and their strings. All slots of a Java
/// client, with ids of 200 bytes, need less.
pub const CACHE_BYTES_MAX: usize = 8 << 20;

/// Longest plain string field in the loose encoding, whose length has 16 unsigned bits.
pub const LOOSE_STRING_BYTES_MAX: usize = 65_535;

/// Longest string in the tight encoding: clients refuse 32767 bytes and more.
pub const TIGHT_STRING_BYTES_MAX: usize = 32_766;

/// Array counts are signed 16-bit numbers.
pub const ARRAY_ELEMENTS_MAX: usize = 32_767;

/// Limits for the memory that a peer can make a decoder use, in addition to the frame itself.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct OpenwireLimits {
    /// Bytes of one string field.
    pub string_bytes_max: usize,
    /// Elements of one array field.
    pub array_elements_max: usize,
    /// Depth of nested structures. Each level needs about 30 KB of stack in an unoptimized build.
    /// The dispatch of an advisory about a message has five levels.
    pub nesting_max: usize,
    /// Depth of nested causes in a throwable.
    pub causes_max: usize,
    /// Stack frames of one throwable.
    pub stack_frames_max: usize,
}

impl Default for OpenwireLimits {
    fn default() -> Self {
        Self {
            string_bytes_max: LOOSE_STRING_BYTES_MAX,
            array_elements_max: 8_192,
            nesting_max: 12,
            causes_max: 32,
            stack_frames_max: 2_048,
        }
    }
}
