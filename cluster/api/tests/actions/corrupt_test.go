package actions_test

import (
	"bytes"
	"cmp"
	"context"
	"errors"
	"net/http"
	"os"
	"slices"
	"testing"
	"time"

	"meridian/cluster/api"
	"meridian/cluster/api/client"
	"meridian/cluster/api/tests/apitest"
	"meridian/cluster/node"
	"meridian/cluster/node/nodeerr"
	"meridian/cluster/protocol"
	"meridian/cluster/protocol/rows"
	"meridian/cluster/replicate"
	"meridian/crypto"
	"meridian/store"
)

// corruptRegion is the backend of a node on which the versions of one key are permanently corrupt. The field others has
// the statuses of the region's other nodes.
type corruptRegion struct {
	*apitest.Region
	key    string
	others []protocol.MemberStatus
}

func (r *corruptRegion) Status() protocol.NodeStatus { return apitest.CorruptStatus }

func (r *corruptRegion) Members(context.Context) ([]protocol.MemberStatus, error) {
	return append([]protocol.MemberStatus{{Status: &apitest.CorruptStatus}}, r.others...), nil
}

func (r *corruptRegion) Cipher(v *store.View, k *store.Key, version crypto.VersionID) (crypto.Cipher, error) {
	if k.ID.String() == r.key {
		return nil, store.ErrCorrupt
	}
	return r.Region.Cipher(v, k, version)
}

func (r *corruptRegion) ReadWith(ctx context.Context, o node.ReadOptions, f func(*store.View) error) error {
	err := r.Region.ReadWith(ctx, o, f)
	if errors.Is(err, store.ErrCorrupt) {
		return &nodeerr.UnavailableError{Reason: "its copy is corrupt", Corrupt: true}
	}
	return err
}

// corruptFixture has a ciphertext under an intact key, and one under a corrupt key.
type corruptFixture struct {
	*apitest.Batches
	region                  *corruptRegion
	intactKey, intact, lost string
}

func newCorruptFixture(t *testing.T) *corruptFixture {
	b := apitest.NewBatches(t)
	region := &corruptRegion{Region: b.Region, key: b.NewKey(t)}
	f := &corruptFixture{Batches: b, region: region, intactKey: b.NewKey(t)}
	f.intact = b.Encrypt(t, f.intactKey, "x")
	f.lost = b.Encrypt(t, region.key, "x")
	b.Harness = b.OnNewNode(t, func(c *api.Config) { c.Backend = region })
	b.Serve(t)
	return f
}

// Each batch has one item that needs a corrupt key and one that does not. Only the former fails, with the reason
// Corrupt.
func TestCorruptRecordFailsOnlyItsItem(t *testing.T) {
	f := newCorruptFixture(t)
	keys := apitest.JSONArray(t, params{"KeyId": f.region.key}, params{"KeyId": f.intactKey})
	blobs := apitest.JSONArray(t, params{"CiphertextBlob": f.lost}, params{"CiphertextBlob": f.intact})
	pair := f.Pair(t, "EC_SM2", apitest.UsageEncrypt, "SM2PKE")
	fromPair := params{
		"CiphertextBlob": f.OK(t, "AsymmetricEncrypt",
			apitest.With(pair, "Plaintext", apitest.B64("x"))).Text("CiphertextBlob"),
		"SourceKeyId":               pair["KeyId"],
		"SourceKeyVersionId":        pair["KeyVersionId"],
		"SourceEncryptionAlgorithm": "SM2PKE",
	}
	// The first item of this batch needs a private key. Such a batch takes another code path, in which each item reads
	// the store separately.
	withOwnViews := apitest.JSONArray(t, fromPair, params{"CiphertextBlob": f.lost})
	const firstFails = protocol.CodeServiceUnavailableTemporary + " OK"
	for _, tc := range []struct {
		action string
		params params
		want   string
	}{
		{"BatchEncrypt", params{"Items": keys, "Plaintext": apitest.B64("x")}, firstFails},
		{"BatchGenerateDataKey", params{"Items": keys}, firstFails},
		{"BatchDecrypt", params{"Items": blobs}, firstFails},
		{"BatchReEncrypt", params{"Items": blobs, "DestinationKeyId": f.intactKey}, firstFails},
		{
			"BatchReEncrypt", params{"Items": withOwnViews, "DestinationKeyId": f.intactKey},
			"OK " + protocol.CodeServiceUnavailableTemporary,
		},
	} {
		r := f.OK(t, tc.action, tc.params)
		if got := r.Codes(); got != tc.want {
			t.Errorf("%s: the items have the codes %q, want %q", tc.action, got, tc.want)
		}
		for _, item := range r.Items() {
			if got := item.Text("Details.Reason"); item.Code != "" && got != string(protocol.ReasonCorrupt) {
				t.Errorf("%s: an item has the reason %q, want Corrupt", tc.action, got)
			}
		}
	}
}

