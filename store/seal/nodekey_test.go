package seal

import (
	"bytes"
	"context"
	"errors"
	"os"
	"path/filepath"
	"slices"
	"testing"

	"meridian/crypto"
	"meridian/store/durable"
)

// installedNodeKey returns a node key that is stored in a file. It also returns the key's Holder, the value that others
// use to wrap secrets for it.
func installedNodeKey(t *testing.T, p Protector) (*NodeKey, Holder) {
	t.Helper()
	key, holder := newHolder(t)
	n := NewNodeKey(filepath.Join(t.TempDir(), "keys", "node.key"), p)
	t.Cleanup(func() { _ = n.Close() })
	if err := n.Install(t.Context(), key); err != nil {
		t.Fatal(err)
	}
	return n, holder
}

// restarted returns the node key as a new process would load it, and the error of loading it.
func restarted(t *testing.T, old *NodeKey, p Protector) (*NodeKey, error) {
	n := NewNodeKey(old.Path(), p)
	t.Cleanup(func() { _ = n.Close() })
	return n, n.Load(t.Context())
}

// canUnwrap wraps a secret for the key that the Holder describes, and reports whether the Provider can unwrap it. That
// shows whether the Provider has the key.
func canUnwrap(t *testing.T, p Provider, h Holder) bool {
	t.Helper()
	w, err := h.Wrap(crypto.Secret(testGenerationKey), nil)
	if err != nil {
		t.Fatal(err)
	}
	got, err := p.Unwrap(t.Context(), w, nil)
	return err == nil && string(got) == testGenerationKey
}

// A node replaces its key in three stages: Prepare stores a new key, the node proposes it to the region, and Commit
// deletes the old key. The test simulates a crash at each fsync, at each encryption or decryption of the key file, and
// between the stages. After a restart, the node must still have every key for which the region's keyring may be
// wrapped. If it had prepared a new key, it must propose the same one again.
func TestNodeKeyReplacementSurvivesACrashAtEveryStep(t *testing.T) {
	realSync := durable.Sync
	defer func() { durable.Sync = realSync }()
	for crashAt, finished := 1, false; !finished; crashAt++ {
		durable.Sync = func(*os.File) error { return nil }
		p := &xorProtector{key: 1}
		n, old := installedNodeKey(t, p)
		steps := 0
		step := func() error {
			steps++
			if steps >= crashAt {
				return errInjected
			}
			return nil
		}
		p.fault = func(context.Context) error { return step() }
		durable.Sync = func(*os.File) error { return step() }

		possible := []Holder{old} // the keys for which the keyring may be wrapped
		proposed, err := n.Prepare(t.Context())
		if err == nil {
			possible = append(possible, proposed)
			err = step() // the node proposes the new key to the region
		}
		if err == nil {
			possible = []Holder{proposed}
			err = step() // the node learns that the proposal was applied
		}
		if err == nil {
			err = n.Commit()
		}
		finished = err == nil
		// A complete replacement has at least six steps. So it may finish only if the crash is set for step 7 or later.
		if !finished && !errors.Is(err, errInjected) || finished && crashAt < 7 {
			t.Fatalf("crash at step %d: the replacement ended with %v", crashAt, err)
		}

		durable.Sync = func(*os.File) error { return nil }
		n, err = restarted(t, n, &xorProtector{key: 1})
		for _, h := range possible {
			if err != nil || !canUnwrap(t, n, h) {
				t.Fatalf("crash at step %d: the node lost the key %s: %v", crashAt, h, err)
			}
		}
		if current, _ := n.Loaded(); current.ID != proposed.KeyID {
			again, err := n.Prepare(t.Context())
			if err != nil || proposed.KeyID != "" && again.KeyID != proposed.KeyID {
				t.Fatalf("crash at step %d: the node proposed %s and then %s: %v", crashAt, proposed, again, err)
			}
			if err := n.Commit(); err != nil {
				t.Fatal(err)
			}
			proposed = again
		}
		n, err = restarted(t, n, &xorProtector{key: 1})
		if err != nil || canUnwrap(t, n, old) || !canUnwrap(t, n, proposed) {
			t.Fatalf("crash at step %d: in the end, the node must have only the new key: %v", crashAt, err)
		}
	}
}

