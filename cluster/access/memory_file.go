package access

import (
	"context"
	"encoding/json"
	"errors"
	"io/fs"
	"log/slog"
	"maps"
	"slices"
	"time"

	"meridian/cluster"
	"meridian/cluster/wait"
	"meridian/store"
	"meridian/store/bounded"
	"meridian/store/durable"
)

const (
	saveInterval = time.Minute
	maxUsesBytes = 16 << 20
)

// uses is the file of last uses.
type uses struct {
	Since time.Time        `json:"since"`
	Used  map[string]int64 `json:"used"` // Unix seconds by access key
}

// Keep takes last uses from a file, and writes them there each minute and at stop. It comes before any other call.
func (m *Memory) Keep(path string, state State, log *slog.Logger) (stop func()) {
	complain := func(err error) {
		log.Warn("when access keys were last used may be forgotten", "event", "access.last_used", "error", err.Error())
	}
	if err := m.load(path); err != nil && !errors.Is(err, fs.ErrNotExist) {
		complain(err)
	}
	running, cancel := context.WithCancel(context.Background())
	done := make(chan struct{})
	saved := m.uses()
	go func() {
		defer close(done)
		for more := true; more; {
			more = wait.Sleep(running, saveInterval, nil) == nil
			if more {
				m.forgetDeleted(running, state)
			}
			if now := m.uses(); maps.Equal(now.Used, saved.Used) {
				continue
			} else if err := now.save(path); err != nil {
				complain(err)
			} else {
				saved = now
			}
		}
	}()
	return func() { cancel(); <-done }
}

func (m *Memory) load(path string) error {
	var u uses
	text, err := bounded.ReadFile(path, maxUsesBytes)
	if err == nil {
		err = json.Unmarshal(text, &u)
	}
	if err == nil && !u.plausible() {
		err = errors.New(path + " holds a time that is none")
	}
	if err != nil {
		return err
	}
	m.since = u.Since.UTC()
	for id, at := range u.Used {
		m.Used(id, time.Unix(at, 0))
	}
	return nil
}

// plausible is false for a file that would make a node claim to know what it does not, or that JSON can't answer from.
func (u uses) plausible() bool {
	const year9999 = 253370764800
	times := append(slices.Collect(maps.Values(u.Used)), u.Since.Unix())
	return slices.Min(times) > 0 && slices.Max(times) < year9999
}

func (m *Memory) uses() uses {
	u := uses{m.since, map[string]int64{}}
	for id := range m.used.Range {
		if at := m.LastUsed(id.(string)); !at.IsZero() {
			u.Used[id.(string)] = at.Unix()
		}
	}
	return u
}

func (u uses) save(path string) error {
	text, err := json.Marshal(u)
	if err != nil {
		return err
	}
	return durable.WriteFile(path, text, 0o600)
}

// forgetDeleted leaves to the next time what it can't tell.
func (m *Memory) forgetDeleted(ctx context.Context, state State) {
	for id := range m.uses().Used {
		gone := false
		err := state.ReadWith(ctx, cluster.ReadOptions{AtOnce: true}, func(v *store.View) error {
			user, _, err := v.Owner(id)
			gone = user == nil && IsUserKeyID(id)
			return err
		})
		if err == nil && gone {
			m.used.Delete(id)
		}
	}
}