// Each of the batch actions that migrate data keys gets two rows, of which the first needs a corrupt key. That row
// fails, and the second succeeds.
func TestCorruptRecordFailsOnlyItsRow(t *testing.T) {
	f := newCorruptFixture(t)
	wantFirstFails := func(action string, rows []apitest.Outcome) {
		t.Helper()
		var got []string
		for _, row := range rows {
			got = append(got, row.Code)
		}
		if want := []string{protocol.CodeServiceUnavailableTemporary, ""}; !slices.Equal(got, want) {
			t.Errorf("%s: the rows have the codes %q, want %q", action, got, want)
		}
	}
	items := []apitest.Sealed{{Blob: f.lost}, {Blob: f.intact}}
	message, exported := f.Export(t, f.ExportBody(t, items...), "Carries", "tags")
	wantFirstFails("ExportDataKeys", exported)

	response, err := f.Rows(t, "TagDataKeys", append(rows.AppendMessage(nil, message), apitest.SealedBody(t, items...)...))
	if err != nil {
		t.Fatal(err)
	}
	wantFirstFails("TagDataKeys", apitest.Outcomes(t, rows.NewReader(response), false))

	message, _ = f.Export(t, f.ExportBody(t, items[1], items[1]))
	body := apitest.ImportBody(t, message, apitest.SealedFor{Key: f.region.key}, apitest.SealedFor{Key: f.intactKey})
	response, err = f.Rows(t, "ImportDataKeys", body)
	if err != nil {
		t.Fatal(err)
	}
	wantFirstFails("ImportDataKeys", apitest.Outcomes(t, rows.NewReader(response), true))
}

// A request needs a key that is corrupt on this node. Each case sets the status of the region's other node. If that
// node is intact, the whole BatchDecrypt must fail, so that the client fails over to it. Otherwise a failover cannot
// help, so BatchDecrypt must not trigger one. A single Decrypt then gets a 503 with the reason Corrupt.
func TestCorruptRecordFailsTheWholeBatchOnlyIfAnotherNodeIsIntact(t *testing.T) {
	f := newCorruptFixture(t)
	for name, tc := range map[string]struct {
		other      *protocol.NodeStatus
		wantReason protocol.Reason
	}{
		"intact":              {&protocol.NodeStatus{}, ""},
		"corrupt":             {&apitest.CorruptStatus, protocol.ReasonCorrupt},
		"down":                {nil, protocol.ReasonCorrupt},
		"waiting for a state": {&protocol.NodeStatus{Refuses: []string{protocol.NotReadyNoRegion}}, protocol.ReasonCorrupt},
	} {
		t.Run(name, func(t *testing.T) {
			f.region.others = []protocol.MemberStatus{{Status: tc.other}}
			f.Clock.Advance(time.Second)
			_, err := f.Client.Call(t.Context(), "Decrypt", params{"CiphertextBlob": f.lost}, nil)
			single, ok := errors.AsType[*client.Error](err)
			if !ok || single.Status != http.StatusServiceUnavailable {
				t.Fatalf("Decrypt returned %v, want the status 503", err)
			}
			if single.Code != protocol.CodeServiceUnavailableTemporary {
				t.Errorf("Decrypt has the code %s, want ServiceUnavailableTemporary", single.Code)
			}
			if single.Details.Reason != tc.wantReason {
				t.Errorf("Decrypt has the reason %q, want %q", single.Details.Reason, tc.wantReason)
			}
			items := apitest.JSONArray(t, params{"CiphertextBlob": f.lost})
			_, err = f.Client.Call(t.Context(), "BatchDecrypt", params{"Items": items}, nil)
			if want := tc.wantReason == ""; errors.Is(err, client.ErrUnreachable) != want {
				t.Errorf("BatchDecrypt returned %v; want an error that makes the client fail over: %t", err, want)
			}
		})
	}
}