// Prepare stores a new, pending key for the node, and the region may already have wrapped its keyring for that key. So
// the node must never lose it, whichever calls fail in the Protector (the service that encrypts the key file).
func TestNodeKeyKeepsItsPendingKeyThroughAnOutage(t *testing.T) {
	p := &xorProtector{key: 1}
	n, old := installedNodeKey(t, p)
	proposed, err := n.Prepare(t.Context())
	if err != nil {
		t.Fatal(err)
	}
	// failures is a bit mask: if bit i is set, the protector's call number i fails.
	for failures := range 1 << 4 {
		remaining := failures
		p.fault = func(context.Context) error {
			fails := remaining&1 == 1
			remaining >>= 1
			if fails {
				return errInjected
			}
			return nil
		}
		if again, err := n.Prepare(t.Context()); err == nil && again.KeyID != proposed.KeyID {
			t.Fatalf("with the failures %04b, the pending key was overwritten", failures)
		}
	}
	p.fault = func(context.Context) error { return errInjected }
	if err := errors.Join(n.Load(t.Context()), n.Verify(t.Context())); !errors.Is(err, errInjected) {
		t.Errorf("got %v, want the protector's error", err)
	}
	if !canUnwrap(t, n, old) || !canUnwrap(t, n, proposed) {
		t.Error("a loaded key was lost during the outage")
	}
}

func TestNodeKeyReplacesAnUnusablePendingKey(t *testing.T) {
	n, _ := installedNodeKey(t, &xorProtector{key: 1})
	if err := os.WriteFile(n.Path()+PendingSuffix, []byte("{"), 0o600); err != nil {
		t.Fatal(err)
	}
	next, err := n.Prepare(t.Context())
	if err != nil || !canUnwrap(t, n, next) {
		t.Fatalf("Prepare did not create a usable key: %v", err)
	}
}

func FuzzDecodeNodeKey(f *testing.F) {
	n := NewNodeKey("unused", &xorProtector{key: 1})
	key, _ := newHolder(f)
	text, err := n.encode(f.Context(), key)
	if err != nil {
		f.Fatal(err)
	}
	f.Add([]byte(text))
	f.Add([]byte(`{"format": "meridian-node-key/1", "provider": "xor"}`))
	f.Fuzz(func(t *testing.T, text []byte) {
		raw, err := n.decode(t.Context(), text)
		if err == nil && (len(raw) != crypto.KeyBytes || !bytes.Contains(text, []byte(fingerprint(raw)))) {
			t.Fatalf("accepted %d bytes whose id is not in the file", len(raw))
		}
	})
}

func TestNodeKeyCommitsTheProposedKeyEvenIfItsFileChanged(t *testing.T) {
	for name, change := range map[string]func(path string) error{
		"removed":  os.Remove,
		"replaced": func(path string) error { return errors.Join(os.Remove(path), GenerateFile(path)) },
	} {
		n, old := installedNodeKey(t, &xorProtector{key: 1})
		proposed, err := n.Prepare(t.Context())
		if err := errors.Join(err, change(n.Path()+PendingSuffix)); err != nil || !n.IsOnDisk(old.KeyID) {
			t.Fatalf("the old key is not on disk: %v", err)
		}
		if err := n.Commit(); err != nil || !n.IsOnDisk(proposed.KeyID) {
			t.Fatalf("%s: the new key is not on disk: %v", name, err)
		}
		if n, err := restarted(t, n, &xorProtector{key: 1}); err != nil || !canUnwrap(t, n, proposed) || canUnwrap(t, n, old) {
			t.Errorf("%s: after a restart, the node must have only the new key: %v", name, err)
		}
	}
}

// A crash in Commit can leave a copy of a key in a temporary file. The next replacement removes it, but leaves the
// files of other nodes alone.
func TestNodeKeyRemovesTheTemporaryFilesOfACrash(t *testing.T) {
	n, _ := installedNodeKey(t, nil)
	dir, name := filepath.Split(n.Path())
	const random = "1234567890123456789"
	ofOtherNode := filepath.Join(dir, "."+name+"-2"+random)
	leftovers := []string{filepath.Join(dir, "."+name+random), filepath.Join(dir, "."+name+PendingSuffix+random)}
	for _, path := range append(leftovers, ofOtherNode) {
		if err := os.WriteFile(path, []byte("a key"), 0o600); err != nil {
			t.Fatal(err)
		}
	}
	if _, err := n.Prepare(t.Context()); err != nil {
		t.Fatal(err)
	}
	if err := n.Commit(); err != nil {
		t.Fatal(err)
	}
	left, err := filepath.Glob(filepath.Join(dir, ".*"))
	if err != nil || len(left) != 1 || left[0] != ofOtherNode {
		t.Errorf("the temporary files are %q, want only %s: %v", left, ofOtherNode, err)
	}
}

