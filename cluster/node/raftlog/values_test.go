package raftlog

import (
	"errors"
	"testing"

	"github.com/hashicorp/raft"

	"meridian/store/storetest/must"
)

var errCrashed = errors.New("the process has crashed")

// crashingStore is a stable store that loses all writes after the first few.
type crashingStore struct {
	raft.StableStore
	writesLeft int
}

func (s *crashingStore) write(do func() error) error {
	if s.writesLeft == 0 {
		return errCrashed
	}
	s.writesLeft--
	return do()
}

func (s *crashingStore) Set(key, value []byte) error {
	return s.write(func() error { return s.StableStore.Set(key, value) })
}

func (s *crashingStore) SetUint64(key []byte, value uint64) error {
	return s.write(func() error { return s.StableStore.SetUint64(key, value) })
}

// A node has voted for "b" in term 3, and crashes after each write of its abstention in term 5. Raft repeats a stored
// vote, so the vote for "b" must never appear in term 5. Nor may the node be in term 5 with its vote still free.
func TestCrashDuringAnAbstentionGrantsNoVote(t *testing.T) {
	for writes := 0; ; writes++ {
		disk := Values{raft.NewInmemStore()}
		must.OK(t, disk.Set([]byte(keyCandidate), []byte("b")))
		must.OK(t, disk.Raise(keyVoteTerm, 3))
		must.OK(t, disk.Raise(keyTerm, 3))
		errAbstain := Values{&crashingStore{disk, writes}}.Abstain(5)

		candidate, errCandidate := disk.Bytes(keyCandidate)
		voteTerm, errVoteTerm := disk.Uint64(keyVoteTerm)
		term, errTerm := disk.Term()
		must.OK(t, errors.Join(errCandidate, errVoteTerm, errTerm))
		if voteTerm == 5 && string(candidate) == "b" {
			t.Errorf("after %d writes, the node has voted for b in term 5; want no vote", writes)
		}
		if term > voteTerm {
			t.Errorf("after %d writes, the term is %d; want at most that of the last vote, %d", writes, term, voteTerm)
		}
		if errAbstain == nil {
			if term != 5 {
				t.Errorf("the term is %d; want 5", term)
			}
			return
		}
		if !errors.Is(errAbstain, errCrashed) {
			t.Fatalf("after %d writes, Abstain returned %v; want the crash", writes, errAbstain)
		}
	}
}
