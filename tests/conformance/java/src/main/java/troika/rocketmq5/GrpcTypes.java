package troika.rocketmq5;

import apache.rocketmq.v2.MQDomain;
import apache.rocketmq.v2.MQService;
import java.nio.file.Files;
import java.nio.file.Path;
import java.util.HashMap;
import java.util.Locale;
import java.util.Map;
import java.util.regex.Matcher;
import java.util.regex.Pattern;
import org.apache.rocketmq.shaded.com.google.protobuf.Descriptors.Descriptor;
import org.apache.rocketmq.shaded.com.google.protobuf.Descriptors.EnumDescriptor;
import org.apache.rocketmq.shaded.com.google.protobuf.Descriptors.FieldDescriptor;
import troika.Scenario;

/** Compares Troika's message types, which are written by hand, with the descriptors in Apache's client. */
public final class GrpcTypes {
  private static final Pattern STRUCT = Pattern.compile("pub struct (\\w+) \\{([^}]*)}");
  private static final Pattern FIELD = Pattern.compile(
      "#\\[prost\\((\\w+)(?: = \"bytes\")?(?:, (\\w+))?, tag = \"(\\d+)\"\\)]\\s+pub (?:r#)?(\\w+): (?:\\w+<)?(\\w+)");
  private static final Pattern MODULE = Pattern.compile("pub mod (\\w+) \\{([^}]*)}");
  private static final Pattern VALUE = Pattern.compile("pub const (\\w+): i32 = (\\d+);");

  private GrpcTypes() {}

  public static void main(String[] argv) {
    Scenario.run(argv, s -> {
      Path sources = Path.of(s.arg("sources"));
      messages(s, Files.readString(sources.resolve("definition.rs")) + Files.readString(sources.resolve("service.rs")));
      enumerations(s, Files.readString(sources.resolve("enums.rs")));
    });
  }

  private static void messages(Scenario s, String source) {
    Map<String, Descriptor> known = new HashMap<>();
    MQDomain.getDescriptor().getMessageTypes().forEach(type -> collect(type, known));
    MQService.getDescriptor().getMessageTypes().forEach(type -> collect(type, known));
    int compared = 0;
    for (Matcher struct = STRUCT.matcher(source); struct.find();) {
      Descriptor type = known.get(struct.group(1));
      s.check(type != null, "Apache has " + struct.group(1));
      for (Matcher ours = FIELD.matcher(struct.group(2)); ours.find(); compared++) {
        String place = type.getName() + "." + ours.group(4);
        FieldDescriptor theirs = type.findFieldByName(ours.group(4));
        s.check(theirs != null, "Apache has " + place);
        String kind = ours.group(1).equals("message") ? ours.group(5) : ours.group(1);
        String label = ours.group(2) == null ? "plain" : ours.group(2);
        s.equal(described(theirs), label + " " + kind + " " + ours.group(3), place);
      }
    }
    s.equal(source.split("#\\[prost\\(").length - 1, compared, "compared fields");
    s.ok("each field has the name, number, type and label of Apache's");
  }

  private static void collect(Descriptor type, Map<String, Descriptor> known) {
    if (known.putIfAbsent(type.getName(), type) == null) {
      type.getFields().stream().filter(GrpcTypes::isMessage).forEach(field -> collect(field.getMessageType(), known));
    }
  }

  private static boolean isMessage(FieldDescriptor field) {
    return field.getType() == FieldDescriptor.Type.MESSAGE;
  }

  private static String described(FieldDescriptor field) {
    String scalar = field.getType().name().toLowerCase(Locale.ROOT).replace("enum", "int32");
    String single = field.hasPresence() ? "optional" : "plain";
    String kind = isMessage(field) ? field.getMessageType().getName() : scalar;
    return (field.isRepeated() ? "repeated" : single) + " " + kind + " " + field.getNumber();
  }

  private static void enumerations(Scenario s, String source) {
    Map<String, Integer> known = new HashMap<>();
    for (EnumDescriptor type : MQDomain.getDescriptor().getEnumTypes()) {
      type.getValues().forEach(value -> known.put(key(type.getName(), value.getName()), value.getNumber()));
    }
    int compared = 0;
    for (Matcher module = MODULE.matcher(source); module.find();) {
      for (Matcher ours = VALUE.matcher(module.group(2)); ours.find(); compared++) {
        String name = key(module.group(1), ours.group(1));
        s.equal(known.get(name), Integer.valueOf(ours.group(2)), name);
      }
    }
    s.equal(source.split("pub const").length - 1, compared, "compared values");
    s.ok("each value of an enumeration has Apache's number");
  }

  private static String key(String type, String value) {
    return (type.replace("_", "") + "." + value).toUpperCase(Locale.ROOT);
  }
}
