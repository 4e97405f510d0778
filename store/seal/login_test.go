package seal

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"meridian/crypto"
)

// countingHSM is a fake HSM that wraps a node's key. It needs a login only to decrypt, and counts the failed logins.
type countingHSM struct {
	isPINWrong, isDown bool
	returnsWrongKey    bool
	failedLogins       int
}

func (*countingHSM) Name() string { return "command" }

func (*countingHSM) Protect(_ context.Context, key crypto.Secret) ([]byte, error) {
	return invertBits(key), nil
}

func (h *countingHSM) Unprotect(_ context.Context, protected []byte) (crypto.Secret, error) {
	switch {
	case h.isDown:
		return nil, errors.New("CKR_DEVICE_ERROR")
	case h.returnsWrongKey:
		return make([]byte, crypto.KeyBytes), nil
	case h.isPINWrong:
		h.failedLogins++
		return nil, fmt.Errorf("CKR_PIN_INCORRECT: %w", ErrLoginRejected)
	}
	return invertBits(protected), nil
}

func invertBits(b []byte) []byte {
	b = bytes.Clone(b)
	for i := range b {
		b[i] = ^b[i]
	}
	return b
}

// newStaleNodeKey creates a node key (the key with which a node unseals) that is wrapped by the HSM. It then makes the
// HSM reject the node's PIN.
func newStaleNodeKey(t *testing.T, hsm *countingHSM) *NodeKey {
	t.Helper()
	hsm.isPINWrong = false
	n := NewNodeKey(filepath.Join(t.TempDir(), "seal.key"), hsm)
	if _, err := n.Prepare(t.Context()); err != nil {
		t.Fatal(err)
	}
	if err := n.Commit(); err != nil {
		t.Fatal(err)
	}
	hsm.isPINWrong = true
	return n
}

// wantRejected calls every operation that needs the HSM. Each error must contain the HSM's "wrong PIN" code, and
// suggest "meridian seal retry".
func wantRejected(t *testing.T, n *NodeKey) {
	t.Helper()
	ctx := t.Context()
	_, errPrepare := n.Prepare(ctx)
	for i, err := range []error{errPrepare, n.Load(ctx), n.Verify(ctx), n.Probe(ctx), n.CheckProtector(ctx)} {
		text := fmt.Sprint(err)
		if !strings.Contains(text, "CKR_PIN_INCORRECT") || !strings.Contains(text, "meridian seal retry") {
			t.Fatalf("operation %d: got %v, want the HSM's error and the remedy", i, err)
		}
	}
}

// An HSM locks its user out after a few failed logins. So after one wrong PIN, no further login may be attempted,
// either by the node or by another process that uses the same key file.
func TestRejectedLoginIsNotRepeated(t *testing.T) {
	hsm := new(countingHSM)
	n := newStaleNodeKey(t, hsm)
	wantRejected(t, n)
	wantRejected(t, NewNodeKey(n.Path(), hsm)) // a second NodeKey on the same file stands for another process
	if hsm.failedLogins != 1 {
		t.Errorf("got %d failed logins, want 1", hsm.failedLogins)
	}
}

// An HSM locks its user out after a few failed logins, so the nodes of a region share a budget of eight attempts. Each
// node gets eight divided by the number of nodes, rounded down, but at least one. A node with a wrong PIN must not
// exceed that, however often it restarts. The map gives the total of failed logins for each number of nodes.
func TestRestartLoopsOfARegionShareTheLoginBudget(t *testing.T) {
	for nodes, want := range map[int]int{1: 8, 3: 6, 4: 8, 5: 5, 9: 9} {
		hsm := new(countingHSM)
		for range nodes {
			path := newStaleNodeKey(t, hsm).Path()
			for range 10 {
				restarted := NewNodeKey(path, hsm)
				restarted.AllowLogin(nodes)
				wantRejected(t, restarted)
			}
		}
		if hsm.failedLogins != want {
			t.Errorf("%d nodes: got %d failed logins, want %d", nodes, hsm.failedLogins, want)
		}
	}
}

// After the HSM has rejected a login, correcting the PIN is not enough. The node tries again only after one of three
// things: RetryLogin, AllowLogin, or the deletion of the file that records the rejection. AllowLogin permits one login,
// which is not used up by an attempt while the HSM is down. A successful login deletes the file.
func TestCorrectedPINIsUsedOnRequest(t *testing.T) {
	for name, request := range map[string]func(*NodeKey, *countingHSM) error{
		"retry": func(n *NodeKey, hsm *countingHSM) error {
			return NewNodeKey(n.Path(), hsm).RetryLogin(t.Context())
		},
		"deleted file": func(n *NodeKey, _ *countingHSM) error { return os.Remove(n.Path() + RejectedSuffix) },
		"reload during an outage": func(n *NodeKey, hsm *countingHSM) error {
			hsm.isDown = true
			n.AllowLogin(3)
			if err := n.Load(t.Context()); err == nil || errors.Is(err, ErrLoginRejected) {
				return fmt.Errorf("got %v, want the outage", err)
			}
			hsm.isDown = false
			return nil
		},
	} {
		t.Run(name, func(t *testing.T) {
			hsm := new(countingHSM)
			n := newStaleNodeKey(t, hsm)
			wantRejected(t, n)
			hsm.isPINWrong = false
			wantRejected(t, n)
			if err := errors.Join(request(n, hsm), n.Verify(t.Context()), n.Probe(t.Context())); err != nil {
				t.Fatal(err)
			}
			if _, err := os.Stat(n.Path() + RejectedSuffix); !errors.Is(err, os.ErrNotExist) {
				t.Errorf("got %v for the record after a login, want it deleted", err)
			}
		})
	}
}

