package seal

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io/fs"
	"os"

	"meridian/store/bounded"
)

// ErrLoginRejected marks the error of a [Protector] whose PIN or password was rejected. An HSM counts such failures for
// all of its clients together, and locks at a limit, so a [NodeKey] does not repeat the call by itself.
var ErrLoginRejected = errors.New("the login was rejected")

const (
	// RejectedSuffix is appended to the path of a node key to name the file that records its rejected logins. A file
	// also stops a process that is restarted in a loop, and the commands on the same host.
	RejectedSuffix = ".rejected"
	// regionLoginBudget is the number of rejected logins that the nodes of a region share. A Luna partition locks at
	// ten, which leaves one for an operator's mistake.
	regionLoginBudget = 8
	// anyCount permits a login whatever the record of rejected logins says.
	anyCount = -1
)

// rejectedLogins describes the logins that were rejected since the last successful one.
type rejectedLogins struct {
	Count    int64  `json:"count"`
	Provider string `json:"provider"`
	Error    string `json:"error"` // of the last one
}

// AllowLogin permits one more login after a rejected one, because the operator may have corrected the PIN. It does
// nothing if this node has used its share of the budget of a region with the given number of nodes. It does not
// wait for a call of the protector, which may hang.
func (n *NodeKey) AllowLogin(nodes int) {
	rejected, err := n.readRejected()
	if err == nil && nodes > 0 && rejected.Count < int64(regionLoginBudget/nodes) {
		n.loginAllowedAt.Store(rejected.Count)
	}
}

// RetryLogin is like CheckProtector, but logs in once even if the budget is used up. After a success, every process on
// the host calls the protector again.
func (n *NodeKey) RetryLogin(ctx context.Context) error {
	n.loginAllowedAt.Store(anyCount)
	return n.CheckProtector(ctx)
}

// callProtector runs call with a timeout, unless a login has been rejected. It records a rejection. provesLogin says
// that a success clears that record; encrypting does not, because it often needs only a public key. The caller must
// have called lockFiles.
func (n *NodeKey) callProtector(ctx context.Context, provesLogin bool, call func(context.Context) error) error {
	rejected, err := n.readRejected()
	switch allowedAt := n.loginAllowedAt.Load(); {
	case allowedAt == anyCount:
	case err != nil:
		return fmt.Errorf("the record of rejected logins is unreadable, so %s: %w", n.retryAdvice(), err)
	case rejected.Count > 0 && rejected.Count != allowedAt:
		return n.errRejected(rejected)
	}
	hasRecord := rejected.Count > 0 || err != nil
	ctx, cancel := context.WithTimeout(ctx, ProtectorTimeout)
	defer cancel()
	switch err := call(ctx); {
	case errors.Is(err, ErrLoginRejected):
		n.loginAllowedAt.Store(0)
		rejected = rejectedLogins{Count: rejected.Count + 1, Provider: n.Name(), Error: err.Error()}
		errWrite := n.writeRejected(rejected) // comes first, because the advice depends on it
		return errors.Join(n.errRejected(rejected), errWrite)
	case err != nil || !provesLogin || !hasRecord:
		return err
	}
	n.loginAllowedAt.Store(0)
	n.unsaved.Store(nil)
	if err := os.Remove(n.path + RejectedSuffix); !errors.Is(err, fs.ErrNotExist) {
		return err
	}
	return nil
}

func (n *NodeKey) errRejected(r rejectedLogins) error {
	return fmt.Errorf("%w (%s). Further failures could lock the HSM, so %s", ErrLoginRejected, r.Error, n.retryAdvice())
}

func (n *NodeKey) retryAdvice() string {
	if n.unsaved.Load() != nil { // no other process can clear it
		return "this process has stopped trying: correct the PIN, and then restart the node or repeat the command"
	}
	return "this host has stopped trying: correct the PIN, and then run meridian seal retry on this host, or delete " +
		n.path + RejectedSuffix
}

// readRejected returns the rejected logins of the current kind of protector.
func (n *NodeKey) readRejected() (r rejectedLogins, _ error) {
	if unsaved := n.unsaved.Load(); unsaved != nil {
		return *unsaved, nil
	}
	path := n.path + RejectedSuffix
	if _, err := os.Lstat(path); err != nil { // where the directory is unusable, nothing can have been recorded
		return r, nil
	}
	f, err := openNodeKey(path)
	if err != nil {
		return r, err
	}
	defer f.Close()
	text, err := bounded.Read(f, path, maxNodeKeyFileBytes)
	if err == nil {
		err = json.Unmarshal(text, &r)
	}
	if err != nil || r.Provider != n.Name() {
		return rejectedLogins{}, err
	}
	return r, nil
}

// writeRejected stores r in the file or, if that fails, in memory.
func (n *NodeKey) writeRejected(r rejectedLogins) error {
	path := n.path + RejectedSuffix
	text, err := json.Marshal(r)
	if err == nil {
		err = replaceKeyFile(path, append(text, '\n'))
	}
	if err != nil {
		r.Error += "; that cannot be recorded, so a restart logs in again: " + err.Error()
		n.unsaved.Store(&r)
		return err
	}
	n.unsaved.Store(nil)
	return giveToNodeUser(path)
}
