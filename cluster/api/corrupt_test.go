package api

// These tests check what callers and the partner region see if a node's stored state is corrupt and cannot be repaired.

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

	"meridian/cluster/api/client"
	"meridian/cluster/node"
	"meridian/cluster/node/nodeerr"
	"meridian/cluster/protocol"
	"meridian/cluster/protocol/rows"
	"meridian/cluster/replicate"
	"meridian/crypto"
	"meridian/store"
)

var corruptStatus = protocol.NodeStatus{Disk: protocol.DiskStatus{Corruption: "a checksum is wrong"}}

// corruptRegion is the backend of a node on which the versions of one key are permanently corrupt. The field others has
// the statuses of the region's other nodes.
type corruptRegion struct {
	*testRegion
	key    string
	others []protocol.MemberStatus
}

func (r *corruptRegion) Status() protocol.NodeStatus { return corruptStatus }

func (r *corruptRegion) Members(context.Context) ([]protocol.MemberStatus, error) {
	return append([]protocol.MemberStatus{{Status: &corruptStatus}}, r.others...), nil
}

func (r *corruptRegion) Cipher(v *store.View, k *store.Key, version crypto.VersionID) (crypto.Cipher, error) {
	if k.ID.String() == r.key {
		return nil, store.ErrCorrupt
	}
	return r.testRegion.Cipher(v, k, version)
}

func (r *corruptRegion) ReadWith(ctx context.Context, o node.ReadOptions, f func(*store.View) error) error {
	err := r.testRegion.ReadWith(ctx, o, f)
	if errors.Is(err, store.ErrCorrupt) {
		return &nodeerr.UnavailableError{Reason: "its copy is corrupt", Corrupt: true}
	}
	return err
}

// corruptFixture has a ciphertext under an intact key, and one under a corrupt key.
type corruptFixture struct {
	*batches
	region                  *corruptRegion
	intactKey, intact, lost string
}

func newCorruptFixture(t *testing.T) *corruptFixture {
	b := newBatches(t)
	region := &corruptRegion{testRegion: b.testRegion, key: b.newKey(t)}
	f := &corruptFixture{batches: b, region: region, intactKey: b.newKey(t)}
	f.intact = b.encrypt(t, f.intactKey, "x")
	f.lost = b.encrypt(t, region.key, "x")
	b.harness = b.onNewNode(t, func(c *Config) { c.Backend = region })
	b.serve(t)
	return f
}

// Each batch has one item that needs a corrupt key and one that does not. Only the former fails, with the reason
// Corrupt.
func TestCorruptRecordFailsOnlyItsItem(t *testing.T) {
	f := newCorruptFixture(t)
	keys := jsonArray(t, params{"KeyId": f.region.key}, params{"KeyId": f.intactKey})
	blobs := jsonArray(t, params{"CiphertextBlob": f.lost}, params{"CiphertextBlob": f.intact})
	pair := f.pair(t, "EC_SM2", usageEncrypt, "SM2PKE")
	fromPair := params{
		"CiphertextBlob":            f.ok(t, "AsymmetricEncrypt", with(pair, "Plaintext", b64("x"))).text("CiphertextBlob"),
		"SourceKeyId":               pair["KeyId"],
		"SourceKeyVersionId":        pair["KeyVersionId"],
		"SourceEncryptionAlgorithm": "SM2PKE",
	}
	// The first item of this batch needs a private key. Such a batch takes another code path, in which each item reads
	// the store separately.
	withOwnViews := jsonArray(t, fromPair, params{"CiphertextBlob": f.lost})
	const firstFails = protocol.CodeServiceUnavailableTemporary + " OK"
	for _, tc := range []struct {
		action string
		params params
		want   string
	}{
		{"BatchEncrypt", params{"Items": keys, "Plaintext": b64("x")}, firstFails},
		{"BatchGenerateDataKey", params{"Items": keys}, firstFails},
		{"BatchDecrypt", params{"Items": blobs}, firstFails},
		{"BatchReEncrypt", params{"Items": blobs, "DestinationKeyId": f.intactKey}, firstFails},
		{
			"BatchReEncrypt", params{"Items": withOwnViews, "DestinationKeyId": f.intactKey},
			"OK " + protocol.CodeServiceUnavailableTemporary,
		},
	} {
		r := f.ok(t, tc.action, tc.params)
		if got := r.codes(); got != tc.want {
			t.Errorf("%s: the items have the codes %q, want %q", tc.action, got, tc.want)
		}
		for _, item := range r.items() {
			if got := item.text("Details.Reason"); item.code != "" && got != string(protocol.ReasonCorrupt) {
				t.Errorf("%s: an item has the reason %q, want Corrupt", tc.action, got)
			}
		}
	}
}

