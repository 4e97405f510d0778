package api

import (
	"sync"
	"sync/atomic"

	"meridian/crypto"
)

var rsaPairs sync.Map // by algorithm and number, of func() (*crypto.PrivateKey, error)

// fewPairs hands out the same RSA pairs again after some: making them would be most of the time of these tests.
func fewPairs() func(crypto.Algorithm) (*crypto.PrivateKey, error) {
	asked := map[crypto.Algorithm]*atomic.Int32{crypto.AlgorithmRSA2048: {}, crypto.AlgorithmRSA3072: {}}
	return func(a crypto.Algorithm) (*crypto.PrivateKey, error) {
		generate := func() (*crypto.PrivateKey, error) { return crypto.GenerateKey(a) }
		if asked[a] == nil {
			return generate()
		}
		pair, _ := rsaPairs.LoadOrStore([2]int32{int32(a), asked[a].Add(1) % 16}, sync.OnceValues(generate))
		return pair.(func() (*crypto.PrivateKey, error))()
	}
}
