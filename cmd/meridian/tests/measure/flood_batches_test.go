//go:build measure

package measure

import (
	"bufio"
	"bytes"
	"context"
	"crypto/tls"
	"fmt"
	"io"
	"net/http"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	"meridian/cluster/api/client"
	"meridian/cluster/protocol"
	"meridian/cmd/meridian/internal/devregion"
	"meridian/cmd/meridian/internal/loadgen"
	"meridian/cmd/meridian/tests/harness"
	"meridian/crypto"
)

// batchFlood describes a flood in which each caller repeats a batch request with the maximum number of items.
type batchFlood struct {
	name       string
	call       func(*flooded) loadgen.Call
	callers    int
	neverReads bool // the callers never read a response
}

var batchFloods = []batchFlood{
	{name: "full bodies", call: (*flooded).fullBody, callers: floodSize / 2},
	{name: "data keys", call: (*flooded).largeDataKeys, callers: floodSize / 2},
	{name: "default plaintext", call: (*flooded).largeDefaultPlaintext, callers: floodSize / 2},
	{name: "distinct contexts", call: (*flooded).distinctContexts, callers: floodSize / 2},
	// The kernel buffers megabytes for each caller that never reads, so this flood has fewer callers.
	{name: "unread responses", call: (*flooded).largeDefaultPlaintext, callers: floodSize / 10, neverReads: true},
	{name: "RSA", call: (*flooded).fromRSA, callers: floodSize / 2},
	{name: "RSA after large items", call: (*flooded).fromRSAAfterLargeItems, callers: floodSize / 2},
}

// While one access key floods a node with maximum-size batches, a caller with another access key sends batches, signing
// calls and writes. These must all succeed. The node must stay below memoryBound, and release the flood's connections
// and memory afterwards.
func TestFloodOfBatches(t *testing.T) {
	for _, flood := range batchFloods {
		t.Run(flood.name, func(t *testing.T) {
			f := startFlooded(t, 1, highConnectionLimit)
			call := flood.call(f)
			f.checkBatch(call, protocol.MaxBatchItems)
			small := loadgen.BatchParams(f.encryption(smallSize).params, emptyItems(10))
			var calls *callCounts
			var stop func()
			f.wantServedDuring(
				func() { calls, stop = f.floodWithBatches(flood, call) },
				apiCall{action: protocol.ActionBatchEncrypt, params: small, items: 10},
				f.signing(),
				apiCall{action: protocol.ActionCreateKey},
			)
			stop()
			t.Log("the flood's calls:", calls)
			f.awaitRelease()
		})
	}
}

// checkBatch checks that every item of the batch succeeds on an idle node. That shows that a flood of such batches
// causes real work.
func (f *flooded) checkBatch(call loadgen.Call, items int) {
	f.T.Helper()
	f.check(f.goodCaller(callStyle{}).call(apiCall{action: call.Action, params: call.Params, items: items}))
}

// floodWithBatches starts callers that repeat a batch request. They sign with the access key floodKey, and connect from
// usualAddress. It returns when the node has received as many requests as there are callers, and has served or
// throttled some.
func (f *flooded) floodWithBatches(flood batchFlood, call loadgen.Call) (calls *callCounts, stop func()) {
	key := loadgen.Key{ID: floodKey, Secret: crypto.Secret(devregion.AccessKeySecret), Signature: client.V3}
	sender := &batchSender{signer: loadgen.NewSigner(f.node.API, key, call)}
	_, cfg := f.clientOf(floodKey, client.V3)
	trust, err := cfg.TLS()
	f.check(err)
	trust.ServerName = usualAddress
	trust.CurvePreferences = []tls.CurveID{tls.X25519} // the cheapest handshake
	served := fmt.Sprintf(`requests_total{action=%q,code="OK"}`, call.Action)
	throttled := fmt.Sprintf(`requests_total{action=%q,code=%q}`, call.Action, protocol.CodeRejectedThrottling)
	servedBefore := f.metric(served)
	calls = newCallCounts()
	stop = repeatInBackground(f.T, flood.callers, floodPause, func(ctx context.Context) {
		raw, err := f.dial(ctx, usualAddress, f.node.API)
		if err != nil {
			calls.add(err)
			return
		}
		defer raw.Close()
		defer context.AfterFunc(ctx, func() { _ = raw.Close() })() // a call in progress then fails
		conn := tls.Client(raw, trust)
		responses := bufio.NewReader(conn)
		for keepAlive := true; keepAlive; {
			err := sender.send(conn)
			keepAlive = err == nil
			if err == nil && !flood.neverReads {
				keepAlive, err = discardResponse(responses)
			}
			if ctx.Err() != nil {
				return
			}
			calls.add(err)
			if err != nil || flood.neverReads {
				sleepUnlessDone(ctx, floodPause)
			}
		}
	})
	f.await("the flood has reached full strength", func() bool {
		arrived := calls.total() + int(f.metric("requests_in_flight"))
		return arrived >= flood.callers && f.metric(served)+f.metric(throttled) > servedBefore+1
	})
	return calls, stop
}

// batchSender sends requests with a V3 signature. They share one body, so that the flood itself needs little memory.
type batchSender struct {
	signer *loadgen.Signer

	mu      sync.Mutex
	request []byte
	body    []byte
}