// Each of the batch actions that migrate data keys gets two rows, of which the first needs a corrupt key. That row
// fails, and the second succeeds.
func TestCorruptRecordFailsOnlyItsRow(t *testing.T) {
	f := newCorruptFixture(t)
	wantFirstFails := func(action string, rows []outcome) {
		t.Helper()
		var got []string
		for _, row := range rows {
			got = append(got, row.code)
		}
		if want := []string{protocol.CodeServiceUnavailableTemporary, ""}; !slices.Equal(got, want) {
			t.Errorf("%s: the rows have the codes %q, want %q", action, got, want)
		}
	}
	items := []sealed{{blob: f.lost}, {blob: f.intact}}
	message, exported := f.export(t, f.exportBody(t, items...), "Carries", "tags")
	wantFirstFails("ExportDataKeys", exported)

	response, err := f.rows(t, "TagDataKeys", append(rows.AppendMessage(nil, message), sealedBody(t, items...)...))
	if err != nil {
		t.Fatal(err)
	}
	wantFirstFails("TagDataKeys", outcomes(t, rows.NewReader(response), false))

	message, _ = f.export(t, f.exportBody(t, items[1], items[1]))
	body := importBody(t, message, sealedFor{key: f.region.key}, sealedFor{key: f.intactKey})
	response, err = f.rows(t, "ImportDataKeys", body)
	if err != nil {
		t.Fatal(err)
	}
	wantFirstFails("ImportDataKeys", outcomes(t, rows.NewReader(response), true))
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
		"corrupt":             {&corruptStatus, protocol.ReasonCorrupt},
		"down":                {nil, protocol.ReasonCorrupt},
		"waiting for a state": {&protocol.NodeStatus{Refuses: []string{protocol.NotReadyNoRegion}}, protocol.ReasonCorrupt},
	} {
		t.Run(name, func(t *testing.T) {
			f.region.others = []protocol.MemberStatus{{Status: tc.other}}
			f.clock.advance(time.Second)
			_, err := f.client.Call(t.Context(), "Decrypt", params{"CiphertextBlob": f.lost}, nil)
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
			items := jsonArray(t, params{"CiphertextBlob": f.lost})
			_, err = f.client.Call(t.Context(), "BatchDecrypt", params{"Items": items}, nil)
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
	a, b := pairedPeers(t)
	(&failoverFixture{lost: a, partner: b}).settle(t)
	a.setNodes(usual)
	corrupt := func(n *replicate.NodeProfile) { n.LacksState = true }
	for name, tc := range map[string]struct {
		nodes []func(*replicate.NodeProfile)
		want  bool
	}{
		"the only node":         {[]func(*replicate.NodeProfile){corrupt}, true},
		"beside a healthy node": {[]func(*replicate.NodeProfile){corrupt, usual}, false},
		// nil stands for a node that is down.
		"all nodes that are left": {[]func(*replicate.NodeProfile){corrupt, nil, corrupt}, true},
	} {
		b.setNodes(tc.nodes...)
		healthy := a.pairStatus(t)
		damaged := b.pairStatus(t)
		got := []bool{healthy.Corrupt, healthy.PartnerCorrupt, damaged.Corrupt, damaged.PartnerCorrupt}
		if want := []bool{false, tc.want, tc.want, false}; !slices.Equal(got, want) {
			t.Errorf("%s: Corrupt and PartnerCorrupt of both regions are %v, want %v", name, got, want)
		}
		for _, status := range []protocol.PairStatus{healthy, damaged} {
			if !status.IsReady() {
				t.Errorf("%s: got %+v, want a pair that is ready for commands", name, status)
			}
			if err := replicate.CheckHandover(&status, a.id); err != nil {
				t.Errorf("%s: a handover is rejected: %v", name, err)
			}
		}
	}
}

// Region b regularly sends its partner a description of itself (its profile), which includes the keys with which it
// receives secrets (its transport keys). Here those keys are corrupt. The partner must still learn that region b is
// corrupt, and must not list the unreadable keys as a separate problem.
func TestPartnerLearnsOfDamageToTheProfileItself(t *testing.T) {
	a, b := pairedPeers(t)
	(&failoverFixture{lost: a, partner: b}).settle(t)
	public := unb64(t, b.ok(t, "GetTransportKey", nil).text("PublicKey"))

	// Overwrite region b's public transport key with zeros in the store's file, and reopen the store to clear its
	// cache.
	if err := b.store.Close(); err != nil {
		t.Fatal(err)
	}
	content, err := os.ReadFile(b.path)
	if err != nil {
		t.Fatal(err)
	}
	if err := os.WriteFile(b.path, bytes.ReplaceAll(content, public, make([]byte, len(public))), 0o600); err != nil {
		t.Fatal(err)
	}
	b.store, err = store.Open(store.Config{Path: b.path})
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { b.store.Close() })
	if err := b.view(func(v *store.View) error {
		_, err := v.TransportKeys()
		return err
	}); !errors.Is(err, store.ErrCorrupt) {
		t.Fatalf("reading the transport keys returned %v, want ErrCorrupt", err)
	}

	// Replace region b's node with one that reports the corruption.
	b.memories[profileTopic] = nil
	b.server, b.identity = b.newServer(t, Limits{}, func(c *Config) { c.Backend = &corruptRegion{testRegion: b.testRegion} })
	status := a.pairStatus(t)
	if !status.PartnerCorrupt {
		t.Errorf("got %+v, want PartnerCorrupt", status)
	}
	if len(status.Unready) > 0 {
		t.Errorf("got the faults %q, want none", status.Unready)
	}
}

// corruptAfterReads is a backend that runs each read, and then returns a corruption error.
type corruptAfterReads struct{ *testRegion }

func (r corruptAfterReads) ReadWith(ctx context.Context, o node.ReadOptions, f func(*store.View) error) error {
	return cmp.Or[error](r.testRegion.ReadWith(ctx, o, f), &nodeerr.UnavailableError{Corrupt: true})
}

// Every read on this node ends with a corruption error. Its pair status must still name the partner.
func TestCorruptNodeStillReportsItsPartner(t *testing.T) {
	a, b := pairedPeers(t)
	node := a.onNewNode(t, func(c *Config) { c.Backend = corruptAfterReads{a.testRegion} })
	if status := node.server.PairStatus(); status == nil || status.Partner != b.id {
		t.Errorf("got %+v, want the pair with %s", status, b.id)
	}
}
