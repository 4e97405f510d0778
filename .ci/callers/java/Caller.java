import java.io.PrintWriter;
import java.io.StringWriter;
import java.nio.charset.StandardCharsets;
import java.util.Arrays;

/** Encrypts once, then decrypts in a loop. Prints "ok" or "failed ERROR" for each call. */
abstract class Caller<Blob> {
    private final String key;
    private final byte[] plaintext;
    private final long periodMillis;
    final boolean retries;

    Caller(String[] args) {
        if (args.length != 4 || !args[3].matches("retry|once")) {
            throw new IllegalArgumentException("usage: CALLER KEY PLAINTEXT PERIOD_MS retry|once");
        }
        key = args[0];
        plaintext = args[1].getBytes(StandardCharsets.UTF_8);
        periodMillis = Long.parseLong(args[2]);
        retries = args[3].equals("retry");
    }

    abstract Blob encrypt(String key, byte[] plaintext) throws Exception;

    abstract byte[] decrypt(Blob blob) throws Exception;

    final void run() throws InterruptedException {
        Blob blob = null;
        try {
            blob = encrypt(key, plaintext);
        } catch (Exception error) {
            report(error);
            System.exit(1);
        }
        System.out.println("ok");
        while (true) {
            Thread.sleep(periodMillis);
            try {
                boolean matches = Arrays.equals(decrypt(blob), plaintext);
                System.out.println(matches ? "ok" : "failed Decrypt returned another plaintext");
            } catch (Exception error) {
                report(error);
            }
        }
    }

    /** Prints the whole stack trace on one line, so that a plaintext in a chained exception would show. */
    private static void report(Exception error) {
        StringWriter trace = new StringWriter();
        error.printStackTrace(new PrintWriter(trace));
        System.out.println("failed " + trace.toString().replaceAll("\\s+", " "));
    }
}
