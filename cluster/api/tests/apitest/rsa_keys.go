package apitest

import (
	"crypto/fips140"
	"embed"
	"encoding/pem"
	"fmt"
	"sync"
	"sync/atomic"
	"testing"

	"meridian/crypto"
)

//go:embed testdata/rsa*.pem
var rsaFiles embed.FS

// rsaPairs loads the RSA key pairs that these tests share. Each file is the output of several runs of
// `openssl genpkey -algorithm RSA -pkeyopt rsa_keygen_bits:BITS`.
var rsaPairs = map[crypto.Algorithm]func() ([]*crypto.PrivateKey, error){
	crypto.AlgorithmRSA2048: loadPairsOnce(crypto.AlgorithmRSA2048, "testdata/rsa2048.pem"),
	crypto.AlgorithmRSA3072: loadPairsOnce(crypto.AlgorithmRSA3072, "testdata/rsa3072.pem"),
	crypto.AlgorithmRSA4096: loadPairsOnce(crypto.AlgorithmRSA4096, "testdata/rsa4096.pem"),
}

// loadPairsOnce returns a function that parses a file of private keys on its first call. In FIPS mode it replaces the
// first key with a generated one, so that the tests of that mode also cover generation.
func loadPairsOnce(a crypto.Algorithm, path string) func() ([]*crypto.PrivateKey, error) {
	return sync.OnceValues(func() ([]*crypto.PrivateKey, error) {
		text, err := rsaFiles.ReadFile(path)
		if err != nil {
			return nil, err
		}
		var pairs []*crypto.PrivateKey
		for block, rest := pem.Decode(text); block != nil; block, rest = pem.Decode(rest) {
			pair, err := crypto.ParsePrivateKey(a, block.Bytes)
			if err != nil {
				return nil, fmt.Errorf("%s: %w", path, err)
			}
			pairs = append(pairs, pair)
		}
		if fips140.Enabled() {
			pairs[0], err = crypto.GenerateKey(a)
		}
		return pairs, err
	})
}

// fewPairs returns a key generator for the server. For RSA it cycles through the key pairs in testdata, because
// generating them would take most of the time of these tests. For other algorithms it generates new keys.
func fewPairs() func(crypto.Algorithm) (*crypto.PrivateKey, error) {
	asked := map[crypto.Algorithm]*atomic.Int32{}
	for a := range rsaPairs {
		asked[a] = new(atomic.Int32)
	}
	return func(a crypto.Algorithm) (*crypto.PrivateKey, error) {
		if asked[a] == nil {
			return crypto.GenerateKey(a)
		}
		pairs, err := rsaPairs[a]()
		if err != nil {
			return nil, err
		}
		return pairs[int(asked[a].Add(1)-1)%len(pairs)], nil
	}
}

// CheapPair returns a key pair. For RSA, that is the first pair in testdata. For other algorithms, it is a new pair.
func CheapPair(tb testing.TB, a crypto.Algorithm) *crypto.PrivateKey {
	tb.Helper()
	pair, err := fewPairs()(a)
	if err != nil {
		tb.Fatal(err)
	}
	return pair
}
