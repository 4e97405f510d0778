package e2e

import (
	"bytes"
	"encoding/base64"
	"encoding/pem"
	"os"
	"path/filepath"
	"slices"
	"strings"

	"meridian/cluster/protocol"
	"meridian/cmd/meridian/internal/devregion"
	"meridian/crypto"
	"meridian/store/storetest/must"
)

// hasPostQuantumKeys reports whether a release's pair has the keys of feature level 11.
func hasPostQuantumKeys(release string) bool {
	first := slices.Index(releaseVersions, "v0.11.0")
	return slices.Contains(releaseVersions[first:], filepath.Base(release))
}

// usePostQuantumKeys checks that a region's private keys still match the public keys that the release exported. The
// recorded commands cannot show that: verifying needs no private key, and no command decapsulates.
func (r *releasedRegions) usePostQuantumKeys(region *devregion.Region) {
	r.T.Helper()
	in := func(args ...string) []string { return append(args, "--regions", r.file, "--region", region.ID) }
	for _, spec := range []string{"ML_DSA_44", "ML_DSA_65", "ML_DSA_87"} {
		key := "alias/" + spec
		signature := filepath.Join(r.T.TempDir(), "signature")
		r.wantOutput(readTrimmed(r.T, publicKeyFile(spec)), in("key", "export-public", key)...)
		r.succeeds(in("sign", key, "--in", "message", "--out", signature)...)
		r.succeeds(in("verify", key, "--in", "message", "--signature-file", signature)...)
	}
	for _, spec := range []string{"ML_KEM_768", "ML_KEM_1024"} {
		r.decapsulate(region, spec)
	}
}

// decapsulate generates a secret with the exported public key of a spec. The region must recover that secret.
func (r *releasedRegions) decapsulate(region *devregion.Region, spec string) {
	r.T.Helper()
	block, _ := pem.Decode(must.Get(os.ReadFile(publicKeyFile(spec))))
	if block == nil {
		r.T.Fatalf("%s is not in PEM format", publicKeyFile(spec))
	}
	public := must.Get(crypto.ParsePublicKey(crypto.AlgorithmOf(spec), block.Bytes))
	want, ciphertext, err := public.Encapsulate()
	must.OK(r.T, err)
	key := "alias/" + spec
	version := r.succeeds("key", "versions", key, "--quiet", "--regions", r.file, "--region", region.ID)
	request := map[string]string{
		"KeyId":          key,
		"KeyVersionId":   strings.TrimSpace(version),
		"CiphertextBlob": base64.StdEncoding.EncodeToString(ciphertext),
	}
	var got struct{ SharedSecret []byte }
	_, err = r.Client(region).CallMeridian(r.T.Context(), protocol.ActionDecapsulate, request, &got)
	must.OK(r.T, err)
	if !bytes.Equal(got.SharedSecret, want) {
		r.T.Errorf("%s recovers %x with its %s key, want %x", region.ID, got.SharedSecret, spec, []byte(want))
	}
}

func publicKeyFile(spec string) string { return filepath.Join("post-quantum", spec+".pem") }
