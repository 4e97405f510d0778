package raftlog

import (
	"bytes"
	"errors"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/hashicorp/go-hclog"
	"github.com/hashicorp/raft"

	"meridian/cluster/base/disk"
	"meridian/store/storetest/damage"
	"meridian/store/storetest/memdir"
	"meridian/store/storetest/tier"
)

const sweptEntries = 100

func sweptEntry(index uint64) *raft.Log {
	size := 200
	if index%25 == 0 {
		size = 9000 // needs overflow pages
	}
	return &raft.Log{Index: index, Term: 7, Data: bytes.Repeat([]byte{byte(index)}, size)}
}

func openForDamage(dir string) (*Log, error) {
	return Open(dir, func(raft.StableStore) error { return nil }, Options{
		Limits: disk.DefaultLimits(),
		Logger: hclog.NewNullLogger(),
		Watch:  disk.NewWatchdog(time.Minute, nil),
		Fail:   func(error) {},
	})
}

// logToDamage creates a Raft log in dir, and returns the bytes of its bbolt file without most of the unused space. It
// stores the term twice, so that no data is lost if bbolt falls back from a corrupt meta page to the previous commit.
func logToDamage(t *testing.T, dir string) []byte {
	l, err := openForDamage(dir)
	if err != nil {
		t.Fatal(err)
	}
	var entries []*raft.Log
	for index := range uint64(sweptEntries) {
		entries = append(entries, sweptEntry(index+1))
	}
	err = errors.Join(l.StoreLogs(entries), l.SetUint64([]byte(keyTerm), 7), l.SetUint64([]byte(keyTerm), 7), l.Close())
	file, errRead := os.ReadFile(filepath.Join(dir, File))
	if err := errors.Join(err, errRead); err != nil {
		t.Fatal(err)
	}
	return file[:min(len(file), len(bytes.TrimRight(file, "\x00"))+2*os.Getpagesize())]
}

// useLog reads and writes the Raft log as a node does, and stops at the first error.
func useLog(l *Log) error {
	if err := l.FindConfigurations(1, sweptEntries); err != nil {
		return err
	}
	if _, err := l.End(); err != nil {
		return err
	}
	if err := l.StoreLog(sweptEntry(sweptEntries + 1)); err != nil {
		return err
	}
	return l.DeleteRange(1, sweptEntries)
}

func hasAdvice(err error) bool {
	return (errors.Is(err, ErrNoLog) || errors.Is(err, ErrLogCorrupt)) && strings.HasSuffix(err.Error(), RecoveryAdvice)
}

// The test corrupts the log file's pages one at a time, and then opens, reads and writes the log. That must either
// succeed, or fail with an error that tells the operator how to recover.
func TestDamagedPageIsHarmlessOrReportedWithAdvice(t *testing.T) {
	tier.Slow(t)
	dir := memdir.New(t)
	path := filepath.Join(dir, File)
	good := logToDamage(t, dir)
	found := 0
	for seed := range uint64(tier.Size(1, 5)) {
		for d := range damage.Sweep(good, seed, 1) {
			damage.Replace(t, path, good)
			d.Apply(t, path)
			l, err := openForDamage(dir)
			if err == nil {
				err = errors.Join(useLog(l), l.Close())
			}
			if err != nil && !hasAdvice(err) {
				t.Fatalf("%s: %v; want ErrNoLog or ErrLogCorrupt with advice, or no error", d.Name, err)
			}
			if err != nil {
				found++
			}
		}
	}
	if found == 0 {
		t.Error("no damage was found")
	}
}

// A page of the open log file is overwritten with zeros or random bytes. Reading and writing the log must either
// succeed, or fail with an error that tells the operator how to recover.
func TestPageThatIsDamagedWhileOpenIsReportedWithAdvice(t *testing.T) {
	dir := memdir.New(t)
	path := filepath.Join(dir, File)
	good := logToDamage(t, dir)
	found := 0
	for d := range damage.Sweep(good, 0, 1) {
		if !strings.HasSuffix(d.Name, ": zeroed") && !strings.HasSuffix(d.Name, ": random") {
			continue
		}
		damage.Replace(t, path, good)
		l, err := openForDamage(dir)
		if err != nil {
			t.Fatal(err)
		}
		d.Apply(t, path)
		err = errors.Join(useLog(l), l.Close())
		if err != nil && !hasAdvice(err) {
			t.Fatalf("%s: %v; want ErrLogCorrupt with advice, or no error", d.Name, err)
		}
		if err != nil {
			found++
		}
	}
	if found == 0 {
		t.Error("no damage was found")
	}
}

// The name of the bbolt key that stores the current term is corrupted. Open must fail with advice. Otherwise the term
// would look as if it had never been set, and the node could vote twice in one term.
func TestDamagedKeyOfTheTermIsReported(t *testing.T) {
	dir := memdir.New(t)
	file := bytes.ReplaceAll(logToDamage(t, dir), []byte(keyTerm), []byte("CurrentTerl"))
	damage.Replace(t, filepath.Join(dir, File), file)
	if _, err := openForDamage(dir); !hasAdvice(err) {
		t.Errorf("Open returned %v; want ErrNoLog with advice", err)
	}
}

// Each case changes the index, term or id in a snapshot's meta.json, which stays valid JSON. List must skip that
// snapshot.
func TestSnapshotWithDamagedMetadataIsNotListed(t *testing.T) {
	for good, bad := range map[string]string{
		`"Index":10`: `"Index":90`, `"Term":3`: `"Term":7`, `"ID":"3-10-`: `"ID":"3-10-0`,
	} {
		s, err := OpenSnapshots(t.TempDir(), disk.Limits{Free: disk.FreeBytes}, hclog.NewNullLogger())
		if err != nil {
			t.Fatal(err)
		}
		sink, err := s.Create(1, 10, 3, raft.Configuration{}, 1, nil)
		if err != nil {
			t.Fatal(err)
		}
		errClose := closeDamaged(t, sink)
		path := filepath.Join(s.Path(sink.ID()), "meta.json")
		text, err := os.ReadFile(path)
		if err := errors.Join(errClose, err); err != nil {
			t.Fatal(err)
		}
		damage.Replace(t, path, bytes.Replace(text, []byte(good), []byte(bad), 1))
		if list, err := s.List(); len(list) > 0 || err != nil {
			t.Errorf("with %s: List returned %d snapshots and %v; want none and no error", bad, len(list), err)
		}
	}
}
