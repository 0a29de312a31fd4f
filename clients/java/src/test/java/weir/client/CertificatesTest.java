package weir.client;

import static org.junit.jupiter.api.Assertions.assertThrows;
import static org.junit.jupiter.api.Assertions.assertTrue;

import java.io.IOException;
import java.nio.file.Files;
import java.nio.file.Path;
import java.security.KeyStore;
import javax.net.ssl.SSLContext;
import org.junit.jupiter.api.Test;
import org.junit.jupiter.api.io.TempDir;

/** Mistakes with a client certificate. The shared scenarios log in with one. */
class CertificatesTest {
  private static final char[] PASSWORD = "secret".toCharArray();

  private final WeirClientBuilder builder = WeirClient.builder("https://localhost");

  @Test
  void fileWithoutAKeyIsRefused(@TempDir Path folder) throws Exception {
    Path file = folder.resolve("empty.p12");
    var store = KeyStore.getInstance("PKCS12");
    store.load(null, null);
    try (var out = Files.newOutputStream(file)) {
      store.store(out, PASSWORD);
    }
    var error = assertThrows(IOException.class, () -> builder.clientCertificate(file, PASSWORD));
    assertTrue(error.getMessage().contains("no certificate with a key"), error.getMessage());
  }

  private static Path makeCertificate(Path folder) throws Exception {
    String line = "keytool -genkeypair -keyalg EC -dname CN=s7 -storepass secret -keystore s7.p12";
    String[] command = line.split(" ");
    command[0] = Path.of(System.getProperty("java.home"), "bin", "keytool").toString();
    new ProcessBuilder(command).directory(folder.toFile()).start().waitFor();
    return folder.resolve("s7.p12");
  }

  @Test
  void certificateNeedsHttps(@TempDir Path folder) throws Exception {
    var mixed = WeirClient.builder("https://localhost", "http://localhost");
    mixed.clientCertificate(makeCertificate(folder), PASSWORD);
    var error = assertThrows(IllegalArgumentException.class, mixed::build);
    assertTrue(error.getMessage().contains("https"), error.getMessage());
  }

  @Test
  void certificateDoesNotReplaceTheContextOfTheApplication(@TempDir Path folder) throws Exception {
    builder.clientCertificate(makeCertificate(folder), PASSWORD).build().close();
    builder.sslContext(SSLContext.getDefault());
    assertThrows(IllegalArgumentException.class, builder::build);
  }
}
