//go:build measure

package measure

import (
	"bytes"
	"context"
	stdcrypto "crypto"
	"crypto/ecdsa"
	"crypto/ed25519"
	"crypto/elliptic"
	"crypto/hmac"
	"crypto/mldsa"
	"crypto/rand"
	"crypto/rsa"
	"crypto/sha256"
	"fmt"
	"maps"
	"os"
	"sync"
	"testing"
	"time"

	"meridian/cluster/api/client"
	"meridian/cluster/protocol"
	"meridian/cmd/meridian/internal/kms"
	"meridian/cmd/meridian/internal/loadgen"
	"meridian/cmd/meridian/tests/harness"
	"meridian/crypto"
	"meridian/store/storetest/must"
)

// signingWorkload describes a signing or MAC operation to benchmark in both Meridian and Vault. It uses the default
// algorithm of the Meridian key.
type signingWorkload struct {
	algorithm           crypto.Algorithm
	inputBytes          int
	vaultKey, vaultPath string
	vaultOptions        map[string]string
	// The function in this field creates a key, and returns a function that signs or computes a MAC with that key once.
	// It uses only Go's standard library, and no server.
	bare func(b *testing.B, input []byte) func()
}

var signingWorkloads = []signingWorkload{
	{
		algorithm: crypto.AlgorithmHMAC256, inputBytes: smallSize,
		vaultKey: "application", vaultPath: "hmac", // in Vault, every key can also compute an HMAC
		bare: func(_ *testing.B, input []byte) func() {
			mac := hmac.New(sha256.New, make([]byte, sha256.Size))
			return func() {
				mac.Reset()
				mac.Write(input)
				mac.Sum(nil)
			}
		},
	},
	{
		algorithm: crypto.AlgorithmEd25519, inputBytes: smallSize,
		vaultKey: "ed25519", vaultPath: "sign",
		bare: func(b *testing.B, input []byte) func() {
			_, key, err := ed25519.GenerateKey(nil)
			return bareSigner(b, key, err, input, stdcrypto.Hash(0))
		},
	},
	{
		algorithm: crypto.AlgorithmECP384, inputBytes: 48,
		vaultKey: "ecdsa-p384", vaultPath: "sign",
		vaultOptions: map[string]string{"prehashed": "true", "hash_algorithm": "sha2-384"},
		bare: func(b *testing.B, input []byte) func() {
			key, err := ecdsa.GenerateKey(elliptic.P384(), rand.Reader)
			return bareSigner(b, key, err, input, stdcrypto.SHA384)
		},
	},
	{
		algorithm: crypto.AlgorithmRSA4096, inputBytes: 32,
		vaultKey: "rsa-4096", vaultPath: "sign",
		vaultOptions: map[string]string{"prehashed": "true", "salt_length": "hash"},
		bare: func(b *testing.B, input []byte) func() {
			key, err := rsa.GenerateKey(rand.Reader, 4096)
			options := &rsa.PSSOptions{SaltLength: rsa.PSSSaltLengthEqualsHash, Hash: stdcrypto.SHA256}
			return bareSigner(b, key, err, input, options)
		},
	},
}

// bareSigner returns a function that signs input. keyErr is the error of generating the key.
func bareSigner(b *testing.B, key stdcrypto.Signer, keyErr error, input []byte, options stdcrypto.SignerOpts) func() {
	if keyErr != nil {
		b.Fatal(keyErr)
	}
	return func() {
		if _, err := key.Sign(rand.Reader, input, options); err != nil {
			b.Fatal(err)
		}
	}
}

// BenchmarkVaultSigning measures the server's CPU time per signature or MAC, and compares it with two figures. One is
// Vault's time for the same operation. The other is a lower bound: the time of the Go primitive alone, plus that of a
// small Encrypt call. It needs vault in PATH. The script .ci/checks/compare-vault runs it.
func BenchmarkVaultSigning(b *testing.B) {
	small := newUser(harness.StartRegions(b, 1, 1))
	vault := startVault(b, "inmem", "ed25519", "ecdsa-p384", "rsa-4096")
	for _, w := range signingWorkloads {
		b.Run(w.algorithm.Spec(), func(b *testing.B) {
			u, call := w.prepare(small.regions)
			primitive := w.bare(b, make([]byte, w.inputBytes))
			waitUntilIdle(u.regions) // After its first RSA key, the node generates spare ones in the background.
			ours, theirs := "Value", "signature"
			if w.algorithm.Kind() == crypto.KindMAC {
				ours, theirs = "Mac", "hmac"
			}
			results := alternate(
				nodeLoad(b, small, small.encrypt(smallSize), "CiphertextBlob"),
				nodeLoad(b, u, call, ours),
				func() measured { return measureBare(b, primitive) },
				serverLoad(b, vault.address, vault.pid, loadgen.Case{Request: w.vaultRequest(vault), Check: hasField(theirs)}),
			)
			vault.emptyAuditLog()
			reportRatio(b, "cpu/(primitive+call)", cpuMicroseconds, results[1], sumOfCPU(results[0], results[2]))
			reportRatio(b, "cpu/vault", cpuMicroseconds, results[1], results[3])
		})
	}
}

