import software.amazon.awssdk.core.SdkBytes;
import software.amazon.awssdk.services.kms.KmsClient;
import software.amazon.awssdk.services.kms.model.DecryptRequest;
import software.amazon.awssdk.services.kms.model.EncryptRequest;

/** Runs the manual's recipe for AWS's SDK. */
final class AwsCaller extends Caller<SdkBytes> {
    private final KmsClient kms;

    public static void main(String[] args) throws Exception {
        new AwsCaller(args).run();
    }

    private AwsCaller(String[] args) {
        super(args);
        kms = retries ? AwsKms.newClient() : AwsKms.newChangesClient();
    }

    @Override
    SdkBytes encrypt(String key, byte[] plaintext) throws Exception {
        var request = EncryptRequest.builder().keyId(key).plaintext(SdkBytes.fromByteArray(plaintext)).build();
        return AwsKms.call(() -> kms.encrypt(request)).ciphertextBlob();
    }

    @Override
    byte[] decrypt(SdkBytes blob) throws Exception {
        var request = DecryptRequest.builder().ciphertextBlob(blob).build();
        return AwsKms.call(() -> kms.decrypt(request)).plaintext().asByteArray();
    }
}
