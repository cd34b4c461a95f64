package troika;

import java.nio.charset.StandardCharsets;
import javax.transaction.xa.Xid;

/** An Xid whose global id is a text. */
public record BranchId(int format, String name) implements Xid {
  /** The same Xid as one that a broker has returned. */
  public static BranchId of(Xid xid) {
    return new BranchId(xid.getFormatId(), new String(xid.getGlobalTransactionId(), StandardCharsets.UTF_8));
  }

  @Override
  public int getFormatId() {
    return format;
  }

  @Override
  public byte[] getGlobalTransactionId() {
    return name.getBytes(StandardCharsets.UTF_8);
  }

  @Override
  public byte[] getBranchQualifier() {
    return new byte[] {0, -1};
  }
}