// BenchmarkMLDSA measures the server's CPU time for signing and verifying a small message, and compares it with the time
// of the Go primitive alone, plus that of a small Encrypt call.
func BenchmarkMLDSA(b *testing.B) {
	small := newUser(harness.StartRegions(b, 1, 1))
	for algorithm, params := range map[crypto.Algorithm]mldsa.Parameters{
		crypto.AlgorithmMLDSA44: mldsa.MLDSA44(),
		crypto.AlgorithmMLDSA65: mldsa.MLDSA65(),
		crypto.AlgorithmMLDSA87: mldsa.MLDSA87(),
	} {
		u, sign := signingWorkload{algorithm: algorithm, inputBytes: smallSize}.prepare(small.regions)
		root := small.regions.Client(small.region)
		verify := loadgen.Call{Action: protocol.ActionAsymmetricVerify, Params: maps.Clone(sign.Params)}
		verify.Params["Value"] = harness.Must[struct{ Value string }](b, root, sign.Action, sign.Params).Value
		root.Close()
		key := must.Get(mldsa.GenerateKey(params))
		public := key.PublicKey()
		message := make([]byte, smallSize)
		signature := must.Get(key.Sign(nil, message, nil))
		compare := func(call loadgen.Call, primitive func()) {
			b.Run(algorithm.Spec()+"/"+call.Action, func(b *testing.B) {
				results := alternate(
					nodeLoad(b, small, small.encrypt(smallSize), "CiphertextBlob"),
					nodeLoad(b, u, call, "KeyVersionId"),
					func() measured { return measureBare(b, primitive) },
				)
				reportRatio(b, "cpu/(primitive+call)", cpuMicroseconds, results[1], sumOfCPU(results[0], results[2]))
			})
		}
		compare(sign, bareSigner(b, key, nil, message, nil))
		compare(verify, func() { must.OK(b, mldsa.Verify(public, message, signature, nil)) })
	}
}

// nodeLoad is like serverLoad for a user's call to the first node, whose response must have the field. Several loads go
// to that node, so CPU time between rounds could belong to any of them, and is not counted.
func nodeLoad(b *testing.B, u *user, call loadgen.Call, field string) func() measured {
	node := u.region.Nodes[0]
	key := u.accessKey
	key.Signature = client.V3
	c := loadgen.Case{Signers: []*loadgen.Signer{loadgen.NewSigner(node.HTTP, key, call)}, Check: hasField(field)}
	return serverLoad(b, node.HTTP, u.regions.Running[node].PID(), c)
}

// sumOfCPU adds the CPU times of two series, round by round.
func sumOfCPU(first, second series) (sum series) {
	for i := range first {
		sum = append(sum, measured{cpu: first[i].cpu + second[i].cpu})
	}
	return sum
}

// prepare creates a key and a user for the workload, and returns the user's call.
func (w signingWorkload) prepare(r *harness.Regions) (*user, loadgen.Call) {
	spec := w.algorithm.Spec()
	params := map[string]string{"KeySpec": spec}
	if w.algorithm.Kind() == crypto.KindKeyPair {
		params["KeyUsage"] = crypto.UsageSign
	}
	root := r.Client(r.Layout.Regions[0])
	defer root.Close()
	key := harness.Must[struct {
		KeyMetadata struct{ KeyId string }
	}](r.T, root, protocol.ActionCreateKey, params).KeyMetadata
	u := newUserOfKey(r, w.algorithm.String(), key.KeyId)
	input := loadgen.RandomBase64(w.inputBytes)
	if w.algorithm.Kind() == crypto.KindMAC {
		params = map[string]string{"KeyId": key.KeyId, "Message": input}
		return u, loadgen.Call{Action: protocol.ActionGenerateMac, Params: params}
	}
	versions := harness.Must[struct {
		KeyVersions struct {
			KeyVersion []struct{ KeyVersionId string }
		}
	}](r.T, root, protocol.ActionListKeyVersions, map[string]string{"KeyId": key.KeyId}).KeyVersions.KeyVersion
	scheme := string(w.algorithm.SignatureSchemes()[0])
	params = map[string]string{
		"KeyId": key.KeyId, "KeyVersionId": versions[0].KeyVersionId, "Algorithm": scheme,
		kms.SignedParam(scheme): input,
	}
	return u, loadgen.Call{Action: protocol.ActionAsymmetricSign, Params: params}
}

