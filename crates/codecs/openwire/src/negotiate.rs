//! Negotiates the options of a connection.

use std::sync::Arc;

use crate::cache::CACHE_SLOTS_DEFAULT;
use crate::commands::WireFormatInfo;
use crate::map_text::MapText;
use crate::primitive::{
    OpenwireValue, OpenwireValueRef, PrimitiveLimits, PrimitiveMap, encode_map,
};
use crate::schema::Magic;
use crate::{JavaString, OpenwireMalformed};

/// The newest supported version.
pub const VERSION_MAX: i32 = 12;

/// The cache size that Java clients and brokers ask for.
const CACHE_SIZE_DEFAULT: i32 = 1024;

/// The map arrives before the peer has authenticated, so it must be small and flat.
const WIRE_FORMAT_LIMITS: PrimitiveLimits = PrimitiveLimits {
    entries_max: 64,
    nesting_max: 0,
    value_bytes_max: 512,
};

/// The contents of a [`WireFormatInfo`]. A missing key reads as false, 0 or `None`.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct WireFormatOptions {
    pub version: i32,
    pub stack_trace_enabled: bool,
    pub tight_encoding_enabled: bool,
    pub cache_enabled: bool,
    pub tcp_no_delay_enabled: bool,
    pub size_prefix_disabled: bool,
    /// Slots; 0 means the default of 16383.
    pub cache_size: i32,
    /// Bytes; 0 or less means no limit. Always send a positive value: clients derive their limit
    /// for inflated bodies from it.
    pub max_frame_size: i64,
    pub max_frame_size_enabled: bool,
    /// Milliseconds; 0 means no limit.
    pub max_inactivity_duration: i64,
    /// Milliseconds.
    pub max_inactivity_duration_initial_delay: i64,
    pub provider_name: Option<JavaString>,
    pub provider_version: Option<JavaString>,
    pub platform_details: Option<JavaString>,
    /// The virtual host that the client requests.
    pub host: Option<JavaString>,
}

impl WireFormatOptions {
    /// The options of a Java broker. `max_frame_size` is in bytes.
    pub fn broker(provider_version: &str, platform_details: &str, max_frame_size: i64) -> Self {
        Self {
            version: VERSION_MAX,
            stack_trace_enabled: true,
            tight_encoding_enabled: true,
            cache_enabled: true,
            tcp_no_delay_enabled: true,
            size_prefix_disabled: false,
            cache_size: CACHE_SIZE_DEFAULT,
            max_frame_size,
            max_frame_size_enabled: true,
            max_inactivity_duration: 30_000,
            max_inactivity_duration_initial_delay: 10_000,
            provider_name: Some("ActiveMQ".into()),
            provider_version: Some(provider_version.into()),
            platform_details: Some(platform_details.into()),
            host: None,
        }
    }

    /// Reads the WireFormatInfo of an untrusted peer.
    pub fn parse(info: &WireFormatInfo) -> Result<Self, OpenwireMalformed> {
        let mut options = Self {
            version: info.version,
            ..Self::default()
        };
        let Some(bytes) = &info.marshalled_properties else {
            return Ok(options);
        };
        for entry in PrimitiveMap::parse(bytes, WIRE_FORMAT_LIMITS)? {
            let (key, value) = entry?;
            match (key.as_bytes(), value) {
                (b"StackTraceEnabled", OpenwireValueRef::Bool(on)) => {
                    options.stack_trace_enabled = on
                }
                (b"TightEncodingEnabled", OpenwireValueRef::Bool(on)) => {
                    options.tight_encoding_enabled = on;
                }
                (b"CacheEnabled", OpenwireValueRef::Bool(on)) => options.cache_enabled = on,
                (b"TcpNoDelayEnabled", OpenwireValueRef::Bool(on)) => {
                    options.tcp_no_delay_enabled = on
                }
                (b"SizePrefixDisabled", OpenwireValueRef::Bool(on)) => {
                    options.size_prefix_disabled = on
                }
                (b"MaxFrameSizeEnabled", OpenwireValueRef::Bool(on)) => {
                    options.max_frame_size_enabled = on;
                }
                (b"CacheSize", OpenwireValueRef::Int(size)) => options.cache_size = size,
                (b"MaxFrameSize", OpenwireValueRef::Long(size)) => options.max_frame_size = size,
                (b"MaxInactivityDuration", OpenwireValueRef::Long(millis)) => {
                    options.max_inactivity_duration = millis;
                }
                // The key is misspelt in ActiveMQ.
                (b"MaxInactivityDurationInitalDelay", OpenwireValueRef::Long(millis)) => {
                    options.max_inactivity_duration_initial_delay = millis;
                }
                (b"ProviderName", OpenwireValueRef::String(text)) => {
                    options.provider_name = Some(text.to_owned());
                }
                (b"ProviderVersion", OpenwireValueRef::String(text)) => {
                    options.provider_version = Some(text.to_owned());
                }
                (b"PlatformDetails", OpenwireValueRef::String(text)) => {
                    options.platform_details = Some(text.to_owned());
                }
                (b"Host", OpenwireValueRef::String(text)) => options.host = Some(text.to_owned()),
                // Ignore unknown keys.
                (_, _) => {}
            }
        }
        Ok(options)
    }

