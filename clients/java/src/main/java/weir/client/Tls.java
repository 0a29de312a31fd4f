package weir.client;

import java.io.EOFException;
import java.io.IOException;
import java.nio.ByteBuffer;
import java.util.List;
import javax.net.ssl.SNIHostName;
import javax.net.ssl.SSLContext;
import javax.net.ssl.SSLEngine;
import javax.net.ssl.SSLEngineResult;
import javax.net.ssl.SSLEngineResult.HandshakeStatus;
import javax.net.ssl.SSLEngineResult.Status;
import javax.net.ssl.SSLException;

/** TLS on a {@link Wire}. An SSLSocket would not do: its writes have no time limit. */
final class Tls {
  private final Wire wire;
  private final SSLEngine engine;
  private final ByteBuffer incoming; // both are ready to be read
  private final ByteBuffer plain;
  private final ByteBuffer outgoing;

  /** Shakes hands, and checks that the certificate names the host. */
  Tls(Wire wire, SSLContext context, String host, int port) throws IOException {
    this.wire = wire;
    engine = context.createSSLEngine(host, port);
    engine.setUseClientMode(true);
    var parameters = engine.getSSLParameters();
    parameters.setEndpointIdentificationAlgorithm("HTTPS");
    if (!Wire.isAddress(host)) {
      parameters.setServerNames(List.of(new SNIHostName(host.replaceAll("\\.$", ""))));
    }
    engine.setSSLParameters(parameters);
    int size = 2 * engine.getSession().getPacketBufferSize(); // some servers send larger records
    incoming = ByteBuffer.allocate(size).flip();
    plain = ByteBuffer.allocate(size).flip();
    outgoing = ByteBuffer.allocate(size);
    engine.beginHandshake();
    while (answerHandshake()) {
      if (!unwrap()) {
        throw new EOFException("the connection ended during the TLS handshake");
      }
    }
  }

  /** Adds at least one byte to the buffer. Returns false at the end of the stream. */
  boolean read(ByteBuffer into) throws IOException {
    while (!plain.hasRemaining()) {
      if (!unwrap()) {
        return false;
      }
      answerHandshake(); // the node may change its keys
    }
    int count = Math.min(plain.remaining(), into.remaining());
    into.put(plain.array(), plain.position(), count);
    plain.position(plain.position() + count);
    return true;
  }

  void write(ByteBuffer bytes) throws IOException {
    do {
      SSLEngineResult result = engine.wrap(bytes, outgoing.clear());
      if (result.bytesProduced() == 0 && bytes.hasRemaining()) {
        throw new SSLException("TLS takes no data: " + result);
      }
      wire.write(outgoing.flip());
    } while (bytes.hasRemaining());
  }

  boolean hasUnreadBytes() {
    return incoming.hasRemaining() || plain.hasRemaining();
  }

  /** Does this side's steps of a handshake. Returns whether it then waits for the node. */
  private boolean answerHandshake() throws IOException {
    while (true) {
      HandshakeStatus status = engine.getHandshakeStatus();
      switch (status) {
        case NEED_TASK -> engine.getDelegatedTask().run();
        case NEED_WRAP -> write(ByteBuffer.allocate(0));
        default -> {
          return status != HandshakeStatus.NOT_HANDSHAKING;
        }
      }
    }
  }

  /** Decrypts one record. Returns false at the end of the stream. */
  private boolean unwrap() throws IOException {
    while (true) {
      Status status = engine.unwrap(incoming, plain.compact()).getStatus();
      plain.flip();
      if (status == Status.BUFFER_OVERFLOW) {
        throw new SSLException("a TLS record is too large");
      }
      if (status != Status.BUFFER_UNDERFLOW) {
        return status == Status.OK;
      }
      try {
        if (!wire.read(incoming.compact())) {
          return false;
        }
      } finally {
        incoming.flip();
      }
    }
  }
}
