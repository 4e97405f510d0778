import com.aliyun.kms20160120.Client;
import com.aliyun.kms20160120.models.*;
import com.aliyun.tea.TeaException;
import com.aliyun.teaopenapi.models.Config;

/** Alibaba Cloud's current SDK. */
record CurrentSdk(Client client) implements Sdk {
    CurrentSdk(Region region) throws Exception {
        this(new Client(new Config()
            .setEndpoint(region.endpoint())
            .setAccessKeyId(region.accessKey())
            .setAccessKeySecret(region.secret())));
    }

    public String encrypt(String key, String plaintext) throws Exception {
        var request = new EncryptRequest().setKeyId(key).setPlaintext(plaintext).setEncryptionContext(CONTEXT);
        return client.encrypt(request).getBody().getCiphertextBlob();
    }

    public String decrypt(String blob) throws Exception {
        var request = new DecryptRequest().setCiphertextBlob(blob).setEncryptionContext(CONTEXT);
        return client.decrypt(request).getBody().getPlaintext();
    }

    public DataKey dataKey(String key) throws Exception {
        var request = new GenerateDataKeyRequest().setKeyId(key).setEncryptionContext(CONTEXT);
        var body = client.generateDataKey(request).getBody();
        return new DataKey(body.getPlaintext(), body.getCiphertextBlob());
    }

    public boolean meansDisabled(Exception error) {
        return error instanceof TeaException e && "Rejected.Disabled".equals(e.getCode());
    }
}