func (w signingWorkload) vaultRequest(v *vaultServer) []byte {
	body := map[string]string{"input": loadgen.RandomBase64(w.inputBytes)}
	maps.Copy(body, w.vaultOptions)
	return v.request("transit/"+w.vaultPath+"/"+w.vaultKey, body)
}

// serverLoad returns a function that runs one round of load against a server, and measures the CPU time that the server
// uses during that round.
func serverLoad(b *testing.B, address string, pid int, c loadgen.Case) func() measured {
	cfg := vaultRound
	cfg.Endpoints = []loadgen.Endpoint{{Address: address}}
	return func() measured { return runRound(b, cfg, c, func() time.Duration { return cpuOf(b, pid) }) }
}

// hasField returns a check that a JSON response has a string field of this name.
func hasField(name string) func([]byte) error {
	want := []byte(`"` + name + `":"`)
	return func(body []byte) error {
		if !bytes.Contains(body, want) {
			return fmt.Errorf("the response has no field %s", name)
		}
		return nil
	}
}

// measureBare repeats a cryptographic operation in this process, for as long as one benchmark round lasts. It returns
// the CPU time per repetition.
func measureBare(b *testing.B, primitive func()) measured {
	before := cpuOf(b, os.Getpid())
	calls := 0
	for end := time.Now().Add(vaultRound.Duration); time.Now().Before(end); calls++ {
		primitive()
	}
	return measured{cpu: (cpuOf(b, os.Getpid()) - before) / time.Duration(calls)}
}

// BenchmarkKeyGeneration compares the latency of Encrypt and of Ed25519 signatures, at a moderate rate, on a quiet node
// and while four callers keep asking it for RSA-4096 keys.
func BenchmarkKeyGeneration(b *testing.B) {
	u := newUser(harness.StartRegions(b, 1, 1))
	signer, sign := signingWorkloads[1].prepare(u.regions)
	cfg := loadgen.Config{Connections: 16, Rate: 500, Duration: time.Second}
	var encrypts, signs [2]series // index 0 is measured on a quiet node, and index 1 while it generates RSA keys
	for range *roundCount {
		waitUntilIdle(u.regions)
		for busy := range 2 {
			stop := generateKeys(b, u, 4*busy)
			encrypts[busy] = append(encrypts[busy], u.load(cfg, u.encrypt(smallSize)))
			signs[busy] = append(signs[busy], signer.load(cfg, sign))
			stop()
		}
	}
	tail := func(m measured) float64 { return m.p99.Seconds() * 1e6 }
	reportRatio(b, "Encrypt-p50-busy/quiet", latencyMicroseconds, encrypts[1], encrypts[0])
	reportRatio(b, "Encrypt-p99-busy/quiet", tail, encrypts[1], encrypts[0])
	reportRatio(b, "Sign-p50-busy/quiet", latencyMicroseconds, signs[1], signs[0])
	reportRatio(b, "Sign-p99-busy/quiet", tail, signs[1], signs[0])
}

// generateKeys starts callers that create RSA-4096 keys until stop is called. Throttled calls are expected.
func generateKeys(b *testing.B, u *user, callers int) (stop func()) {
	ctx, cancel := context.WithCancel(b.Context())
	root := u.regions.Client(u.region)
	var wg sync.WaitGroup
	for range callers {
		wg.Go(func() {
			for ctx.Err() == nil {
				_, err := root.CreateKey(ctx, client.CreateKeyRequest{KeySpec: crypto.AlgorithmRSA4096.Spec()})
				if err != nil && ctx.Err() == nil && !kms.HasErrorCode(err, protocol.CodeRejectedThrottling) {
					b.Errorf("CreateKey: %v", err)
					return
				}
			}
		})
	}
	return func() {
		cancel()
		wg.Wait()
		root.Close()
	}
}