    fn map_text(&self) -> MapText {
        // Only NMS clients have neither of these options and send no provider name.
        let is_nms = !self.tight_encoding_enabled
            && !self.stack_trace_enabled
            && self.provider_name.is_none();
        match is_nms {
            true => MapText::Modified,
            false => MapText::Standard,
        }
    }

    /// The frame to send.
    pub fn to_info(&self) -> WireFormatInfo {
        let mut entries: Vec<(JavaString, OpenwireValue)> = vec![
            (
                "StackTraceEnabled".into(),
                OpenwireValue::Bool(self.stack_trace_enabled),
            ),
            (
                "TightEncodingEnabled".into(),
                OpenwireValue::Bool(self.tight_encoding_enabled),
            ),
            (
                "CacheEnabled".into(),
                OpenwireValue::Bool(self.cache_enabled),
            ),
            (
                "TcpNoDelayEnabled".into(),
                OpenwireValue::Bool(self.tcp_no_delay_enabled),
            ),
            (
                "SizePrefixDisabled".into(),
                OpenwireValue::Bool(self.size_prefix_disabled),
            ),
            ("CacheSize".into(), OpenwireValue::Int(self.cache_size)),
            (
                "MaxFrameSize".into(),
                OpenwireValue::Long(self.max_frame_size),
            ),
            (
                "MaxFrameSizeEnabled".into(),
                OpenwireValue::Bool(self.max_frame_size_enabled),
            ),
            (
                "MaxInactivityDuration".into(),
                OpenwireValue::Long(self.max_inactivity_duration),
            ),
            (
                "MaxInactivityDurationInitalDelay".into(),
                OpenwireValue::Long(self.max_inactivity_duration_initial_delay),
            ),
        ];
        for (key, text) in [
            ("ProviderName", &self.provider_name),
            ("ProviderVersion", &self.provider_version),
            ("PlatformDetails", &self.platform_details),
            ("Host", &self.host),
        ] {
            if let Some(text) = text {
                entries.push((key.into(), OpenwireValue::String(text.clone())));
            }
        }
        let mut properties = Vec::new();
        encode_map(&entries, &mut properties);
        WireFormatInfo {
            magic: Magic,
            version: self.version,
            marshalled_properties: Some(Arc::from(properties)),
        }
    }
}

/// The options for both directions, known after both WireFormatInfos.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Negotiated {
    /// 1 to 12. The caller refuses peers below its own minimum.
    pub version: i32,
    pub tight_encoding: bool,
    /// Slots of the marshalling cache; `None` if there is no cache.
    pub cache_slots: Option<usize>,
    pub stack_traces: bool,
    pub tcp_no_delay: bool,
    /// Bytes of a frame without its size prefix; `usize::MAX` if neither side has a limit.
    pub frame_bytes_max: usize,
    /// How the peer decodes properties and the bodies of map messages.
    pub map_text: MapText,
    /// Milliseconds without received bytes after which the connection is dead; 0 means never.
    pub inactivity_millis_max: i64,
    /// Milliseconds before the first inactivity check.
    pub inactivity_initial_delay_millis: i64,
}

impl Negotiated {
    /// The encoding of stored records: version 12, loose, uncached.
    pub const CANONICAL: Self = Self {
        version: VERSION_MAX,
        tight_encoding: false,
        cache_slots: None,
        stack_traces: false,
        tcp_no_delay: false,
        frame_bytes_max: usize::MAX,
        map_text: MapText::Standard,
        inactivity_millis_max: 0,
        inactivity_initial_delay_millis: 0,
    };
}

