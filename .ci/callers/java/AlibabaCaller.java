import com.aliyun.kms20160120.Client;
import com.aliyun.kms20160120.models.DecryptRequest;
import com.aliyun.kms20160120.models.EncryptRequest;
import java.util.Base64;
import java.util.concurrent.Callable;

/** Runs the manual's recipe for Alibaba Cloud's SDK. */
final class AlibabaCaller extends Caller<String> {
    private final Client kms;

    public static void main(String[] args) throws Exception {
        new AlibabaCaller(args).run();
    }

    private AlibabaCaller(String[] args) throws Exception {
        super(args);
        kms = retries ? AlibabaKms.newClient() : AlibabaKms.newChangesClient();
    }

    @Override
    String encrypt(String key, byte[] plaintext) throws Exception {
        var request = new EncryptRequest().setKeyId(key).setPlaintext(Base64.getEncoder().encodeToString(plaintext));
        return call(() -> kms.encrypt(request)).getBody().getCiphertextBlob();
    }

    @Override
    byte[] decrypt(String blob) throws Exception {
        var request = new DecryptRequest().setCiphertextBlob(blob);
        var response = call(() -> kms.decrypt(request));
        return Base64.getDecoder().decode(response.getBody().getPlaintext());
    }

    private <T> T call(Callable<T> request) throws Exception {
        return retries ? AlibabaKms.callWithRetries(request) : AlibabaKms.call(request);
    }
}
