package custody

import (
	"context"
	"errors"
	"log/slog"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"meridian/cluster/keys"
	"meridian/store"
	"meridian/store/seal"
)

func TestKeyringOfAnUninitializedRegionCannotBeRead(t *testing.T) {
	state, err := store.Open(store.Config{Path: filepath.Join(t.TempDir(), "state.db")})
	if err != nil {
		t.Fatal(err)
	}
	defer state.Close()
	c := new(Custody)
	c.cfg.Read = func(_ context.Context, read func(*store.View) error) error {
		_, err := store.FromView(state, func(v *store.View) (struct{}, error) { return struct{}{}, read(v) })
		return err
	}
	c.cfg.WaitApplied = func(context.Context, uint64) error { return errors.New("the empty view was accepted") }
	if _, err := c.read(t.Context()); !errors.Is(err, keys.ErrSealed) {
		t.Errorf("got %v, want %v", err, keys.ErrSealed)
	}
}

func TestUnusableFileAtSealPathIsLogged(t *testing.T) {
	var output strings.Builder
	log := slog.New(slog.NewTextHandler(&output, nil))
	path := filepath.Join(t.TempDir(), "root.key")
	for _, p := range []seal.Provider{nil, seal.Path(path)} {
		if id := readPathKeyID(p, log); id != "" || output.Len() > 0 {
			t.Fatalf("without a file: got the id %q and the log %q, want neither", id, &output)
		}
	}
	if err := os.WriteFile(path, []byte("not a key"), 0o600); err != nil {
		t.Fatal(err)
	}
	if id := readPathKeyID(seal.Path(path), log); id != "" || !strings.Contains(output.String(), path) {
		t.Errorf("with an unusable file: got the id %q and the log %q, want no id and a log line with %s", id, &output, path)
	}
}