func (s *batchSender) send(conn io.Writer) error {
	s.mu.Lock()
	s.request = s.signer.Append(s.request[:0], time.Now())
	headerBytes := bytes.Index(s.request, []byte("\r\n\r\n")) + len("\r\n\r\n")
	header := slices.Clone(s.request[:headerBytes])
	if s.body == nil {
		s.body = slices.Clone(s.request[headerBytes:])
	}
	s.mu.Unlock()
	if _, err := conn.Write(header); err != nil {
		return err
	}
	_, err := conn.Write(s.body)
	return err
}

// discardResponse reads a response, and reports whether the connection stays open. A status other than 200 is an error.
func discardResponse(r *bufio.Reader) (keepAlive bool, err error) {
	response, err := http.ReadResponse(r, nil)
	if err != nil {
		return false, err
	}
	if _, err := io.Copy(io.Discard, response.Body); err != nil {
		return false, err
	}
	if response.StatusCode != http.StatusOK {
		return !response.Close, &client.Error{Status: response.StatusCode, Code: response.Status}
	}
	return !response.Close, nil
}

// emptyItems returns batch items without parameters of their own, so that the batch's default parameters apply.
func emptyItems(count int) []map[string]string {
	return slices.Repeat([]map[string]string{{}}, count)
}

func fullBatch(action string, defaults map[string]string, item func(i int) map[string]string) loadgen.Call {
	items := emptyItems(protocol.MaxBatchItems)
	for i := range items {
		if item != nil {
			items[i] = item(i)
		}
	}
	return loadgen.Call{Action: action, Params: loadgen.BatchParams(defaults, items)}
}

// fullBody returns a batch whose body is within 1% of the limit.
func (f *flooded) fullBody() loadgen.Call {
	item := map[string]string{"Plaintext": strings.Repeat("A", 1012)} // Base64 that needs no escaping
	defaults := map[string]string{"KeyId": f.key}
	return fullBatch(protocol.ActionBatchEncrypt, defaults, func(int) map[string]string { return item })
}

func (f *flooded) largeDataKeys() loadgen.Call {
	defaults := map[string]string{"KeyId": f.key, "NumberOfBytes": "1024"}
	return fullBatch(protocol.ActionBatchGenerateDataKey, defaults, nil)
}

func (f *flooded) largeDefaultPlaintext() loadgen.Call {
	return fullBatch(protocol.ActionBatchEncrypt, f.encryption(protocol.DefaultMaxPlaintextBytes).params, nil)
}

// distinctContexts returns a ReEncrypt batch whose items each have their own destination context, and so need their own
// audit record. All items share one large source context.
func (f *flooded) distinctContexts() loadgen.Call {
	large := fmt.Sprintf(`{"note":%q}`, strings.Repeat("a", protocol.MaxBatchBytes/protocol.MaxBatchItems-100))
	params := f.encryption(smallSize).params
	params["EncryptionContext"] = large
	defaults := map[string]string{
		"CiphertextBlob": f.encrypted(protocol.ActionEncrypt, params), "SourceEncryptionContext": large,
		"DestinationKeyId": f.key,
	}
	return fullBatch(protocol.ActionBatchReEncrypt, defaults, func(i int) map[string]string {
		return map[string]string{"DestinationEncryptionContext": rowContext(i)}
	})
}

// fromRSA returns a batch in which every item needs a private key operation.
func (f *flooded) fromRSA() loadgen.Call {
	return fullBatch(protocol.ActionBatchReEncrypt, f.rsaSource(), nil)
}

// fromRSAAfterLargeItems returns a BatchReEncrypt with a large response. Only its last item needs an RSA private key.
func (f *flooded) fromRSAAfterLargeItems() loadgen.Call {
	last := f.rsaSource()
	blob := f.encrypted(protocol.ActionEncrypt, f.encryption(protocol.DefaultMaxPlaintextBytes).params)
	defaults := map[string]string{"CiphertextBlob": blob, "DestinationKeyId": f.key}
	return fullBatch(protocol.ActionBatchReEncrypt, defaults, func(i int) map[string]string {
		if i == protocol.MaxBatchItems-1 {
			return last
		}
		return map[string]string{}
	})
}

// rsaSource creates an RSA key, and returns the parameters of a ReEncrypt call for one of its ciphertexts.
func (f *flooded) rsaSource() map[string]string {
	const algorithm = "RSAES_OAEP_SHA_256"
	key, version := f.createPair(map[string]string{"KeySpec": "RSA_2048", "KeyUsage": "ENCRYPT/DECRYPT"})
	blob := f.encrypted(protocol.ActionAsymmetricEncrypt, map[string]string{
		"KeyId": key, "KeyVersionId": version, "Algorithm": algorithm, "Plaintext": loadgen.RandomBase64(smallSize),
	})
	return map[string]string{
		"CiphertextBlob": blob, "SourceKeyId": key, "SourceKeyVersionId": version,
		"SourceEncryptionAlgorithm": algorithm, "DestinationKeyId": f.key,
	}
}

// encrypted calls an action and returns its ciphertext.
func (f *flooded) encrypted(action string, params map[string]string) string {
	return harness.Must[harness.CryptResponse](f.T, f.Client(f.region), action, params).CiphertextBlob
}
