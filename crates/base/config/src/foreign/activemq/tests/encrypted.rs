//! Jasypt 1.9.3 has made all values in `ENC(…)`, with the password `activemq`.

use super::*;

const USER: &str = "<broker><plugins><simpleAuthenticationPlugin><users>\
    <authenticationUser username='ann' password='${secret}'/></users></simpleAuthenticationPlugin></plugins></broker>";
const FROM_VARIABLE: &str =
    "<property name='passwordEnvName' value='ACTIVEMQ_ENCRYPTION_PASSWORD'/>";
const RANDOM_IV: &str =
    "<property name='ivGenerator'><bean class='org.jasypt.iv.RandomIvGenerator'/></property>";
const DES: &str = "jJMhoHFVlANgzdG0MfXoUA==";

fn with_config(properties: &str) -> String {
    format!(
        "<beans><bean id='c' class='org.jasypt.encryption.pbe.config.EnvironmentStringPBEConfig'>{properties}</bean>\
         <bean id='e' class='org.jasypt.encryption.pbe.StandardPBEStringEncryptor'>\
         <property name='config' ref='c'/></bean>\
         <bean class='org.jasypt.spring4.properties.EncryptablePropertyPlaceholderConfigurer'>\
         <constructor-arg ref='e'/><property name='location' value='file:${{activemq.conf}}/enc'/></bean>\
         {USER}</beans>"
    )
}

fn property(name: &str, value: &str) -> String {
    format!("<property name='{name}' value='{value}'/>")
}

fn password(config: &ServerConfig) -> &str {
    match &config.users[0].password {
        Some(crate::PasswordConfig::Clear(text)) => text,
        other => panic!("{other:?}"),
    }
}

#[test]
fn placeholders_are_decrypted_with_each_algorithm() {
    let zero_salt = property(
        "saltGeneratorClassName",
        "org.jasypt.salt.ZeroSaltGenerator",
    );
    let hexadecimal = property("stringOutputType", "hexadecimal");
    let seven = property("keyObtentionIterations", "7");
    #[rustfmt::skip]
    let cases = [
        ("PBEWithMD5AndDES", "", DES),
        ("PBEWithMD5AndDES", RANDOM_IV, "eGugrH6b3NCSi5jlk5twbnFU3vxvIZAy"),
        ("PBEWithMD5AndDES", &zero_salt, "I0+gzYiJU+w="),
        ("PBEWithMD5AndDES", &hexadecimal, "FDF3BBED5C7B47A8199C394772ADC1C3"),
        ("PBEWithMD5AndDES", &seven, "kHoB7j1sS5wrHgJFn787YA=="),
        ("PBEWithMD5AndTripleDES", "", "7rUz5x/XaL2iWDjh8Vu+Mg=="),
        ("PBEWithMD5AndTripleDES", RANDOM_IV, "XF+6QUxS3libEUL33O2EYnprenBqH2WY"),
        ("PBEWithMD5AndTripleDES", &zero_salt, "lZFySwzmbfc="),
        ("PBEWithSHA1AndDESede", "", "3sAWnzFw/I8lKE8Jjj34Dg=="),
        ("PBEWITHSHA1ANDDESEDE", RANDOM_IV, "RNZ1jx5WfS9l4cmJorpTz1bHF8KrklmB"),
        ("PBEWithHmacSHA1AndAES_128", RANDOM_IV, "9IMx5sUQ8kDBlkMFaM69ksWLCUP07DEAIuD09CAAIWUMbVW+TTOta8EOKcVbTVae"),
        ("PBEWithHmacSHA224AndAES_256", RANDOM_IV, "g7aV2NbQcia4XTAP+9kztMH0h+ibCr+XUf8f1ndtb6nfoleCYdcWTKiXmY3P5Fz+"),
        ("PBEWITHHMACSHA256ANDAES_256", RANDOM_IV, "5YEfyCEruAEGslJbpZOudsXQqitWMESsCxFEc33mjZoC7/jARSIJz24DCr8qNZUY"),
        ("PBEWithHmacSHA384AndAES_128", RANDOM_IV, "tJZX0C5dmTSbW031NJK5g1ivyei8wu50ZNLMSrGvsSCCQObpFndifaSe7VJhpnwT"),
        ("PBEWITHHMACSHA512ANDAES_256", RANDOM_IV, "gFtrmyEmwfLalkfo24i3FPbuUsWhT28sUOYUDJh7GUCwq7Wsk/UDtEAmjzuOrw7E"),
    ];
    for (algorithm, more, value) in cases {
        let xml = with_config(&(property("algorithm", algorithm) + FROM_VARIABLE + more));
        let found = config(&xml, &[("enc", &format!("secret=ENC({value})"))]);
        assert_eq!(password(&found), "sésame", "{algorithm} {more}");
    }
}

#[test]
fn the_values_that_activemq_ships_are_decrypted() {
    for (value, clear) in [
        ("mYRkg+4Q4hua1kvpCCI2hg==", "manager"),
        ("Cf3Jf3tM+UrSOoaKU50od5CuBa8rxjoL", "password"),
    ] {
        let file = format!("secret=ENC({value})  \r\n");
        let found = config(&with_config(FROM_VARIABLE), &[("enc", &file)]);
        assert_eq!(password(&found), clear);
    }
}

#[test]
fn what_prevents_the_decryption_is_named_if_the_value_is_needed() {
    let other_variable = property("passwordEnvName", "OTHER");
    let other_algorithm = property("algorithm", "PBEWithSHA1AndRC2_40") + FROM_VARIABLE;
    let slow = property("keyObtentionIterations", "2000000000") + FROM_VARIABLE;
    for (properties, value, expected) in [
        (
            &*property("password", "sesame"),
            DES,
            "secret: the password or the algorithm",
        ),
        (&other_variable, DES, "needs the environment variable OTHER"),
        (&other_algorithm, DES, "only the algorithms"),
        (&slow, DES, "from 1 to 1000000"),
        ("", DES, "has no password"),
        (FROM_VARIABLE, "jJMhoHFVlA==", "is damaged"),
    ] {
        let xml = with_config(properties);
        let text = refusal(&xml, &[("enc", &format!("secret=ENC({value})"))]);
        assert!(text.contains(expected), "{text}");
        let unused = format!("secret=a\nother=ENC({value})");
        assert_eq!(password(&config(&xml, &[("enc", &unused)])), "a");
    }
    let script = [
        ("enc", &*format!("secret=ENC({DES})")),
        ("/b/bin/env", "export OTHER='activemq'"),
    ];
    assert_eq!(
        password(&config(&with_config(&other_variable), &script)),
        "sésame"
    );
}

#[test]
fn jaas_decrypts_the_passwords_of_users_if_it_is_told_to() {
    let xml = with_plugins("<jaasAuthenticationPlugin configuration='shop'/>");
    let aes = "5YEfyCEruAEGslJbpZOudsXQqitWMESsCxFEc33mjZoC7/jARSIJz24DCr8qNZUY";
    let login = |options: &str| {
        format!("shop {{ org.apache.activemq.jaas.PropertiesLoginModule required {options}; }};")
    };
    for (options, value) in [
        ("decrypt=true", DES),
        ("decrypt=true algorithm=PBEWITHHMACSHA256ANDAES_256", aes),
    ] {
        let users = format!("ann=ENC({value})");
        let mut files = [
            ("login.config", &*login(options)),
            ("user", &users),
            ("group", ""),
        ];
        assert_eq!(password(&config(&xml, &files)), "sésame");
        let without = login("");
        files[0].1 = &without;
        assert!(refusal(&xml, &files).contains("decrypt=true"));
    }
}
