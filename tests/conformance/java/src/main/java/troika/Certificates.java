package troika;

import java.io.InputStream;
import java.io.OutputStream;
import java.nio.file.Files;
import java.nio.file.Path;
import java.security.KeyFactory;
import java.security.KeyStore;
import java.security.PrivateKey;
import java.security.cert.Certificate;
import java.security.cert.CertificateFactory;
import java.security.spec.PKCS8EncodedKeySpec;
import java.util.Base64;
import javax.net.ssl.*;

/** Certificates in PEM format for Java's TLS. {@code tls=} names their directory. */
public final class Certificates {
  public static final String STORE_PASSWORD = "any-password";
  private static final char[] PASSWORD = STORE_PASSWORD.toCharArray();

  private final Path directory;

  public Certificates(Scenario s) {
    this(Path.of(s.arg("tls")));
  }

  public Certificates(Path directory) {
    this.directory = directory;
  }

  public String file(String name) {
    return directory.resolve(name).toString();
  }

  /** Trusts the authority of the server. */
  public TrustManager[] trust() throws Exception {
    TrustManagerFactory factory = TrustManagerFactory.getInstance("PKIX");
    factory.init(trustStore());
    return factory.getTrustManagers();
  }

  /** The certificate of a client, and its key. */
  public KeyManager[] keys(String client) throws Exception {
    KeyManagerFactory factory = KeyManagerFactory.getInstance("PKIX");
    factory.init(keyStore(client), PASSWORD);
    return factory.getKeyManagers();
  }

  /** Writes {@code trust.p12}, and {@code server.p12} with the key of the server. */
  public void writeStores() throws Exception {
    try (OutputStream trust = Files.newOutputStream(directory.resolve("trust.p12"));
        OutputStream server = Files.newOutputStream(directory.resolve("server.p12"))) {
      trustStore().store(trust, PASSWORD);
      keyStore("server").store(server, PASSWORD);
    }
  }

  private KeyStore trustStore() throws Exception {
    KeyStore store = empty();
    store.setCertificateEntry("ca", certificate("ca"));
    return store;
  }

  private KeyStore keyStore(String client) throws Exception {
    String pem = Files.readString(directory.resolve(client + "-key.pem"));
    byte[] der = Base64.getMimeDecoder().decode(pem.replaceAll("-----[A-Z ]+-----", ""));
    PrivateKey key = KeyFactory.getInstance("EC").generatePrivate(new PKCS8EncodedKeySpec(der));
    KeyStore store = empty();
    store.setKeyEntry("client", key, PASSWORD, new Certificate[] {certificate(client)});
    return store;
  }

  private static KeyStore empty() throws Exception {
    KeyStore store = KeyStore.getInstance("PKCS12");
    store.load(null, null);
    return store;
  }

  private Certificate certificate(String name) throws Exception {
    try (InputStream pem = Files.newInputStream(directory.resolve(name + ".pem"))) {
      return CertificateFactory.getInstance("X.509").generateCertificate(pem);
    }
  }
}
