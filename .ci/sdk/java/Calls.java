import java.io.File;
import java.nio.file.Files;
import java.nio.file.Path;
import java.util.Base64;

/** Each named SDK encrypts, moves a data key, reports a disabled key, and then decrypts every file in ciphertexts/. */
class Calls {
    public static void main(String[] names) {
        // The SDKs' threads would keep the JVM alive without System.exit.
        try {
            check(names);
        } catch (Throwable error) {
            error.printStackTrace();
            System.exit(1);
        }
        System.exit(0);
    }

    static void check(String[] names) throws Exception {
        String plaintext = Base64.getEncoder().encodeToString(Files.readAllBytes(Path.of("plaintext")));
        for (String name : names) {
            System.out.println("checking java-" + name);
            Sdk home = connect(name, Region.named("HOME"));
            Files.writeString(Path.of("ciphertexts", "java-" + name), home.encrypt("alias/orders", plaintext));
            checkMove(home, connect(name, Region.named("DESTINATION")));
            checkDisabledKey(home, plaintext);
        }
        for (String name : names) {
            Sdk home = connect(name, Region.named("HOME"));
            for (File file : new File("ciphertexts").listFiles()) {
                if (!home.decrypt(Files.readString(file.toPath())).equals(plaintext)) {
                    throw new AssertionError(name + ": wrong plaintext for " + file);
                }
                System.out.println("java-" + name + " decrypts " + file);
            }
        }
    }

    static Sdk connect(String name, Region region) throws Exception {
        return switch (name) {
            case "current" -> new CurrentSdk(region);
            case "classic" -> new ClassicSdk(region);
            case "async" -> new AsyncSdk(region);
            case "aws" -> new AwsSdk(region, region.id());
            default -> throw new IllegalArgumentException("unknown SDK " + name);
        };
    }

    static void checkMove(Sdk home, Sdk destination) throws Exception {
        Sdk.DataKey key = home.dataKey("alias/orders");
        String moved = destination.encrypt("alias/moved", home.decrypt(key.blob()));
        if (!destination.decrypt(moved).equals(key.plaintext())) {
            throw new AssertionError("the move changed the data key");
        }
    }

    static void checkDisabledKey(Sdk home, String plaintext) {
        try {
            home.encrypt("alias/disabled", plaintext);
            throw new AssertionError("a disabled key encrypts");
        } catch (Exception error) {
            if (!home.meansDisabled(error)) {
                throw new AssertionError("wrong error for a disabled key", error);
            }
        }
    }
}
