//go:build measure

package measure

import (
	stdcrypto "crypto"
	"crypto/mlkem"
	"encoding/base64"
	"errors"
	"testing"

	"meridian/cluster/protocol"
	"meridian/cmd/meridian/internal/loadgen"
	"meridian/cmd/meridian/tests/harness"
	"meridian/crypto"
)

// BenchmarkEncapsulation compares the server's CPU time per Encapsulate and Decapsulate with a lower bound: the time of
// the Go primitive alone, plus that of a small Encrypt call.
func BenchmarkEncapsulation(b *testing.B) {
	small := newUser(harness.StartRegions(b, 1, 1))
	measure := func(spec string, u *user, call loadgen.Call, primitive func(*testing.B)) {
		b.Run(spec+"/"+call.Action, func(b *testing.B) {
			results := alternate(
				nodeLoad(b, small, small.encrypt(smallSize), "CiphertextBlob"),
				nodeLoad(b, u, call, "SharedSecret"),
				func() measured { return measureBare(b, func() { primitive(b) }) },
			)
			reportRatio(b, "cpu/(primitive+call)", cpuMicroseconds, results[1], sumOfCPU(results[0], results[2]))
		})
	}
	bare768, err768 := mlkem.GenerateKey768()
	bare1024, err1024 := mlkem.GenerateKey1024()
	if err := errors.Join(err768, err1024); err != nil {
		b.Fatal(err)
	}
	root := small.regions.Client(small.region)
	defer root.Close()
	for spec, bare := range map[string]stdcrypto.Decapsulator{"ML_KEM_768": bare768, "ML_KEM_1024": bare1024} {
		key := harness.Must[struct {
			KeyMetadata struct{ KeyId string }
		}](b, root, protocol.ActionCreateKey, map[string]string{"KeySpec": spec}).KeyMetadata.KeyId
		u := newUserOfKey(small.regions, crypto.AlgorithmOf(spec).String(), key)
		params := map[string]string{"KeyId": key}
		params["KeyVersionId"] = harness.Must[struct {
			KeyVersions struct {
				KeyVersion []struct{ KeyVersionId string }
			}
		}](b, root, protocol.ActionListKeyVersions, params).KeyVersions.KeyVersion[0].KeyVersionId
		public := bare.Encapsulator()
		measure(spec, u, loadgen.Call{Action: protocol.ActionEncapsulate, Params: params},
			func(*testing.B) { public.Encapsulate() })

		_, ciphertext := public.Encapsulate() // of another key, which costs the node the same
		params["CiphertextBlob"] = base64.StdEncoding.EncodeToString(ciphertext)
		measure(spec, u, loadgen.Call{Action: protocol.ActionDecapsulate, Params: params}, func(b *testing.B) {
			if _, err := bare.Decapsulate(ciphertext); err != nil {
				b.Fatal(err)
			}
		})
	}
}
