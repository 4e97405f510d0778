//go:build faults

package faults

import (
	"context"
	"errors"
	"io"
	"os"
	"path/filepath"
	"strconv"
	"syscall"
	"time"
)

// volumeBytes is the size of each node's volume in the full-disk scenario, and
// lowWater the free space below which servers reject writes in that scenario.
const (
	volumeBytes = 160 << 20
	lowWater    = 32 << 20
)

// mountVolumes gives each node its own volume. The first node gets a second volume for its audit log, so that the
// scenario can fill the audit log's volume alone. If both logs shared a full volume, the node would exit, because it
// could not write its Raft log.
func mountVolumes(r *run) {
	for _, n := range r.region.nodes {
		r.mount(n.DataDir, volumeBytes)
	}
	r.mount(auditDirIn(r.region.nodes[0].DataDir), auditVolumeBytes)
}

// mount mounts a tmpfs of the given size on a directory.
func (r *run) mount(dir string, size int) {
	r.must(os.MkdirAll(dir, 0o700))
	r.must(syscall.Mount("tmpfs", dir, "tmpfs", 0, "mode=0700,size="+strconv.Itoa(size)))
	r.Cleanup(func() {
		// Servers may still be using the volume. A lazy unmount removes it once they have exited.
		if err := syscall.Unmount(dir, syscall.MNT_DETACH); err != nil {
			r.Errorf("unmounting %s: %v", dir, err)
		}
	})
}

func filler(volume string) string { return filepath.Join(volume, "filler") }

// fill writes a filler file to a volume, until the free space is at most the given number of bytes.
func (r *run) fill(volume string, leave uint64) {
	r.Helper()
	f, err := os.OpenFile(filler(volume), os.O_CREATE|os.O_WRONLY|os.O_APPEND, 0o600)
	r.must(err)
	defer f.Close()
	chunk := make([]byte, 1<<20)
	for {
		var st syscall.Statfs_t
		r.must(syscall.Statfs(volume, &st))
		free := st.Bavail * uint64(st.Bsize)
		if free <= leave {
			return
		}
		_, err := f.Write(chunk[:min(free-leave, uint64(len(chunk)))])
		if errors.Is(err, syscall.ENOSPC) || errors.Is(err, io.ErrShortWrite) {
			return
		}
		r.must(err)
	}
}

// writeAt sends one write to a node, and returns its result.
func (r *run) writeAt(c *caller, n *host, key string) op {
	return c.try(context.Background(), n, op{Action: "EnableKey", Object: key}, map[string]string{"KeyId": key}, nil)
}

// fullDisk fills the leader's volume until less than lowWater is free. Writes other than DisableKey must be rejected
// until the space is freed again. It then completely fills a follower's volume, and finally an audit log's volume.
func fullDisk(r *run) {
	c := r.load.caller("full")
	defer c.close()
	var refusal, recovery []time.Duration
	for range rounds(1, 8) {
		leader := r.region.leader()
		key := r.load.mustCreateKey(c)
		r.withFault("nearly full leader", nil, func() {
			began := time.Now()
			r.fill(leader.DataDir, lowWater/2)
			if !eventually(waitLimit, func() bool { return r.writeAt(c, leader, key).Outcome == unavailable }) {
				r.Errorf("writes still succeed although free space is below the low-water mark")
			}
			refusal = append(refusal, time.Since(began))
			// Disabling a key must still work.
			if o := c.try(context.Background(), leader, op{Action: "DisableKey", Object: key},
				map[string]string{"KeyId": key}, nil); o.Outcome != done {
				r.Errorf("DisableKey on a nearly full disk: %s %s %s, want success", o.Outcome, o.Code, o.Error)
			}
			r.load.checkEncryptEverywhere(c, expectation{after: "DisableKey", use: key, code: "Rejected.Disabled"})
			r.runLoadFor(time.Second)
			r.must(os.Remove(filler(leader.DataDir)))
			began = time.Now()
			if !eventually(waitLimit, func() bool { return r.writeAt(c, leader, key).Outcome == done }) {
				r.Errorf("writes are still refused after the disk has room again")
			}
			recovery = append(recovery, time.Since(began))
		})

		leader = r.region.leader()
		victim := oneOf(r, r.region.without(leader, r.region.nodes[0]))
		r.withFault("full follower", []*host{victim}, func() {
			r.fill(victim.DataDir, 0)
			r.runLoadFor(r.between(time.Second, 8*time.Second))
			r.must(os.Remove(filler(victim.DataDir)))
			if victim.proc.dead() {
				r.addResult("followers that ended for want of space", "yes")
				r.region.start(victim)
			}
			r.region.waitReady(victim)
		})
		r.fillAuditVolume(r.region.nodes[0])
	}
	_, longest := spread(refusal)
	r.addResult("writes refused after", "%v", longest)
	_, longest = spread(recovery)
	r.addResult("writes accepted again after", "%v", longest)
}
