import java.nio.file.Files;
import java.nio.file.Path;
import java.security.KeyFactory;
import java.security.spec.X509EncodedKeySpec;
import javax.crypto.KEM;

/** Encapsulates a secret with the ML-KEM key in public.der, and writes the files secret and ciphertext. */
class Encapsulate {
    public static void main(String[] arguments) throws Exception {
        var encoded = new X509EncodedKeySpec(Files.readAllBytes(Path.of("public.der")));
        var key = KeyFactory.getInstance("ML-KEM").generatePublic(encoded);
        var result = KEM.getInstance("ML-KEM").newEncapsulator(key).encapsulate();
        Files.write(Path.of("secret"), result.key().getEncoded());
        Files.write(Path.of("ciphertext"), result.encapsulation());
    }
}
