package weir.client;

/** The version that a namespace must have. Events that are stored with it get numbers. */
public final class Expect {
  /** Any version. */
  public static final Expect ANY = new Expect("any");

  /** Version 0: the namespace has never had a numbered event. */
  public static final Expect NONE = new Expect("none");

  /** Any version but 0. */
  public static final Expect EXISTS = new Expect("exists");

  final Object value;

  private Expect(Object value) {
    this.value = value;
  }

  /** Expects that the last numbered event has this number. */
  public static Expect version(long version) {
    return new Expect(version);
  }

  @Override
  public String toString() {
    return value.toString();
  }
}
