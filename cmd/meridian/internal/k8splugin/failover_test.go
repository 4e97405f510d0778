package k8splugin

import (
	"context"
	"log/slog"
	"path/filepath"
	"testing"

	"google.golang.org/grpc/codes"
	kmsapi "k8s.io/kms/apis/v2"

	"meridian/cluster/api/client"
	"meridian/cluster/protocol"
	"meridian/store/storetest/must"
)

// servingRegion is a fake of whichever region of a pair currently serves the plugin's calls.
type servingRegion struct {
	id, version string
	decryptErr  error // if set, Decrypt returns it for ciphertexts of the key's second version
}

func (r *servingRegion) Encrypt(context.Context, client.EncryptRequest) (*client.EncryptResponse, error) {
	resp := &client.EncryptResponse{KeyID: keyUUID, KeyVersionID: r.version, CiphertextBlob: []byte(r.version)}
	resp.Region = r.id
	return resp, nil
}

func (r *servingRegion) Decrypt(_ context.Context, req client.DecryptRequest) (*client.DecryptResponse, error) {
	version := string(req.CiphertextBlob)
	if version == secondUUID && r.decryptErr != nil {
		return nil, r.decryptErr
	}
	return &client.DecryptResponse{KeyID: keyUUID, KeyVersionID: version}, nil
}

// Kubernetes treats a new key_id as a key rotation, so a failover should not change it needlessly. Each case starts
// with region east rotating the key from its first version to its second. Each further step names the region that the
// plugin then reaches, and the key_id that Status must report.
//
// If the partner region west still encrypts with the first version but can decrypt the second, the key_id must not
// change. If the plugin has to return to the first version, the key_id gets the suffix "/2", because Kubernetes forbids
// reusing a key_id.
func TestKeyIDAcrossFailovers(t *testing.T) {
	const thirdUUID = "00000000-0000-4000-8000-000000000003"
	const secondVersion = keyUUID + "/" + secondUUID
	lacksVersion := &client.Error{Details: protocol.ErrorDetails{Reason: protocol.ReasonInvalidCiphertext}}
	denied := &client.Error{Code: protocol.CodeForbiddenNoPermission}
	type step struct {
		region servingRegion
		want   string // empty for an error
	}
	current := step{servingRegion{id: "east", version: secondUUID}, secondVersion}
	behind := step{servingRegion{id: "west", version: firstUUID}, secondVersion}
	for name, steps := range map[string][]step{
		"the partner has the same version": {{servingRegion{id: "west", version: secondUUID}, secondVersion}, current},
		"the partner is behind":            {behind, behind, current},
		"the partner rotates":              {behind, {servingRegion{id: "west", version: thirdUUID}, keyUUID + "/" + thirdUUID}},
		"the partner lacks the version":    {{servingRegion{"west", firstUUID, lacksVersion}, firstVersion + "/2"}},
		"the partner denies":               {{servingRegion{"west", firstUUID, denied}, ""}, current},
		"the same region goes back":        {{servingRegion{id: "east", version: firstUUID}, firstVersion + "/2"}},
	} {
		region := new(servingRegion)
		s := newServiceOf(t, region)
		for i, step := range append([]step{{servingRegion{id: "east", version: firstUUID}, firstVersion}, current}, steps...) {
			*region = step.region
			got, err := s.Status(t.Context(), nil)
			if got.GetKeyId() != step.want {
				t.Errorf("%s, step %d: got %v, %v; want the key_id %q", name, i, got, err, step.want)
			}
		}
	}
}

// At startup, Kubernetes' API server encrypts a seed (its data key), and requires the next Status to report the same
// key_id. Here the region "east" has rotated the key. But the seed is encrypted by its partner "west", which still uses
// the first version. Encrypt and Status must both report that version. The key_id gets the suffix "/2", because the
// plugin has already reported that version once before.
func TestStatusFollowsASeedFromAPartnerThatIsBehind(t *testing.T) {
	region := new(servingRegion)
	s := newServiceOf(t, region)
	for _, version := range []string{firstUUID, secondUUID} {
		*region = servingRegion{id: "east", version: version}
		_, err := s.Status(t.Context(), nil)
		wantCode(t, "Status", err, codes.OK)
	}
	*region = servingRegion{id: "west", version: firstUUID}
	encrypted, err := s.Encrypt(t.Context(), &kmsapi.EncryptRequest{Plaintext: []byte(seed)})
	must.OK(t, err)
	status, err := s.Status(t.Context(), nil)
	must.OK(t, err)
	if want := firstVersion + "/2"; encrypted.KeyId != want || status.KeyId != want {
		t.Errorf("the seed has the key_id %s and the status %s, want %s", encrypted.KeyId, status.KeyId, want)
	}
}

func newServiceOf(t *testing.T, region Region) *service {
	cfg := Config{Region: region, Log: slog.New(slog.DiscardHandler)}
	return newService(cfg, &history{path: filepath.Join(t.TempDir(), "history")})
}
