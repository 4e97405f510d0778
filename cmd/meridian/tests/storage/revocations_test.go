//go:build faults

package storage

import (
	"errors"
	"net/http"
	"strings"
	"sync"
	"sync/atomic"
	"testing"

	"meridian/cmd/meridian/tests/harness"
	"meridian/store/storetest/must"
)

// On full disks, DisableKey works until the space reserved for revocations is used up. The nodes then still decrypt,
// even after a restart.
//
// The audit log and the state file each have such a reserve. If the key's description is short, the audit log's
// reserve runs out first. If it is long, the state file's does, because the stored result of each DisableKey contains
// the description.
func TestRevocationsUntilTheSpaceIsUsedUp(t *testing.T) {
	for name, test := range map[string]struct {
		fileSystem       fileSystem
		descriptionBytes int
		minDone          int64 // the number of DisableKey calls that must succeed on the full disks
	}{
		"small records on tmpfs": {fileSystem: tmpfs, descriptionBytes: 0, minDone: 2000},
		"large records on ext4":  {fileSystem: ext4, descriptionBytes: 8000, minDone: 200},
	} {
		t.Run(name, func(t *testing.T) {
			f := full
			f.fileSystem = test.fileSystem
			r := newRegion(t, "east", f)
			first := r.nodes[0]
			kept := first.newKey()
			revoked := first.newKey()
			params := map[string]string{"KeyId": revoked.id, "Description": "x" + strings.Repeat("x", test.descriptionBytes)}
			_, err := first.client.Call(t.Context(), "UpdateKeyDescription", params, nil)
			must.OK(t, err)
			endFault := f.apply(r, r.nodes)

			// Use up the reserve by disabling the same key again and again.
			done := r.disableUntilRejected(revoked)
			t.Logf("summary: full, %s: %d disables before all nodes refused them", name, done)
			if done < test.minDone {
				t.Errorf("%d disables succeeded; want at least %d", done, test.minDone)
			}
			if err := first.callOnKey("DisableKey", kept.id); err == nil {
				t.Fatal("a disable succeeded after the space was used up")
			}

			// The other key still decrypts on every node, also after all nodes are killed and restarted.
			allDecrypt := func() (err error) {
				for _, n := range r.nodes {
					err = errors.Join(err, n.decrypt(kept))
				}
				return err
			}
			must.OK(t, allDecrypt())
			for range 40_000 { // enough audit records to fill several files
				must.OK(t, first.decrypt(kept))
			}
			for _, n := range r.nodes {
				n.kill()
				<-n.exited
			}
			for _, n := range r.nodes {
				n.start()
			}
			must.OK(t, eventually(allDecrypt))

			// Once the disks have free space, DisableKey works again. No node may have exited by itself.
			endFault()
			must.OK(t, eventually(func() error { return first.callOnKey("DisableKey", kept.id) }))
			for _, n := range r.nodes {
				if exits := n.exits.All(); len(exits) > 0 {
					t.Errorf("%s exited at %v", n.ID, exits)
				}
			}
		})
	}
}

// disableUntilRejected calls DisableKey on all nodes concurrently, and returns the number of calls that succeeded.
func (r *region) disableUntilRejected(k key) int64 {
	var done atomic.Int64
	var callers sync.WaitGroup
	for i := range 48 {
		n := r.nodes[i%len(r.nodes)]
		callers.Go(func() {
			err := n.callOnKey("DisableKey", k.id)
			for ; err == nil; err = n.callOnKey("DisableKey", k.id) {
				done.Add(1)
			}
			// A call gets HTTP 500 if the disk space reserved for revocations runs out between the call's two audit records.
			// Repeat the call to get the expected rejection.
			if harness.ErrorResponse(err).Status == http.StatusInternalServerError {
				err = n.callOnKey("DisableKey", k.id)
			}
			if !strings.Contains(harness.ErrorResponse(err).Message, "the space for revocations is used up") {
				r.t.Errorf("DisableKey on %s returned %v; want a rejection for lack of space", n.ID, err)
			}
		})
	}
	callers.Wait()
	return done.Load()
}
