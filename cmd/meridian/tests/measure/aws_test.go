//go:build measure

package measure

import (
	"bytes"
	"flag"
	"fmt"
	"testing"
	"time"

	"meridian/cluster/api/client"
	"meridian/cluster/protocol"
	"meridian/cmd/meridian/internal/devregion"
	"meridian/cmd/meridian/internal/loadgen"
	"meridian/cmd/meridian/tests/harness"
)

var otherBinary = flag.String("other.binary", "", "the build that BenchmarkOtherBuild compares with this one")

// BenchmarkAWS compares the server's CPU time for an Encrypt through the AWS-compatible API with that for an Encrypt
// through the default, Alibaba-compatible API, signed with V3 and with V1. All calls use TLS and a user with a policy,
// and are audited.
func BenchmarkAWS(b *testing.B) {
	u := newUser(harness.StartRegions(b, 1, 1, "aws.enabled=true"))
	waitUntilIdle(u.regions)
	results := alternate(u.encryptOverTLS(client.V3), u.encryptThroughAWS, u.encryptOverTLS(client.V1))
	reportRatio(b, "aws/v3", cpuMicroseconds, results[1], results[0])
	reportRatio(b, "aws/v1", cpuMicroseconds, results[1], results[2])
}

// BenchmarkOtherBuild compares this build with the one that -other.binary names. It measures the server's CPU time for
// an Encrypt and for a BatchEncrypt, both through the Alibaba-compatible API.
func BenchmarkOtherBuild(b *testing.B) {
	if *otherBinary == "" {
		b.Skip("needs -other.binary")
	}
	current := newUser(harness.StartRegions(b, 1, 1, "aws.enabled=true"))
	r := harness.PrepareRegions(b, 1, 1)
	r.Launcher.Binary = *otherBinary
	r.Start(r.Layout.Nodes()...)
	r.WaitReady(r.Layout.Nodes()...)
	other := newUser(r)
	waitUntilIdle(r)
	defer func(round loadgen.Config) { tlsRound = round }(tlsRound)
	for _, callers := range []int{1, 16} {
		tlsRound.Connections = callers
		results := alternate(current.encryptOverTLS(client.V3), other.encryptOverTLS(client.V3))
		reportRatio(b, fmt.Sprint(callers, "-callers-this/other"), cpuMicroseconds, results[0], results[1])
	}
	results := alternate(current.encryptBatches, other.encryptBatches)
	reportRatio(b, "batch-this/other", cpuMicroseconds, results[0], results[1])
}

// encryptBatches runs a round of BatchEncrypt calls with small items, over plain HTTP.
func (u *user) encryptBatches() measured {
	node := u.region.Nodes[0]
	cfg := loadgen.Config{Connections: 4, Count: 200, Endpoints: []loadgen.Endpoint{{Address: node.HTTP}}}
	batches := workload{items: vaultBatchSize}.meridianCase(u, node.HTTP)
	return runRound(u.regions.T, cfg, batches, func() time.Duration { return cpu(u.regions, node) })
}

// encryptOverTLS returns a function that measures one round of small Encrypt calls through the Alibaba-compatible API.
func (u *user) encryptOverTLS(signature client.Signature) func() measured {
	key := u.accessKey
	key.Signature = signature
	return func() measured {
		signer := loadgen.NewSigner(u.region.Nodes[0].API, key, u.encrypt(smallSize))
		signer.Presign(int(tlsRound.Count))
		return u.loadOverTLS(loadgen.Case{Signers: []*loadgen.Signer{signer}})
	}
}

// encryptThroughAWS measures one round of small Encrypt calls through the AWS API, with the key's ARN. It repeats one
// signed request. That costs the server as much as distinct requests, because it verifies each signature and keeps no
// nonces for this API.
func (u *user) encryptThroughAWS() measured {
	t := u.regions.T
	signer := harness.AWSSigner{
		Node: u.region.Nodes[0], AccessKeyID: u.accessKey.ID, Secret: string(u.accessKey.Secret),
		SessionToken: u.accessKey.SessionToken,
	}
	arn := protocol.AWSKeyARN(u.region.ID, devregion.Account, u.keyID)
	body := fmt.Sprintf(`{"KeyId":%q,"Plaintext":%q}`, arn, loadgen.RandomBase64(smallSize))
	var request bytes.Buffer
	if err := signer.Request(t, time.Now(), "Encrypt", body).Write(&request); err != nil {
		t.Fatal(err)
	}
	return u.loadOverTLS(loadgen.Case{Request: request.Bytes()})
}

// tlsRound is the load of one round over TLS. It is short, so that the machine's speed changes little between the
// rounds that are compared. The handshakes take about 1% of a round's CPU time.
var tlsRound = loadgen.Config{Connections: 8, Count: 3000}

func (u *user) loadOverTLS(c loadgen.Case) measured {
	t := u.regions.T
	node := u.region.Nodes[0]
	cfg := tlsRound
	cfg.Endpoints = []loadgen.Endpoint{{Address: node.API, TLS: harness.TLSConfig(t, u.region)}}
	return runRound(t, cfg, c, func() time.Duration { return cpu(u.regions, node) })
}
