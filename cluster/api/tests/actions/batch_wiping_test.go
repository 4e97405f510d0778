package actions_test

import (
	"net/http/httptest"
	"testing"

	"meridian/cluster/api/client"
	"meridian/cluster/api/tests/apitest"
	"meridian/cluster/node/clustertest/leftover"
	"meridian/cluster/protocol/rows"
	"meridian/crypto"
	"meridian/store"
	"meridian/store/storetest/tier"
)

// whileServed calls the given function with a new HTTP listener for the server, and a new client. Before it returns, it
// waits for the server to finish all requests, and closes the listener and the client.
func whileServed(t *testing.T, b *apitest.Batches, work func()) {
	t.Helper()
	listener := httptest.NewServer(b.Server)
	defer listener.Close() // waits for the requests in flight
	c, err := client.New(client.Config{
		Endpoints:   []string{listener.URL},
		AccessKeyID: apitest.AccessKey,
		Secret:      crypto.Secret(apitest.Secret),
		Now:         b.Clock.Now,
	})
	if err != nil {
		t.Fatal(err)
	}
	defer c.Close()
	before := b.Client
	b.Client = c
	defer func() { b.Client = before }()
	work()
}

// batchMessage encrypts the given keys under the public key with which this region receives data keys, as the source region
// of a migration would. tagKey is the HMAC key for the rows' checksums.
func batchMessage(
	t *testing.T, b *apitest.Batches, purpose crypto.TransferPurpose, tagKey leftover.Secret, dataKeys ...leftover.Secret,
) []byte {
	t.Helper()
	public, err := crypto.ParseTransportPublic(b.Public)
	if err != nil {
		t.Fatal(err)
	}
	inside := tagKey.AppendTo(make([]byte, 0, 4096))
	for _, k := range dataKeys {
		inside = append(inside, byte(len(k)>>8), byte(len(k)))
		inside = k.AppendTo(inside)
	}
	defer clear(inside)
	transfer := crypto.TransferContext{From: apitest.RegionID, To: apitest.RegionID, Version: 1, Purpose: purpose}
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
	b := apitest.NewBatches(t)
	key := b.NewKey(t)
	tagKey := leftover.New(crypto.TagKeyBytes)
	dataKey := leftover.New(48)
	last := leftover.New(48)
	var items []apitest.Sealed
	wantTwoSuccesses := func(t *testing.T, all []apitest.Outcome) {
		t.Helper()
		if len(all) != 2 || all[0].Code != "" || all[1].Code != "" {
			t.Fatalf("got the rows %+v, want two successes", all)
		}
	}
	wantWipedAfter := func(t *testing.T, work func()) {
		t.Helper()
		memory := leftover.HeapAfter(t, func() { whileServed(t, b, work) })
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
			message := batchMessage(t, b, crypto.CarriesDataKeys, tagKey, dataKey, last)
			response, err := b.Rows(t, "ImportDataKeys",
				apitest.ImportBody(t, message, apitest.SealedFor{Key: key, Context: ``},
					apitest.SealedFor{Key: key, Context: ``}))
			if err != nil {
				t.Fatal(err)
			}
			all := apitest.Outcomes(t, rows.NewReader(response), true)
			wantTwoSuccesses(t, all)
			items = []apitest.Sealed{{Blob: all[0].Blob, Context: ``}, {Blob: all[1].Blob, Context: ``}}
		})
	})
	t.Run("TagDataKeys", func(t *testing.T) {
		wantWipedAfter(t, func() {
			message := batchMessage(t, b, crypto.CarriesTagKey, tagKey)
			response, err := b.Rows(t, "TagDataKeys",
				append(rows.AppendMessage(nil, message), apitest.SealedBody(t, items...)...))
			if err != nil {
				t.Fatal(err)
			}
			wantTwoSuccesses(t, apitest.Outcomes(t, rows.NewReader(response), false))
		})
	})
	t.Run("ExportDataKeys", func(t *testing.T) {
		wantWipedAfter(t, func() {
			message, all := b.Export(t, b.ExportBody(t, items...))
			wantTwoSuccesses(t, all)
			// The export has generated a new HMAC key for the rows' checksums. Decrypt the exported message to get that
			// key, so that the heap can be searched for it.
			err := b.View(func(v *store.View) error {
				k, err := b.TransportKey(v, 1)
				if err != nil {
					return err
				}
				transfer := crypto.TransferContext{
					From: apitest.RegionID, To: apitest.RegionID, Version: 1, Purpose: crypto.CarriesDataKeys,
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