// The directory of the node's key file is missing, so the node cannot write the file that records a rejected HSM login.
// It must remember the rejection in memory. "meridian seal retry" cannot clear that memory, so the error suggests a
// restart.
func TestRejectedLoginThatCannotBeRecordedIsNotRepeated(t *testing.T) {
	hsm := &countingHSM{isPINWrong: true}
	n := NewNodeKey(filepath.Join(t.TempDir(), "missing", "seal.key"), hsm)
	for range 3 {
		err := n.CheckProtector(t.Context())
		if !errors.Is(err, ErrLoginRejected) {
			t.Fatalf("got %v, want a rejected login", err)
		}
		if text := err.Error(); !strings.Contains(text, "restart the node") || strings.Contains(text, "seal retry") {
			t.Errorf("got %v, want a restart as the only remedy", err)
		}
	}
	if hsm.failedLogins != 1 {
		t.Errorf("got %d failed logins, want 1", hsm.failedLogins)
	}
}

func TestCorruptRecordOfRejectedLoginsStopsLoginsUntilARetry(t *testing.T) {
	for name, record := range map[string]string{
		"truncated":             "{",
		"count is not a number": `{"count": "1", "provider": "command"}`,
	} {
		t.Run(name, func(t *testing.T) {
			hsm := new(countingHSM)
			n := newStaleNodeKey(t, hsm)
			if err := os.WriteFile(n.Path()+RejectedSuffix, []byte(record), 0o600); err != nil {
				t.Fatal(err)
			}
			n.AllowLogin(1)
			if err := n.Load(t.Context()); err == nil || hsm.failedLogins != 0 {
				t.Fatalf("got %v and %d failed logins, want an error and none", err, hsm.failedLogins)
			}
			hsm.isPINWrong = false
			if err := errors.Join(n.RetryLogin(t.Context()), n.Load(t.Context())); err != nil {
				t.Error(err)
			}
		})
	}
}

// After the HSM has rejected a login, the operator switches to another kind of external key provider to encrypt the
// node's key. The node's record of the HSM's rejection must not block calls to the new provider.
func TestRejectedLoginDoesNotBlockAnotherProvider(t *testing.T) {
	n := newStaleNodeKey(t, new(countingHSM))
	wantRejected(t, n)
	if err := NewNodeKey(n.Path(), &xorProtector{key: 1}).CheckProtector(t.Context()); err != nil {
		t.Errorf("checking the other provider: got %v, want no error", err)
	}
}

// During a retry, the HSM reports no error but decrypts to the wrong key. That does not count as a successful login, so
// the earlier rejection still blocks further logins.
func TestWrongKeyKeepsTheRecordOfRejectedLogins(t *testing.T) {
	hsm := new(countingHSM)
	n := newStaleNodeKey(t, hsm)
	wantRejected(t, n)
	hsm.returnsWrongKey = true
	if err := NewNodeKey(n.Path(), hsm).RetryLogin(t.Context()); err == nil {
		t.Fatal("the wrong key was accepted")
	}
	wantRejected(t, n)
}

// RetryLogin permits a single login, whether the HSM accepts it or not. A later rejection must stop the logins again.
func TestRetryPermitsOnlyOneLogin(t *testing.T) {
	for _, isPINWrong := range []bool{false, true} {
		hsm := new(countingHSM)
		n := newStaleNodeKey(t, hsm)
		wantRejected(t, n)
		hsm.isPINWrong = isPINWrong
		hsm.failedLogins = 0
		if err := n.RetryLogin(t.Context()); (err != nil) != isPINWrong {
			t.Fatalf("with a wrong PIN: %t, the retry returned %v", isPINWrong, err)
		}
		hsm.isPINWrong = true
		for range 2 {
			if err := n.Verify(t.Context()); !errors.Is(err, ErrLoginRejected) {
				t.Fatalf("got %v, want a rejected login", err)
			}
		}
		if hsm.failedLogins != 1 {
			t.Errorf("retry with a wrong PIN: %t; got %d failed logins, want 1", isPINWrong, hsm.failedLogins)
		}
	}
}

// A rejected login cannot be written to its file, and so is kept in memory. A later login must replace it: a success
// clears it, and a rejection that is written to the file can be cleared by deleting the file.
func TestNextLoginReplacesARejectionThatIsOnlyInMemory(t *testing.T) {
	for _, isPINWrong := range []bool{false, true} {
		hsm := &countingHSM{isPINWrong: true}
		dir := filepath.Join(t.TempDir(), "missing")
		n := NewNodeKey(filepath.Join(dir, "seal.key"), hsm)
		if err := n.CheckProtector(t.Context()); !errors.Is(err, ErrLoginRejected) {
			t.Fatalf("got %v, want a rejected login", err)
		}
		if err := os.Mkdir(dir, 0o700); err != nil {
			t.Fatal(err)
		}
		hsm.isPINWrong = isPINWrong
		if err := n.RetryLogin(t.Context()); (err != nil) != isPINWrong {
			t.Fatalf("with a wrong PIN: %t, the retry returned %v", isPINWrong, err)
		}
		hsm.isPINWrong = false
		if err := errors.Join(os.RemoveAll(n.Path()+RejectedSuffix), n.CheckProtector(t.Context())); err != nil {
			t.Errorf("after a retry with a wrong PIN: %t, the correct PIN gives %v", isPINWrong, err)
		}
	}
}
