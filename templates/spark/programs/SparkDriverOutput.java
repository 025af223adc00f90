// Written by sdtd; it is overwritten by the next deploy.
import static java.nio.charset.StandardCharsets.UTF_8;

import java.io.*;
import java.nio.file.Files;
import java.util.List;
import java.util.regex.Pattern;

/** A driver's standard output and error as one log, without secrets and of a limited size. */
final class SparkDriverOutput extends OutputStream {
    private static final long MAX_FILE_BYTES = 10 << 20;
    private static final int MAX_LINE_BYTES = 1 << 16;
    private static final int RECENT_CHARACTERS = 1 << 16;
    /** How many frames of a stack trace are kept, whatever their classes. Spark's own would bury the error under hundreds of lines. */
    private static final int MAX_FRAMES = 3;
    private static final Pattern ENGINE_FRAME = Pattern.compile("\tat (org\\.apache\\.spark|org\\.sparkproject|scala|py4j|java\\.base|io\\.netty)[./]");

    private final PrintStream worker = System.err;
    private final File file;
    private final List<String> secrets;
    private final ByteArrayOutputStream line = new ByteArrayOutputStream();
    private final StringBuilder recent = new StringBuilder();
    private int frameCount;

    /** Replaces the standard streams. `file` is the one to which the worker appends the driver's standard error. */
    SparkDriverOutput(File file, List<String> secrets) {
        this.file = file;
        this.secrets = secrets;
        var stream = new PrintStream(this, true, UTF_8);
        System.setOut(stream);
        System.setErr(stream);
    }

    @Override
    public synchronized void write(int next) {
        line.write(next);
        // A secret could be split between two writes, so only whole lines are passed on.
        if (next == '\n' || line.size() > MAX_LINE_BYTES) {
            var text = mask(line.toString(UTF_8));
            line.reset();
            frameCount = text.startsWith("\tat ") ? frameCount + 1 : 0;
            if (frameCount > MAX_FRAMES && ENGINE_FRAME.matcher(text).lookingAt()) {
                return;
            }
            worker.write(text.getBytes(UTF_8), 0, text.getBytes(UTF_8).length);
            recent.append(text);
            if (recent.length() > 2 * RECENT_CHARACTERS) {
                recent.delete(0, recent.length() - RECENT_CHARACTERS);
            }
        }
    }

    String mask(String text) {
        return JobValues.mask(text, secrets);
    }

    synchronized String recentText() {
        return recent + mask(line.toString(UTF_8));
    }

    /** Returns the end of the output once it pauses: a thread of Spark may still be copying that of Python. */
    String awaitRecentText() {
        var text = recentText();
        for (int attempt = 0; attempt < 10; attempt++) {
            SparkJobDriver.pause(200);
            var earlier = text;
            text = recentText();
            if (text.equals(earlier)) {
                break;
            }
        }
        return text;
    }

    /** Cuts a large log down to its end. Spark rolls only the logs of executors. */
    void rollIfLarge() throws IOException {
        if (file.length() > MAX_FILE_BYTES) {
            Files.writeString(file.toPath(), recentText());
        }
    }
}
