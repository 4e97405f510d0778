package migrate

import (
	"bytes"
	"fmt"
	"io"
	"math/rand/v2"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/google/go-cmp/cmp"

	"meridian/cluster/migrate/journal"
	"meridian/cluster/migrate/migratetest"
	"meridian/cluster/migrate/rowfile"
	"meridian/store/storetest/memdir"
)

// uniqueLines opens JSON Lines with a check for duplicate ids, which remembers at most maxIDs of them.
func uniqueLines(maxIDs int64) func(io.Reader) (rowfile.Format, error) {
	return func(input io.Reader) (rowfile.Format, error) {
		return NewUnique(rowfile.NewJSONLines(input, rowfile.DefaultColumns), Shard{}, maxIDs), nil
	}
}

// A row that repeats an earlier row's id fails, even if the run was killed and resumed between the two.
func TestDuplicateIDsAreFoundAcrossRestarts(t *testing.T) {
	t.Parallel()
	var input bytes.Buffer
	duplicates := int64(0)
	seen := map[string]bool{}
	for i := range 200 {
		id := fmt.Sprint(i)
		if i%10 == 9 {
			id = fmt.Sprint(i / 2)
		}
		if seen[id] {
			duplicates++
		}
		seen[id] = true
		fmt.Fprintf(&input, `{"id":"%s","ciphertext":"QUFB"}`+"\n", id)
		fmt.Fprintln(&input, `{"ciphertext":"QUFB"}`) // rows without an id are never duplicates
	}
	for seed := range uint64(10) {
		random := rand.New(rand.NewPCG(seed, 4))
		dir := memdir.New(t)
		// The run is killed up to 8 times, each time within its first 25 batches.
		last := runWithKills(t, random, dir, 8, 25, func(method *migratetest.Mirror) Config {
			method.Size = 1 + random.IntN(9)
			cfg := testConfig(t, dir, nil, method)
			cfg.Store = NewFiles(bytes.NewReader(input.Bytes()), filepath.Join(dir, "out"), uniqueLines(1000))
			return cfg
		})
		if last.Counts.Failed != duplicates {
			t.Fatalf("seed %d: %d rows failed, want %d", seed, last.Counts.Failed, duplicates)
		}
		_, history, err := journal.Read(filepath.Join(dir, "journal"))
		if err != nil || int64(len(history.Failures)) != duplicates {
			t.Fatalf("seed %d: the journal lists %d failures, %v; want %d", seed, len(history.Failures), err, duplicates)
		}
		for _, f := range history.Failures {
			if f.Code != rowfile.CodeDuplicate || f.Line != f.Row || f.ID == "" {
				t.Errorf("seed %d: the failure is %+v, want a duplicate with its id, in line %d", seed, f, f.Row)
			}
		}
	}
}

// With a limit of two ids, the third id is not remembered: its duplicate goes unnoticed, and its rows count as
// untracked. The input has the ids 1, 2, 3, 1, 2, 3.
func TestIDsBeyondTheLimit(t *testing.T) {
	text := `{"id":1,"ciphertext":"QUFB"}` + "\n" + `{"id":2,"ciphertext":"QUFB"}` + "\n" + `{"id":3,"ciphertext":"QUFB"}` + "\n"
	rows, err := uniqueLines(2)(strings.NewReader(text + text))
	if err != nil {
		t.Fatal(err)
	}
	u := rows.(*Unique)
	var failed []bool
	for {
		row, err := u.Next()
		if err == io.EOF {
			break
		}
		if err != nil {
			t.Fatal(err)
		}
		failed = append(failed, row.Err != nil)
	}
	if diff := cmp.Diff([]bool{false, false, false, true, true, false}, failed); diff != "" {
		t.Errorf("which rows failed (-want +got):\n%s", diff)
	}
	if u.Untracked != 2 {
		t.Errorf("%d rows are untracked, want 2", u.Untracked)
	}
	if err := u.Close(); err != nil {
		t.Error(err)
	}
}

// A set of a million hashes finds each of them and no others, and takes about 12 bytes per hash.
func TestHashSet(t *testing.T) {
	const n = 1_000_000
	var s hashSet
	random := rand.New(rand.NewPCG(1, 2))
	hashes := make([]uint64, n)
	for i := range hashes {
		hashes[i] = random.Uint64()
		if got, err := s.add(hashes[i], true); err != nil || got != idNew {
			t.Fatalf("hash %d: add() returned %d, %v; want %d and no error", i, got, err, idNew)
		}
	}
	size := 0
	for i := range s.parts {
		size += len(s.parts[i].mapped)
	}
	if s.size != n || size > 12*n+4<<20 {
		t.Errorf("%d hashes take %d bytes; want %d hashes in at most %d bytes", s.size, size, n, 12*n+4<<20)
	}
	for i, h := range hashes {
		if got, err := s.add(h, false); err != nil || got != idDuplicate {
			t.Fatalf("hash %d: add() returned %d, %v; want %d and no error", i, got, err, idDuplicate)
		}
		if got, err := s.add(random.Uint64(), false); err != nil || got != idUntracked {
			t.Fatalf("another hash: %d, %v; want %d and no error", got, err, idUntracked)
		}
	}
	if err := s.close(); err != nil {
		t.Error(err)
	}
}

// The check for duplicate ids also works on CSV, and preserves its header.
func TestUniqueCSV(t *testing.T) {
	dir := memdir.New(t)
	cfg := testConfig(t, dir, nil, &migratetest.Mirror{Size: 7})
	cfg.Store = NewFiles(strings.NewReader("id,ciphertext\n1,QUFB\n1,QUFB\n"), filepath.Join(dir, "out"), func(input io.Reader) (rowfile.Format, error) {
		rows, err := rowfile.NewCSV(input, ',', rowfile.DefaultColumns)
		if err != nil {
			return nil, err
		}
		return NewUnique(rows, Shard{}, 10), nil
	})
	if last, err := Run(t.Context(), cfg); err != nil || last.Counts != (journal.Counts{Moved: 1, Failed: 1}) {
		t.Errorf("Run returned %+v, %v; want one moved and one failed row", last, err)
	}
	if got, err := os.ReadFile(filepath.Join(dir, "out")); err != nil ||
		!strings.HasPrefix(string(got), "id,ciphertext,from,status\n1,QUFB,a/k/v,moved\n1,QUFB,,failed\n") {
		t.Errorf("ReadFile returned %s, %v; want it to start with %q and no error",
			got, err, "id,ciphertext,from,status\n1,QUFB,a/k/v,moved\n1,QUFB,,failed\n")
	}
}