// A CLI command loads a node's two key files: the current key, and the next key that Prepare has stored. Meanwhile the
// node switches to the next key with Commit. The command must still end up with the next key. In the first round, the
// switch happens while the command decrypts the first file, and in the second round while it decrypts the second.
func TestNodeKeyLoadFindsAKeyThatIsCommittedMeanwhile(t *testing.T) {
	for commitAt := 1; commitAt <= 2; commitAt++ {
		node, _ := installedNodeKey(t, &xorProtector{key: 1})
		listed, err := node.Prepare(t.Context())
		if err != nil {
			t.Fatal(err)
		}
		calls := 0
		commit := func(context.Context) error {
			calls++
			if calls == commitAt {
				return node.Commit()
			}
			return nil
		}
		command, err := restarted(t, node, &xorProtector{key: 1, fault: commit})
		if err != nil || !node.IsOnDisk(listed.KeyID) {
			t.Fatalf("call %d: want a committed key and no error: %v", commitAt, err)
		}
		holders, err := command.Holders()
		if err != nil || !slices.ContainsFunc(holders, func(h Holder) bool { return h.KeyID == listed.KeyID }) {
			t.Errorf("call %d: the holders are %v, want %v among them: %v", commitAt, holders, listed, err)
		}
	}
}

func TestNodeKeyIsUnusableUntilItIsLoaded(t *testing.T) {
	installed, _ := installedNodeKey(t, nil)
	n := NewNodeKey(installed.Path(), nil)
	defer n.Close()
	check := func(when string, want error) {
		t.Helper()
		if _, err := n.Holder(); !errors.Is(err, want) {
			t.Errorf("%s, Holder returned %v, want %v", when, err, want)
		}
		if _, err := n.Wrap(t.Context(), crypto.Secret(testGenerationKey), nil); !errors.Is(err, want) {
			t.Errorf("%s, Wrap returned %v, want %v", when, err, want)
		}
	}
	check("before Load", errNoNodeKey)
	if err := n.Load(t.Context()); err != nil {
		t.Fatal(err)
	}
	check("after Load", nil)
}

func TestNodeKeyCommitNeedsAPendingKey(t *testing.T) {
	n, old := installedNodeKey(t, nil)
	if err := n.Commit(); !errors.Is(err, errNoNodeKey) {
		t.Errorf("got the error %v, want %v", err, errNoNodeKey)
	}
	if !n.IsOnDisk(old.KeyID) {
		t.Error("the node's key is no longer on disk")
	}
}

// The tests of package crypto show that closing an arena wipes it. A closed arena accepts no further secret.
func TestCloseWipesTheArenaOfEveryKey(t *testing.T) {
	key, _ := newHolder(t)
	node, _ := installedNodeKey(t, &xorProtector{key: 1})
	if _, err := node.Prepare(t.Context()); err != nil {
		t.Fatal(err)
	}
	arenas := map[string]*crypto.Arena{
		"a key": key.arena, "the current node key": node.current.arena, "the pending node key": node.pending.arena,
	}
	if err := errors.Join(key.Close(), node.Close()); err != nil {
		t.Fatal(err)
	}
	for name, arena := range arenas {
		if _, err := arena.Copy([]byte{1}); err == nil {
			t.Errorf("the arena of %s is still open after Close", name)
		}
	}
}

// After each replacement, the node must have only the new key, both in memory and on disk. A probe leaves no file.
func TestNodeKeyReplacementLeavesOnlyTheNewKey(t *testing.T) {
	n, _ := installedNodeKey(t, nil)
	for range 2 {
		old := n.current
		next, err := n.Prepare(t.Context())
		if err := errors.Join(err, n.Commit(), n.Probe(t.Context())); err != nil {
			t.Fatal(err)
		}
		if current, pending := n.Loaded(); current.ID != next.KeyID || pending.ID != "" {
			t.Errorf("the node has the key %q and the successor %q, want only %s", current.ID, pending.ID, next)
		}
		if _, err := old.bytes(); !errors.Is(err, ErrClosed) {
			t.Errorf("reading the old key returned %v, want ErrClosed", err)
		}
		if files, err := os.ReadDir(filepath.Dir(n.Path())); err != nil || len(files) != 1 {
			t.Errorf("the directory has %v, %v; want only the key's file", files, err)
		}
	}
}

// The node may have proposed its next key, whose file then changes. Prepare must write the same key again.
func TestNodeKeyRestoresTheFileOfAProposedKey(t *testing.T) {
	for name, change := range map[string]func(path string) error{
		"removed":  os.Remove,
		"replaced": func(path string) error { return errors.Join(os.Remove(path), GenerateFile(path)) },
	} {
		n, _ := installedNodeKey(t, nil)
		proposed, err := n.Prepare(t.Context())
		if err := errors.Join(err, change(n.Path()+PendingSuffix)); err != nil {
			t.Fatal(err)
		}
		if again, err := n.Prepare(t.Context()); err != nil || again.KeyID != proposed.KeyID {
			t.Errorf("%s: Prepare returned %s, %v; want %s", name, again, err, proposed)
		}
		if n, err := restarted(t, n, nil); err != nil || !canUnwrap(t, n, proposed) {
			t.Errorf("%s: after a restart, the node lacks the proposed key: %v", name, err)
		}
	}
}
