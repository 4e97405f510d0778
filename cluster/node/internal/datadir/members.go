package datadir

import (
	"bytes"
	"encoding/hex"
	"path/filepath"

	"meridian/cluster/node/internal/admission"
	"meridian/store"
	"meridian/store/bounded"
	"meridian/store/durable"
)

// LoadDesiredMembers copies the region's identity and desired membership from the state to the peer list. It does
// nothing before the region exists.
func LoadDesiredMembers(memberStore *admission.PeerList, s *store.Store) error {
	region, ok, err := s.Region()
	if err != nil || !ok {
		return err
	}
	desired, err := store.FromView(s, (*store.View).DesiredMembership)
	if err != nil {
		return err
	}
	return memberStore.ApplyDesiredMembership(region.Identity(), region.Restored, desired)
}

// LoadMembers copies the desired membership and the Raft configuration to the peer list, from a state that was just
// opened or replaced.
func LoadMembers(memberStore *admission.PeerList, s *store.Store) error {
	if err := LoadDesiredMembers(memberStore, s); err != nil {
		return err
	}
	v, err := s.View()
	if err != nil {
		return err
	}
	defer v.Close()
	index, data, err := v.Configuration()
	if err != nil || len(data) == 0 {
		return err
	}
	return memberStore.Apply(index, data)
}

// membersFile is a copy of the peer list for the command line. Reading the original in raft.db would take a lock that
// keeps the node from starting.
const membersFile = "members.json"

// MaintainMembersFile writes membersFile now and whenever the members change, until the node closes. A failed write is
// logged, and not retried before the next change.
func (d *Dir) MaintainMembersFile() {
	var written []byte
	for {
		text := d.Members.Marshal()
		if !bytes.Equal(text, written) {
			if err := durable.WriteFile(filepath.Join(d.cfg.DataDir, membersFile), text, 0o600); err != nil {
				d.cfg.Logger.Warn("failed to write the member list for meridian status", "error", err)
			}
			written = text
		}
		select {
		case <-d.Members.Changed():
		case <-d.env.Life.Ctx.Done():
			return
		}
	}
}

// ReadMembersFile reads the copy of the peer list that a node has left in dir.
func ReadMembersFile(dir string) (*admission.PeerList, error) {
	text, err := bounded.ReadFile(filepath.Join(dir, membersFile), bounded.MaxConfigBytes)
	if err != nil {
		return nil, err
	}
	return admission.ParsePeerList(text)
}

// DataEpoch returns the region's data epoch in hex, or "" if it is not known yet. It is the second half of the identity
// in the peer list.
func DataEpoch(memberStore *admission.PeerList) string {
	identity := memberStore.Identity()
	return hex.EncodeToString(identity[len(identity)/2:])
}