// Regions a and b are paired, and some nodes of region b are corrupt. Both regions must report region b as corrupt if,
// and only if, none of its reachable nodes is intact. In every case the pair stays ready, and region b can still hand
// the ownership of its keys over to region a.
func TestPairKnowsOfARegionThatCannotRepairItsState(t *testing.T) {
	a, b := apitest.PairedPeers(t)
	(&apitest.FailoverFixture{Lost: a, Partner: b}).Settle(t)
	a.SetNodes(apitest.Usual)
	corrupt := func(n *replicate.NodeProfile) { n.LacksState = true }
	for name, tc := range map[string]struct {
		nodes []func(*replicate.NodeProfile)
		want  bool
	}{
		"the only node":         {[]func(*replicate.NodeProfile){corrupt}, true},
		"beside a healthy node": {[]func(*replicate.NodeProfile){corrupt, apitest.Usual}, false},
		// nil stands for a node that is down.
		"all nodes that are left": {[]func(*replicate.NodeProfile){corrupt, nil, corrupt}, true},
	} {
		b.SetNodes(tc.nodes...)
		healthy := a.PairStatus(t)
		damaged := b.PairStatus(t)
		got := []bool{healthy.Corrupt, healthy.PartnerCorrupt, damaged.Corrupt, damaged.PartnerCorrupt}
		if want := []bool{false, tc.want, tc.want, false}; !slices.Equal(got, want) {
			t.Errorf("%s: Corrupt and PartnerCorrupt of both regions are %v, want %v", name, got, want)
		}
		for _, status := range []protocol.PairStatus{healthy, damaged} {
			if !status.IsReady() {
				t.Errorf("%s: got %+v, want a pair that is ready for commands", name, status)
			}
			if err := replicate.CheckHandover(&status, a.ID); err != nil {
				t.Errorf("%s: a handover is rejected: %v", name, err)
			}
		}
	}
}

// Region b regularly sends its partner a description of itself (its profile), which includes the keys with which it
// receives secrets (its transport keys). Here those keys are corrupt. The partner must still learn that region b is
// corrupt, and must not list the unreadable keys as a separate problem.
func TestPartnerLearnsOfDamageToTheProfileItself(t *testing.T) {
	a, b := apitest.PairedPeers(t)
	(&apitest.FailoverFixture{Lost: a, Partner: b}).Settle(t)
	public := apitest.Unb64(t, b.OK(t, "GetTransportKey", nil).Text("PublicKey"))

	// Overwrite region b's public transport key with zeros in the store's file, and reopen the store to clear its
	// cache.
	if err := b.Store.Close(); err != nil {
		t.Fatal(err)
	}
	content, err := os.ReadFile(b.Path)
	if err != nil {
		t.Fatal(err)
	}
	if err := os.WriteFile(b.Path, bytes.ReplaceAll(content, public, make([]byte, len(public))), 0o600); err != nil {
		t.Fatal(err)
	}
	b.Store, err = store.Open(store.Config{Path: b.Path})
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { _ = b.Store.Close() })
	if err := b.View(func(v *store.View) error {
		_, err := v.TransportKeys()
		return err
	}); !errors.Is(err, store.ErrCorrupt) {
		t.Fatalf("reading the transport keys returned %v, want ErrCorrupt", err)
	}

	// Replace region b's node with one that reports the corruption.
	b.Memories[apitest.ProfileQuery] = nil
	b.Server, b.Identity = b.NewServer(t, api.Limits{}, func(c *api.Config) {
		c.Backend = &corruptRegion{Region: b.Region}
	})
	status := a.PairStatus(t)
	if !status.PartnerCorrupt {
		t.Errorf("got %+v, want PartnerCorrupt", status)
	}
	if len(status.Unready) > 0 {
		t.Errorf("got the faults %q, want none", status.Unready)
	}
}

// corruptAfterReads is a backend that runs each read, and then returns a corruption error.
type corruptAfterReads struct{ *apitest.Region }

func (r corruptAfterReads) ReadWith(ctx context.Context, o node.ReadOptions, f func(*store.View) error) error {
	return cmp.Or[error](r.Region.ReadWith(ctx, o, f), &nodeerr.UnavailableError{Corrupt: true})
}

// Every read on this node ends with a corruption error. Its pair status must still name the partner.
func TestCorruptNodeStillReportsItsPartner(t *testing.T) {
	a, b := apitest.PairedPeers(t)
	node := a.OnNewNode(t, func(c *api.Config) { c.Backend = corruptAfterReads{a.Region} })
	if status := node.Server.PairStatus(); status == nil || status.Partner != b.ID {
		t.Errorf("got %+v, want the pair with %s", status, b.ID)
	}
}
