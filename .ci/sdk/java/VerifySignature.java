import java.nio.file.Files;
import java.nio.file.Path;
import java.security.KeyFactory;
import java.security.Signature;
import java.security.spec.X509EncodedKeySpec;

/** Verifies an ML-DSA signature with the JDK alone. The arguments are the files of the public key, message and signature. */
class VerifySignature {
    public static void main(String[] files) throws Exception {
        var verifier = Signature.getInstance("ML-DSA");
        verifier.initVerify(KeyFactory.getInstance("ML-DSA").generatePublic(new X509EncodedKeySpec(read(files[0]))));
        verifier.update(read(files[1]));
        if (!verifier.verify(read(files[2]))) {
            throw new AssertionError("Java rejects " + files[2]);
        }
        System.out.println("Java verifies " + files[2]);
    }

    static byte[] read(String file) throws Exception {
        return Files.readAllBytes(Path.of(file));
    }
}
