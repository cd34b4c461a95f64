use super::*;

/// Reads `NAME=VALUE` words. `~` stands for `OTEL_EXPORTER_OTLP_`.
pub(crate) fn read(words: &str) -> (Option<SpanSettings>, Vec<String>) {
    let words = words.replace('~', "OTEL_EXPORTER_OTLP_");
    let variables = words.split(' ').filter_map(|word| word.split_once('='));
    SpanSettings::read(variables.map(|(name, value)| (name.into(), value.into())))
}

#[test]
fn the_url_follows_the_specification() {
    for (words, url) in [
        ("~ENDPOINT=http://c:4318", "http://c:4318/v1/traces"),
        ("~ENDPOINT=https://c/base/\r\n", "https://c/base/v1/traces"),
        (
            "~ENDPOINT=http://[::1]:9?k=v",
            "http://[::1]:9/v1/traces?k=v",
        ),
        ("~ENDPOINT=http://a ~TRACES_ENDPOINT=http://b", "http://b/"),
        ("~TRACES_ENDPOINT=http://b/t/ ~ENDPOINT=", "http://b/t/"),
        (
            "OTEL_TRACES_EXPORTER=otlp",
            "http://localhost:4318/v1/traces",
        ),
        (
            "OTEL_TRACES_EXPORTER=OTLP ~PROTOCOL=grpc",
            "http://localhost:4317*",
        ),
        ("~PROTOCOL=grpc ~ENDPOINT=c:4317", "https://c:4317*"),
        ("~PROTOCOL=grpc ~ENDPOINT=c:1 ~INSECURE=True", "http://c:1*"),
        (
            "~PROTOCOL=grpc ~ENDPOINT=https://c ~INSECURE=true",
            "https://c*",
        ),
        (
            "~PROTOCOL=x ~TRACES_PROTOCOL=grpc ~ENDPOINT=http://c/a",
            "http://c*",
        ),
    ] {
        let (settings, warnings) = read(words);
        let found = settings.unwrap().url.to_string();
        assert_eq!(found.replace(GRPC_METHOD, "*"), url, "{words}");
        assert_eq!(warnings, [""; 0], "{words}");
    }
}

#[test]
fn nothing_is_exported_unless_it_is_asked_for() {
    for (words, warnings) in [
        ("", 0),
        (
            "OTEL_SERVICE_NAME=s OTEL_BSP_SCHEDULE_DELAY=x ~ENDPOINT=",
            0,
        ),
        ("~METRICS_ENDPOINT=http://c", 0),
        ("~ENDPOINT=http://c OTEL_SDK_DISABLED=TRUE", 0),
        ("~ENDPOINT=http://c OTEL_TRACES_EXPORTER=none", 0),
        ("~ENDPOINT=http://c OTEL_TRACES_SAMPLER=always_off", 0),
        ("~ENDPOINT=http://c OTEL_TRACES_EXPORTER=zipkin", 1),
        ("~ENDPOINT=c:4318", 1),
        ("~ENDPOINT=ftp://c", 1),
        ("~ENDPOINT=http://c:99999", 1),
        ("~ENDPOINT=http://user:secret@c", 1),
        ("~ENDPOINT=http://c:secret@c:1", 1),
    ] {
        let (settings, found) = read(words);
        assert!(settings.is_none(), "{words}");
        assert_eq!(found.len(), warnings, "{words}: {found:?}");
        assert!(!found.concat().contains("secret"));
    }
}

#[test]
fn a_wrong_or_unsupported_value_is_named_and_ignored() {
    for (word, named) in [
        ("OTEL_SDK_DISABLED=1", "OTEL_SDK_DISABLED"),
        ("~PROTOCOL=http/json", "http/protobuf, grpc"),
        ("~COMPRESSION=zstd", "gzip, none"),
        ("~TIMEOUT=10s", "a number"),
        ("OTEL_BSP_MAX_QUEUE_SIZE=0", "from 1"),
        ("OTEL_BSP_MAX_EXPORT_BATCH_SIZE=4096", "to 2048"),
        ("OTEL_BSP_SCHEDULE_DELAY=-1", "from 0"),
        ("OTEL_TRACES_SAMPLER=xray", "traceidratio"),
        ("OTEL_TRACES_SAMPLER=always_on", "only messages"),
        (
            "OTEL_TRACES_SAMPLER=traceidratio OTEL_TRACES_SAMPLER_ARG=NaN",
            "0 to 1",
        ),
        ("OTEL_TRACES_EXPORTER=console,otlp", "console"),
        ("~HEADERS=secret", "entry 1"),
        ("~HEADERS=,a=secret%0A", "entry 2"),
        ("~CERTIFICATE=ca.pem", "not https"),
        ("OTEL_PROPAGATORS=b3", "OTEL_PROPAGATORS"),
        ("OTEL_METRICS_EXPORTER=otlp", "OTEL_METRICS_EXPORTER"),
        ("OTEL_SPAN_EVENT_COUNT_LIMIT=1", "not supported"),
    ] {
        let (settings, warnings) = read(&format!("~ENDPOINT=http://c {word}"));
        let it = settings.unwrap();
        assert!(
            matches!(&warnings[..], [one] if one.contains(named)),
            "{word}: {warnings:?}"
        );
        assert!(!warnings[0].contains("secret"));
        assert_eq!((it.protocol, it.is_compressed), (OtlpProtocol::Http, false));
        assert_eq!((it.queue_spans, it.batch_spans, it.ratio), (2048, 512, 1.0));
        let times = [it.request_timeout, it.batch_timeout, it.delay];
        assert_eq!(times.map(|time| time.as_secs()), [10, 30, 5]);
        assert!(it.headers.is_empty());
    }
}

#[test]
fn each_variable_has_its_effect() {
    let (settings, warnings) = read(
        "~ENDPOINT=https://c ~HEADERS=x=1 ~TRACES_HEADERS=Authorization=Basic%20YQ==,b=2, ~COMPRESSION=GZIP \
         ~TIMEOUT=0 ~CERTIFICATE=ca ~CLIENT_CERTIFICATE=own ~CLIENT_KEY=key OTEL_BSP_MAX_QUEUE_SIZE=100 \
         OTEL_RESOURCE_ATTRIBUTES=service.name=lost,zone=a%2Cb OTEL_SERVICE_NAME=orders OTEL_BSP_SCHEDULE_DELAY=7 \
         OTEL_TRACES_SAMPLER=traceidratio OTEL_TRACES_SAMPLER_ARG=0.25 OTEL_BSP_EXPORT_TIMEOUT=9 \
         OTEL_PROPAGATORS=tracecontext,baggage OTEL_LOGS_EXPORTER=none OTEL_METRIC_EXPORT_INTERVAL=1 HOME=/",
    );
    let it = settings.unwrap();
    assert_eq!(warnings, [""; 0]);
    assert_eq!(it.headers.len(), 2);
    assert_eq!(it.headers["authorization"], "Basic YQ==");
    let files = [it.files.ca, it.files.certificate, it.files.key];
    assert_eq!(files.map(Option::unwrap), ["ca", "own", "key"]);
    let times = [it.request_timeout, it.batch_timeout, it.delay];
    assert_eq!(
        times.map(|time| time.as_millis() as u64),
        [LONGEST_MS, 9, 7]
    );
    assert_eq!((it.queue_spans, it.batch_spans), (100, 100));
    assert_eq!((it.ratio, it.is_compressed), (0.25, true));
    assert_eq!(Vec::from_iter(it.resource.values()), ["orders", "a,b"]);
}
