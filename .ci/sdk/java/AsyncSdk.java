import com.aliyun.auth.credentials.Credential;
import com.aliyun.auth.credentials.provider.StaticCredentialProvider;
import com.aliyun.sdk.gateway.pop.exception.PopClientException;
import com.aliyun.sdk.service.kms20160120.AsyncClient;
import com.aliyun.sdk.service.kms20160120.models.*;
import darabonba.core.client.ClientOverrideConfiguration;

/** Alibaba Cloud's asynchronous SDK. */
class AsyncSdk implements Sdk {
    private final AsyncClient client;

    AsyncSdk(Region region) {
        var credential = Credential.builder().accessKeyId(region.accessKey()).accessKeySecret(region.secret()).build();
        client = AsyncClient.builder()
            .region(region.id())
            .credentialsProvider(StaticCredentialProvider.create(credential))
            .overrideConfiguration(ClientOverrideConfiguration.create().setEndpointOverride(region.endpoint()))
            .build();
    }

    public String encrypt(String key, String plaintext) throws Exception {
        var request = EncryptRequest.builder().keyId(key).plaintext(plaintext).encryptionContext(CONTEXT).build();
        return client.encrypt(request).get().getBody().getCiphertextBlob();
    }

    public String decrypt(String blob) throws Exception {
        var request = DecryptRequest.builder().ciphertextBlob(blob).encryptionContext(CONTEXT).build();
        return client.decrypt(request).get().getBody().getPlaintext();
    }

    public DataKey dataKey(String key) throws Exception {
        var request = GenerateDataKeyRequest.builder().keyId(key).encryptionContext(CONTEXT).build();
        var body = client.generateDataKey(request).get().getBody();
        return new DataKey(body.getPlaintext(), body.getCiphertextBlob());
    }

    public boolean meansDisabled(Exception error) {
        return error.getCause() instanceof PopClientException e && "Rejected.Disabled".equals(e.getErrCode());
    }
}
