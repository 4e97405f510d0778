//go:build measure

package measure

import (
	"fmt"

	"meridian/cluster/api/client"
	"meridian/cluster/protocol"
	"meridian/cmd/meridian/internal/devregion"
	"meridian/cmd/meridian/internal/loadgen"
	"meridian/cmd/meridian/tests/harness"
	"meridian/crypto"
)

// smallSize is the size in bytes of the plaintext of a small call.
const smallSize = 32

// user is a user whose policy allows some actions on one key. Its calls include the cost of evaluating that policy,
// which the root user's calls skip.
type user struct {
	regions   *harness.Regions
	region    *devregion.Region
	name      string
	accessKey loadgen.Key
	keyID     string
}

// newUser creates a key, a user and its policy in the first region.
func newUser(r *harness.Regions) *user { return newNamedUser(r, "application") }

func newNamedUser(r *harness.Regions, name string) *user {
	r.T.Helper()
	root := r.Client(r.Layout.Regions[0])
	defer root.Close()
	return newUserOfKey(r, name, harness.CreateKey(r.T, root))
}

// newUserOfKey creates a user and its policy for an existing key of the first region.
func newUserOfKey(r *harness.Regions, name, keyID string) *user {
	r.T.Helper()
	region := r.Layout.Regions[0]
	root := r.Client(region)
	defer root.Close()
	policy := fmt.Sprintf(`{"Version":"1","Statement":[{"Effect":"Allow",
		"Action":["kms:Encrypt","kms:Decrypt","kms:GenerateDataKey","kms:UpdateKeyDescription",
			"kms:AsymmetricSign","kms:AsymmetricVerify","kms:GenerateMac","kms:Encapsulate","kms:Decapsulate"],
		"Resource":"acs:kms:%s:%s:key/%s"}]}`, region.ID, devregion.Account, keyID)
	var created struct {
		AccessKey struct{ AccessKeyId, AccessKeySecret string }
	}
	call := func(action string, params map[string]string) {
		if _, err := root.CallVersion(r.T.Context(), client.RAMVersion, action, params, &created); err != nil {
			r.T.Fatalf("%s: %v", action, err)
		}
	}
	call(protocol.ActionCreateUser, map[string]string{"UserName": name})
	call(protocol.ActionCreatePolicy, map[string]string{"PolicyName": name, "PolicyDocument": policy})
	call(protocol.ActionAttachPolicyToUser, map[string]string{
		"UserName": name, "PolicyType": "Custom", "PolicyName": name,
	})
	call(protocol.ActionCreateAccessKey, map[string]string{"UserName": name})
	accessKey := loadgen.Key{
		ID:        created.AccessKey.AccessKeyId,
		Secret:    crypto.Secret(created.AccessKey.AccessKeySecret),
		Signature: client.V1,
	}
	return &user{regions: r, region: region, name: name, accessKey: accessKey, keyID: keyID}
}

// load repeats a call for one round of measurement. It spreads the connections over the given nodes, or over all nodes
// if none is given.
func (u *user) load(cfg loadgen.Config, call loadgen.Call, nodes ...*devregion.Node) measured {
	u.regions.T.Helper()
	if len(nodes) == 0 {
		nodes = u.region.Nodes
	}
	return loadAs(u.regions, u.accessKey, cfg, call, nodes)
}

func (u *user) encrypt(size int) loadgen.Call {
	params := map[string]string{"KeyId": u.keyID, "Plaintext": loadgen.RandomBase64(size)}
	return loadgen.Call{Action: protocol.ActionEncrypt, Params: params}
}

func (u *user) decrypt(size int) loadgen.Call {
	u.regions.T.Helper()
	root := u.regions.Client(u.region)
	encrypted := harness.Must[harness.CryptResponse](u.regions.T, root, protocol.ActionEncrypt, u.encrypt(size).Params)
	params := map[string]string{"CiphertextBlob": encrypted.CiphertextBlob}
	return loadgen.Call{Action: protocol.ActionDecrypt, Params: params}
}

func (u *user) generateDataKey(size int) loadgen.Call {
	params := map[string]string{"KeyId": u.keyID, "NumberOfBytes": fmt.Sprint(size)}
	return loadgen.Call{Action: protocol.ActionGenerateDataKey, Params: params}
}

func (u *user) write() loadgen.Call {
	params := map[string]string{"KeyId": u.keyID, "Description": loadgen.RandomBase64(100)}
	return loadgen.Call{Action: protocol.ActionUpdateKeyDescription, Params: params}
}
