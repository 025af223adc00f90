// Written by sdtd; it is overwritten by the next deploy.
import java.io.DataOutputStream;
import java.io.OutputStream;
import java.nio.ByteBuffer;
import java.security.DigestOutputStream;
import java.security.MessageDigest;
import java.security.NoSuchAlgorithmException;
import java.util.HashMap;
import java.util.Map;

/** The digests of a backup hook's {@code @count} lines, by name: the first 64 bits of a SHA-256. */
final class Digests {
    private final Map<String, MessageDigest> hashes = new HashMap<>();

    /** Returns a stream whose bytes are appended to the content of a name. */
    DataOutputStream streamOf(String name) throws NoSuchAlgorithmException {
        if (!hashes.containsKey(name)) {
            hashes.put(name, MessageDigest.getInstance("SHA-256"));
        }
        return new DataOutputStream(new DigestOutputStream(OutputStream.nullOutputStream(), hashes.get(name)));
    }

    /** Returns the line that reports a name's records, with a digest if the name has content. This consumes the content. */
    String formatCount(String name, long count) {
        var hash = hashes.remove(name);
        var digest = hash == null ? "" : String.format(":%016x", ByteBuffer.wrap(hash.digest()).getLong());
        return "@count " + count + digest + " " + name;
    }
}
