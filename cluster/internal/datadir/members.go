package datadir

import (
	"bytes"
	"encoding/hex"
	"path/filepath"

	"meridian/cluster/members"
	"meridian/store"
	"meridian/store/bounded"
	"meridian/store/durable"
)

func LoadRoster(book *members.Book, s *store.Store) error {
	region, ok, err := s.Region()
	if err != nil || !ok {
		return err
	}
	roster, err := store.FromView(s, (*store.View).Roster)
	if err != nil {
		return err
	}
	return book.ApplyRoster(region.Identity(), region.Restored, roster)
}

// LoadMembers takes roster and configuration from a state that was opened or replaced.
func LoadMembers(book *members.Book, s *store.Store) error {
	if err := LoadRoster(book, s); err != nil {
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
	return book.Apply(index, data)
}

// membersFile is a copy of the node's address book for the command line. Reading the original in raft.db would take a
// lock that keeps the node from starting.
const membersFile = "members.json"

func (o *Opening) KeepMembersFile() {
	var written []byte
	for {
		text := o.Members.Tell()
		if !bytes.Equal(text, written) {
			if err := durable.WriteFile(filepath.Join(o.cfg.DataDir, membersFile), text, 0o600); err != nil {
				o.cfg.Logger.Warn("the list of members for meridian status is not written", "error", err)
			}
			written = text
		}
		select {
		case <-o.Members.Changed():
		case <-o.env.Life.Ctx.Done():
			return
		}
	}
}

func ReadMembersFile(dir string) (*members.Book, error) {
	text, err := bounded.ReadFile(filepath.Join(dir, membersFile), bounded.Settings)
	if err != nil {
		return nil, err
	}
	return members.ReadBook(text)
}

func DataEpochIn(book *members.Book) string {
	identity := book.Identity()
	return hex.EncodeToString(identity[len(identity)/2:])
}
