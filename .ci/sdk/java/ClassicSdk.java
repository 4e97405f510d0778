import com.aliyuncs.DefaultAcsClient;
import com.aliyuncs.exceptions.ClientException;
import com.aliyuncs.kms.model.v20160120.*;
import com.aliyuncs.profile.DefaultProfile;
import com.google.gson.Gson;

/** Alibaba Cloud's classic SDK. */
class ClassicSdk implements Sdk {
    private final String context = new Gson().toJson(CONTEXT);
    private final DefaultAcsClient client;

    ClassicSdk(Region region) {
        DefaultProfile.addEndpoint(region.id(), "Kms", region.endpoint());
        client = new DefaultAcsClient(DefaultProfile.getProfile(region.id(), region.accessKey(), region.secret()));
    }

    public String encrypt(String key, String plaintext) throws Exception {
        var request = new EncryptRequest();
        request.setKeyId(key);
        request.setPlaintext(plaintext);
        request.setEncryptionContext(context);
        return client.getAcsResponse(request).getCiphertextBlob();
    }

    public String decrypt(String blob) throws Exception {
        var request = new DecryptRequest();
        request.setCiphertextBlob(blob);
        request.setEncryptionContext(context);
        return client.getAcsResponse(request).getPlaintext();
    }

    public DataKey dataKey(String key) throws Exception {
        var request = new GenerateDataKeyRequest();
        request.setKeyId(key);
        request.setEncryptionContext(context);
        var response = client.getAcsResponse(request);
        return new DataKey(response.getPlaintext(), response.getCiphertextBlob());
    }

    public boolean meansDisabled(Exception error) {
        return error instanceof ClientException e && "Rejected.Disabled".equals(e.getErrCode());
    }
}
