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

	"meridian/cluster/base/wait"
	"meridian/cluster/node"
	"meridian/store"
	"meridian/store/bounded"
	"meridian/store/durable"
)

const (
	saveInterval         = time.Minute
	maxLastUsedFileBytes = 16 << 20
)

// lastUsedFile is the JSON file in which the last uses survive a restart.
type lastUsedFile struct {
	Since time.Time        `json:"since"`
	Used  map[string]int64 `json:"used"` // Unix seconds by access key
}

// Persist loads the last uses from path, and starts a goroutine that saves them every minute if they have changed. The
// goroutine also forgets users' access keys that were deleted. Errors in loading and saving are only logged. stop saves
// once more and waits for the goroutine. Call Persist before any other method.
func (m *Activity) Persist(path string, state State, log *slog.Logger) (stop func()) {
	logError := func(err error) {
		log.Warn("the last-used times of access keys may be lost",
			"event", "access.last_used", "error", err.Error())
	}
	if err := m.load(path); err != nil && !errors.Is(err, fs.ErrNotExist) {
		logError(err)
	}
	ctx, cancel := context.WithCancel(context.Background())
	done := make(chan struct{})
	saved := m.snapshot()
	go func() {
		defer close(done)
		for more := true; more; {
			more = wait.Sleep(ctx, saveInterval, nil) == nil
			if more {
				m.forgetDeleted(ctx, state)
			}
			current := m.snapshot()
			if maps.Equal(current.Used, saved.Used) {
				continue
			}
			if err := current.save(path); err != nil {
				logError(err)
				continue
			}
			saved = current
		}
	}()
	return func() {
		cancel()
		<-done
	}
}

// load reads the last uses from path. If the file is invalid, it changes nothing.
func (m *Activity) load(path string) error {
	var u lastUsedFile
	text, err := bounded.ReadFile(path, maxLastUsedFileBytes)
	if err == nil {
		err = json.Unmarshal(text, &u)
	}
	if err == nil && !u.hasValidTimes() {
		err = errors.New(path + " contains an invalid timestamp")
	}
	if err != nil {
		return err
	}
	m.since = u.Since.UTC()
	for id, at := range u.Used {
		m.RecordUse(id, time.Unix(at, 0))
	}
	return nil
}

// hasValidTimes reports whether all times are after 1970 and before the year 9999. An earlier time would make the node
// claim knowledge that it lacks, and a later time might not be encodable in a JSON response.
func (u lastUsedFile) hasValidTimes() bool {
	const year9999 = 253370764800
	times := append(slices.Collect(maps.Values(u.Used)), u.Since.Unix())
	return slices.Min(times) > 0 && slices.Max(times) < year9999
}

// snapshot returns the time of last use of each access key, in the form in which it is saved.
func (m *Activity) snapshot() lastUsedFile {
	u := lastUsedFile{m.since, map[string]int64{}}
	for id := range m.lastUsed.Range {
		if at := m.LastUsed(id.(string)); !at.IsZero() {
			u.Used[id.(string)] = at.Unix()
		}
	}
	return u
}

func (u lastUsedFile) save(path string) error {
	text, err := json.Marshal(u)
	if err != nil {
		return err
	}
	return durable.WriteFile(path, text, 0o600)
}

// forgetDeleted drops the last uses of users' access keys that no longer exist. If the state cannot be read, it leaves
// them for the next call.
func (m *Activity) forgetDeleted(ctx context.Context, state State) {
	for id := range m.snapshot().Used {
		gone := false
		err := state.ReadWith(ctx, node.ReadOptions{AtOnce: true}, func(v *store.View) error {
			user, _, err := v.Owner(id)
			gone = user == nil && IsUserKeyID(id)
			return err
		})
		if err == nil && gone {
			m.lastUsed.Delete(id)
		}
	}
}
