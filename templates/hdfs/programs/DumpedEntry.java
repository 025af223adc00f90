// Written by sdtd; it is overwritten by the next deploy.
import static java.nio.charset.StandardCharsets.UTF_8;

import java.net.URLDecoder;
import java.net.URLEncoder;

/** The line of a file or directory in a dump: {@code DIRECTORY|FILE PATH OWNER GROUP PERMISSION MODIFIED BYTES}, with percent-encoded names. */
final class DumpedEntry {
    boolean isFile;
    String path;
    String owner;
    String group;
    short permission;
    /** Milliseconds since 1970. */
    long modified;
    long length;

    static DumpedEntry parse(String line) {
        var fields = line.split(" ");
        var entry = new DumpedEntry();
        entry.isFile = fields[0].equals("FILE");
        entry.path = URLDecoder.decode(fields[1], UTF_8);
        entry.owner = URLDecoder.decode(fields[2], UTF_8);
        entry.group = URLDecoder.decode(fields[3], UTF_8);
        entry.permission = Short.parseShort(fields[4], 8);
        entry.modified = Long.parseLong(fields[5]);
        entry.length = Long.parseLong(fields[6]);
        return entry;
    }

    String format() {
        return formatAttributes() + " " + modified + " " + length + "\n";
    }

    /** Leaves out the modification time, which changes for a directory whenever a child is renamed into it. */
    String formatForDigest() {
        return formatAttributes() + " " + length + "\n";
    }

    private String formatAttributes() {
        return String.join(" ", isFile ? "FILE" : "DIRECTORY", encode(path), encode(owner), encode(group), Integer.toOctalString(permission));
    }

    /** Percent-encodes all but slashes and the unreserved characters of RFC 3986. */
    static String encode(String name) {
        return URLEncoder.encode(name, UTF_8).replace("+", "%20").replace("*", "%2A").replace("%7E", "~").replace("%2F", "/");
    }
}
