package weir.client;

import static java.util.Objects.requireNonNull;

import java.io.IOException;
import java.io.InputStream;
import java.net.URI;
import java.net.URISyntaxException;
import java.nio.file.Files;
import java.nio.file.Path;
import java.security.GeneralSecurityException;
import java.security.KeyStore;
import java.security.cert.CertificateFactory;
import java.time.Duration;
import java.util.Arrays;
import java.util.Collections;
import java.util.List;
import java.util.UUID;
import java.util.function.Supplier;
import javax.net.ssl.KeyManager;
import javax.net.ssl.KeyManagerFactory;
import javax.net.ssl.SSLContext;
import javax.net.ssl.TrustManager;
import javax.net.ssl.TrustManagerFactory;

/** The settings of a {@link WeirClient}. */
public final class WeirClientBuilder {
  private final List<String> nodes;
  private Supplier<String> token = () -> null;
  private long timeoutMillis = 30_000;
  private boolean isTokenConstant = true;
  private int maxConnections = 32;
  private SSLContext tls;
  private TrustManager[] trustManagers;
  private KeyManager[] keyManagers;
  private String cluster;

  WeirClientBuilder(String... urls) {
    if (urls.length == 0) {
      throw new IllegalArgumentException("pass the URL of at least one node");
    }
    nodes = Arrays.stream(urls).map(WeirClientBuilder::checkUrl).distinct().toList();
  }

  /** Sends this token. Null means no token. */
  public WeirClientBuilder token(String secret) {
    token = () -> secret;
    isTokenConstant = true;
    return this;
  }

  /**
   * Gets the token from the supplier at first use, and again when a node refuses it. An exception
   * of the supplier ends the call that needed the token. Tails and workers instead ask again. The
   * supplier runs in a thread of its own, which is interrupted after the timeout. Its calls overlap
   * only if a call ignores that interrupt for a further timeout.
   */
  public WeirClientBuilder token(Supplier<String> supplier) {
    token = requireNonNull(supplier);
    isTokenConstant = false;
    return this;
  }

  /** Sets for about how long a call tries the nodes. The default is 30 seconds. */
  public WeirClientBuilder timeout(Duration timeout) {
    if (timeout.toMillis() <= 0) {
      throw new IllegalArgumentException("the timeout must be at least a millisecond");
    }
    timeoutMillis = Math.min(timeout.toMillis(), Attempts.FOREVER);
    return this;
  }

  /**
   * Sets the most requests at a node at once; other calls wait. The default is 32. Tails, workers,
   * repeats of plain produces, and requests that wait for replicas or a cursor do not count.
   */
  public WeirClientBuilder maxConnections(int count) {
    if (count < 1) {
      throw new IllegalArgumentException("maxConnections must be at least 1");
    }
    maxConnections = count;
    return this;
  }

  /** Uses only nodes of this cluster. By default, the first node that answers decides. */
  public WeirClientBuilder cluster(UUID uuid) {
    cluster = uuid.toString();
    return this;
  }

  /** Uses this context for https URLs, instead of the JVM's default. */
  public WeirClientBuilder sslContext(SSLContext context) {
    tls = requireNonNull(context);
    return this;
  }

  /** Trusts only the certificates in this PEM file. */
  public WeirClientBuilder trustedCertificates(Path file) throws IOException {
    try (InputStream in = Files.newInputStream(file)) {
      var store = KeyStore.getInstance(KeyStore.getDefaultType());
      store.load(null, null);
      for (var certificate : CertificateFactory.getInstance("X.509").generateCertificates(in)) {
        store.setCertificateEntry("ca-" + store.size(), certificate);
      }
      if (store.size() == 0) {
        throw new IOException(file + " has no certificates");
      }
      var trust = TrustManagerFactory.getInstance(TrustManagerFactory.getDefaultAlgorithm());
      trust.init(store);
      trustManagers = trust.getTrustManagers();
      tls = null;
      return this;
    } catch (GeneralSecurityException e) {
      throw new IOException("cannot read the certificates in " + file, e);
    }
  }

  /** Logs in over https with the certificate and the key in this PKCS #12 file. */
  public WeirClientBuilder clientCertificate(Path file, char[] password) throws IOException {
    try (InputStream in = Files.newInputStream(file)) {
      var store = KeyStore.getInstance("PKCS12");
      store.load(in, requireNonNull(password));
      var keys = KeyManagerFactory.getInstance(KeyManagerFactory.getDefaultAlgorithm());
      keys.init(store, password);
      for (String alias : Collections.list(store.aliases())) {
        if (store.getCertificateChain(alias) != null) {
          keyManagers = keys.getKeyManagers();
          return this;
        }
      }
      throw new IOException("it has no certificate with a key");
    } catch (GeneralSecurityException | IOException e) {
      throw new IOException("cannot use " + file + " as a PKCS #12 file: " + e, e);
    }
  }

  /** Returns the client, without contacting a node. */
  public WeirClient build() {
    SSLContext context = context();
    List<Node> all = nodes.stream().map(url -> new Node(url, context, maxConnections)).toList();
    var tokens = new Tokens(token, isTokenConstant, timeoutMillis);
    return new WeirClient(
        new Cluster(all, tokens, new Identity(cluster), timeoutMillis, maxConnections));
  }

  /** Returns null for the JVM's default. */
  private SSLContext context() {
    if (tls != null && keyManagers != null) {
      throw new IllegalArgumentException(
          "sslContext excludes clientCertificate: give the certificate to that context");
    }
    if (keyManagers != null && !nodes.stream().allMatch(url -> url.startsWith("https:"))) {
      throw new IllegalArgumentException("clientCertificate needs https URLs");
    }
    if (tls != null || (keyManagers == null && trustManagers == null)) {
      return tls;
    }
    try {
      var context = SSLContext.getInstance("TLS");
      context.init(keyManagers, trustManagers, null);
      return context;
    } catch (GeneralSecurityException e) {
      throw new IllegalStateException("this JVM has no TLS", e);
    }
  }

  private static String checkUrl(String url) {
    try {
      if (url.matches("https?://[^@?#]+") && new URI(url).getHost() != null) {
        return url.replaceAll("/+$", "");
      }
    } catch (URISyntaxException ignored) {
      // Its message quotes the URL, which may contain a token.
    }
    throw new IllegalArgumentException(
        "a node's URL looks like http://localhost:3000, with no user, query or '_' in its host");
  }
}
