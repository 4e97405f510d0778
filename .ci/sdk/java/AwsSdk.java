import java.net.URI;
import java.util.Base64;
import software.amazon.awssdk.auth.credentials.AwsBasicCredentials;
import software.amazon.awssdk.core.SdkBytes;
import software.amazon.awssdk.services.kms.KmsClient;
import software.amazon.awssdk.services.kms.model.DisabledException;

/** AWS's SDK for Java 2. */
record AwsSdk(KmsClient client) implements Sdk {
    AwsSdk(Region region, String signingRegion) {
        this(KmsClient.builder()
            .endpointOverride(URI.create("https://" + region.endpoint()))
            .region(software.amazon.awssdk.regions.Region.of(signingRegion))
            .credentialsProvider(() -> AwsBasicCredentials.create(region.accessKey(), region.secret()))
            .build());
    }

    public String encrypt(String key, String plaintext) {
        var response = client.encrypt(r -> r.keyId(key).plaintext(decode(plaintext)).encryptionContext(CONTEXT));
        return encode(response.ciphertextBlob());
    }

    public String decrypt(String blob) {
        var response = client.decrypt(r -> r.ciphertextBlob(decode(blob)).encryptionContext(CONTEXT));
        return encode(response.plaintext());
    }

    public DataKey dataKey(String key) {
        var response = client.generateDataKey(r -> r.keyId(key).keySpec("AES_256").encryptionContext(CONTEXT));
        return new DataKey(encode(response.plaintext()), encode(response.ciphertextBlob()));
    }

    public boolean meansDisabled(Exception error) {
        return error instanceof DisabledException;
    }

    private static SdkBytes decode(String text) {
        return SdkBytes.fromByteArray(Base64.getDecoder().decode(text));
    }

    private static String encode(SdkBytes bytes) {
        return Base64.getEncoder().encodeToString(bytes.asByteArray());
    }
}