/// Combines the options of both peers. The order of the arguments does not matter.
///
/// `size_prefix_disabled` is not supported. If it is never offered, the result is always false.
pub fn negotiate(ours: &WireFormatOptions, theirs: &WireFormatOptions) -> Negotiated {
    let cache_size = ours.cache_size.min(theirs.cache_size);
    let cache_slots = usize::try_from(cache_size)
        .ok()
        .filter(|&slots| slots > 0)
        .unwrap_or(CACHE_SLOTS_DEFAULT);
    let cache_enabled = ours.cache_enabled && theirs.cache_enabled;
    let frame_size = min_positive(ours.max_frame_size, theirs.max_frame_size);
    Negotiated {
        version: min_positive(ours.version.into(), theirs.version.into())
            .and_then(|version| i32::try_from(version).ok())
            .map_or(VERSION_MAX, |version| version.min(VERSION_MAX)),
        tight_encoding: ours.tight_encoding_enabled && theirs.tight_encoding_enabled,
        cache_slots: cache_enabled.then(|| cache_slots.min(CACHE_SLOTS_DEFAULT)),
        stack_traces: ours.stack_trace_enabled && theirs.stack_trace_enabled,
        tcp_no_delay: ours.tcp_no_delay_enabled && theirs.tcp_no_delay_enabled,
        frame_bytes_max: frame_size
            .and_then(|size| usize::try_from(size).ok())
            .unwrap_or(usize::MAX),
        map_text: ours.map_text().max(theirs.map_text()),
        inactivity_millis_max: ours
            .max_inactivity_duration
            .min(theirs.max_inactivity_duration)
            .max(0),
        inactivity_initial_delay_millis: ours
            .max_inactivity_duration_initial_delay
            .min(theirs.max_inactivity_duration_initial_delay)
            .max(0),
    }
}

/// The smaller of the positive values.
fn min_positive(ours: i64, theirs: i64) -> Option<i64> {
    [ours, theirs].into_iter().filter(|&value| value > 0).min()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn options_survive_the_wire() {
        let options = WireFormatOptions::broker("5.18.3", "Java", 100 * 1024 * 1024);
        assert_eq!(WireFormatOptions::parse(&options.to_info()), Ok(options));
    }

    #[test]
    fn missing_keys_are_off_and_values_that_make_no_sense_are_ignored() {
        let info = WireFormatInfo {
            version: 3,
            ..WireFormatInfo::default()
        };
        let theirs = WireFormatOptions::parse(&info).expect("no properties is fine");
        let ours = WireFormatOptions::broker("5.18.3", "Java", 1000);
        let agreed = negotiate(&ours, &theirs);
        assert_eq!(negotiate(&theirs, &ours), agreed);
        assert_eq!((agreed.version, agreed.frame_bytes_max), (3, 1000));
        assert_eq!((agreed.tight_encoding, agreed.cache_slots), (false, None));
        assert_eq!(agreed.inactivity_millis_max, 0);
        assert_eq!(agreed.map_text, MapText::Modified, "it could be NMS");

        let theirs = WireFormatOptions {
            version: 99,
            cache_size: 0,
            ..ours.clone()
        };
        let agreed = negotiate(&ours, &theirs);
        assert_eq!((agreed.version, agreed.cache_slots), (12, Some(16_383)));
        assert_eq!(agreed.map_text, MapText::Standard);
        let theirs = WireFormatOptions {
            version: -1,
            cache_size: 50,
            ..ours.clone()
        };
        let agreed = negotiate(&ours, &theirs);
        assert_eq!((agreed.version, agreed.cache_slots), (12, Some(50)));
    }

    #[test]
    fn a_hostile_map_is_refused() {
        let refused = |entries: &[(JavaString, OpenwireValue)]| {
            let mut properties = Vec::new();
            encode_map(entries, &mut properties);
            let marshalled_properties = Some(Arc::from(properties));
            let info = WireFormatInfo {
                magic: Magic,
                version: 12,
                marshalled_properties,
            };
            WireFormatOptions::parse(&info).expect_err("beyond a limit")
        };
        let many: Vec<_> = (0..65)
            .map(|n| (n.to_string().into(), OpenwireValue::Null))
            .collect();
        assert!(matches!(
            refused(&many),
            OpenwireMalformed::LimitExceeded { size: 65, .. }
        ));
        let long = [("Host".into(), OpenwireValue::String("h".repeat(513).into()))];
        assert!(matches!(
            refused(&long),
            OpenwireMalformed::LimitExceeded { size: 513, .. }
        ));
        let nested = [("Host".into(), OpenwireValue::Map(vec![]))];
        assert_eq!(refused(&nested), OpenwireMalformed::PrimitiveNotAllowed);
    }
}
