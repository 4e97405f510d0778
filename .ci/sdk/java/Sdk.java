import java.util.Map;

/** One SDK's client for one region. Plaintexts and ciphertexts are in Base64. */
interface Sdk {
    Map<String, String> CONTEXT = Map.of("用途", "订单 支付+退款");

    record DataKey(String plaintext, String blob) {}

    String encrypt(String key, String plaintext) throws Exception;

    String decrypt(String blob) throws Exception;

    DataKey dataKey(String key) throws Exception;

    /** Reports whether the error has the type and the code with which this SDK reports a disabled key. */
    boolean meansDisabled(Exception error);
}
