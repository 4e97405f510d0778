package api

import (
	"net/http/httptest"
	"testing"

	"meridian/cluster/api/client"
	"meridian/cluster/node/clustertest/leftover"
	"meridian/cluster/protocol/rows"
	"meridian/crypto"
	"meridian/store"
	"meridian/store/storetest/tier"
)

// whileServed calls the given function with a new HTTP listener for the server, and a new client. Before it returns, it
// waits for the server to finish all requests, and closes the listener and the client.
func (b *batches) whileServed(t *testing.T, work func()) {
	t.Helper()
	listener := httptest.NewServer(b.server)
	defer listener.Close() // waits for the requests in flight
	c, err := client.New(client.Config{
		Endpoints:   []string{listener.URL},
		AccessKeyID: testAccessKey,
		Secret:      crypto.Secret(testSecret),
		Now:         b.clock.now,
	})
	if err != nil {
		t.Fatal(err)
	}
	defer c.Close()
	before := b.client
	b.client = c
	defer func() { b.client = before }()
	work()
}

// message encrypts the given keys under the public key with which this region receives data keys, as the source region
// of a migration would. tagKey is the HMAC key for the rows' checksums.
func (b *batches) message(
	t *testing.T, purpose crypto.TransferPurpose, tagKey leftover.Secret, dataKeys ...leftover.Secret,
) []byte {
	t.Helper()
	public, err := crypto.ParseTransportPublic(b.public)
	if err != nil {
		t.Fatal(err)
	}
	inside := tagKey.AppendTo(make([]byte, 0, 4096))
	for _, k := range dataKeys {
		inside = append(inside, byte(len(k)>>8), byte(len(k)))
		inside = k.AppendTo(inside)
	}
	defer clear(inside)
	transfer := crypto.TransferContext{From: testRegionID, To: testRegionID, Version: 1, Purpose: purpose}
	message, err := public.Seal(transfer, inside)
	if err != nil {
		t.Fatal(err)
	}
	return message
}

// The actions of a migration handle plaintext data keys, and an HMAC key (tagKey) with which the two regions compute
// checksums of those data keys. After each action has responded, the test searches the heap, and must find none of
// these keys. The subtests run in order: the import provides the ciphertexts for the other two.
func TestBatchesAreWiped(t *testing.T) {
	tier.Slow(t)
	b := newBatches(t)
	key := b.newKey(t)
	tagKey := leftover.New(crypto.TagKeyBytes)
	dataKey := leftover.New(48)
	last := leftover.New(48)
	var items []sealed
	wantTwoSuccesses := func(t *testing.T, all []outcome) {
		t.Helper()
		if len(all) != 2 || all[0].code != "" || all[1].code != "" {
			t.Fatalf("got the rows %+v, want two successes", all)
		}
	}
	wantWipedAfter := func(t *testing.T, work func()) {
		t.Helper()
		memory := leftover.HeapAfter(t, func() { b.whileServed(t, work) })
		for name, secret := range map[string]leftover.Secret{
			"the tag key":       tagKey,
			"a data key":        dataKey,
			"the last data key": last,
		} {
			if secret.In(memory) {
				t.Errorf("%s is left in memory", name)
			}
		}
	}
	t.Run("ImportDataKeys", func(t *testing.T) {
		wantWipedAfter(t, func() {
			message := b.message(t, crypto.CarriesDataKeys, tagKey, dataKey, last)
			response, err := b.rows(t, "ImportDataKeys", importBody(t, message, sealedFor{key, ``}, sealedFor{key, ``}))
			if err != nil {
				t.Fatal(err)
			}
			all := outcomes(t, rows.NewReader(response), true)
			wantTwoSuccesses(t, all)
			items = []sealed{{all[0].blob, ``}, {all[1].blob, ``}}
		})
	})
	t.Run("TagDataKeys", func(t *testing.T) {
		wantWipedAfter(t, func() {
			message := b.message(t, crypto.CarriesTagKey, tagKey)
			response, err := b.rows(t, "TagDataKeys", append(rows.AppendMessage(nil, message), sealedBody(t, items...)...))
			if err != nil {
				t.Fatal(err)
			}
			wantTwoSuccesses(t, outcomes(t, rows.NewReader(response), false))
		})
	})
	t.Run("ExportDataKeys", func(t *testing.T) {
		wantWipedAfter(t, func() {
			message, all := b.export(t, b.exportBody(t, items...))
			wantTwoSuccesses(t, all)
			// The export has generated a new HMAC key for the rows' checksums. Decrypt the exported message to get that
			// key, so that the heap can be searched for it.
			err := b.view(func(v *store.View) error {
				k, err := b.TransportKey(v, 1)
				if err != nil {
					return err
				}
				transfer := crypto.TransferContext{
					From: testRegionID, To: testRegionID, Version: 1, Purpose: crypto.CarriesDataKeys,
				}
				inside, err := k.Open(transfer, message)
				defer inside.Wipe()
				if err == nil {
					tagKey = leftover.Hide(inside[:crypto.TagKeyBytes])
				}
				return err
			})
			if err != nil {
				t.Fatal(err)
			}
		})
	})
}
