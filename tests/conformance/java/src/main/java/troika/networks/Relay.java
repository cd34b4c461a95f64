package troika.networks;

import java.io.IOException;
import java.net.InetAddress;
import java.net.ServerSocket;
import java.net.Socket;
import java.util.Set;
import java.util.concurrent.ConcurrentHashMap;
import java.util.concurrent.atomic.AtomicLong;

/** Passes the connections of a bridge to its peer. It counts their bytes, and can lose some. */
final class Relay implements AutoCloseable {
  /** Bytes that were passed or lost, in both directions. */
  final AtomicLong bytes = new AtomicLong();
  /** Connections that one of the brokers has closed, or that were cut. */
  final AtomicLong ended = new AtomicLong();

  private final ServerSocket listener;
  private final Set<Socket> toDialler = ConcurrentHashMap.newKeySet();
  private final Set<Socket> toAcceptor = ConcurrentHashMap.newKeySet();
  private final Set<Socket> deaf = ConcurrentHashMap.newKeySet();
  private boolean isRefusing;

  Relay(int port, int peerPort) throws IOException {
    listener = new ServerSocket(port, 0, InetAddress.getByName(Member.HOST));
    new Thread(() -> {
      while (!listener.isClosed()) {
        accept(peerPort);
      }
    }).start();
  }

  private void accept(int peerPort) {
    Socket dialler = null;
    try {
      dialler = listener.accept();
      join(dialler, new Socket(Member.HOST, peerPort));
    } catch (IOException e) {
      end(dialler);
    }
  }

  private synchronized void join(Socket dialler, Socket acceptor) {
    if (isRefusing) {
      end(dialler);
      end(acceptor);
      return;
    }
    toDialler.add(dialler);
    toAcceptor.add(acceptor);
    new Thread(() -> pass(dialler, acceptor)).start();
    new Thread(() -> pass(acceptor, dialler)).start();
  }

  private void pass(Socket from, Socket to) {
    byte[] buffer = new byte[8192];
    try {
      to.setTcpNoDelay(true);
      for (int count; (count = from.getInputStream().read(buffer)) > 0; bytes.addAndGet(count)) {
        if (!deaf.contains(to)) {
          to.getOutputStream().write(buffer, 0, count);
        }
      }
    } catch (IOException e) {
      // The same as the end of the stream.
    }
    end(from);
    end(to);
  }

  private void end(Socket socket) {
    if (socket == null) {
      return;
    }
    if (toDialler.remove(socket)) {
      ended.incrementAndGet();
    }
    toAcceptor.remove(socket);
    try {
      socket.close();
    } catch (IOException e) {
      throw new IllegalStateException(e);
    }
  }

  /** From now on, one side of the current connections receives nothing. 0 is the broker that has dialled. */
  void deafen(int role) {
    deaf.addAll(role == 0 ? toDialler : toAcceptor);
  }

  /** Closes the current connections, and all new ones while {@code isOn}. */
  synchronized void refuse(boolean isOn) {
    isRefusing = isOn;
    cut();
  }

  /** Closes the current connections. */
  void cut() {
    toDialler.forEach(this::end);
  }

  @Override
  public void close() throws IOException {
    listener.close();
    cut();
  }
}
