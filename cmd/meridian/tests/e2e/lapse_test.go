package e2e

import (
	"bytes"
	"context"
	"os"
	"slices"
	"strings"
	"time"

	"github.com/rogpeppe/go-internal/testscript"

	"meridian/cluster/backup"
	"meridian/crypto"
	"meridian/store"
	"meridian/store/seal"
)

// lapse is the script command "lapse BACKUP ROOT-KEY KEY-ID-FILE [destroyed]". It rewrites a backup so that a key in it
// is deleted or destroyed, which would take a real region a week or more. It sets $KEY to the key's id.
func lapse(ts *testscript.TestScript, _ bool, args []string) {
	ctx := context.Background()
	file := ts.ReadFile(args[0])
	id, ok := crypto.ParseKeyID(strings.TrimSpace(ts.ReadFile(args[2])))
	if !ok {
		ts.Fatalf("%s has no key id", args[2])
	}
	ts.Setenv("KEY", id.String())
	root, err := seal.OpenFile(ts.MkAbs(args[1]))
	ts.Check(err)
	b, err := backup.Check(ctx, strings.NewReader(file), root, nil)
	ts.Check(err)
	defer b.Close()
	state, err := store.Open(store.Config{Path: ts.MkAbs("lapse-" + id.String() + ".db")})
	ts.Check(err)
	defer state.Close()
	ts.Check(b.Load(ctx, strings.NewReader(file), state))
	revocation := store.KeyRevocation{Key: id, State: store.Deleted.String()}
	if slices.Contains(args[3:], "destroyed") {
		revocation.State = store.Destroyed
	}
	ts.Check(state.ForceNewCluster(&store.NewClusterConfig{
		DataEpoch: id[:], Index: b.Index + 1, Term: 9, At: time.Now(), Roster: b.Roster,
		Withdrawals: []store.KeyRevocation{revocation},
	}))
	v, err := state.View()
	ts.Check(err)
	defer v.Close()
	m := backup.ManifestOf(v, time.Now())
	out := new(bytes.Buffer)
	ts.Check(m.SetSettings(b.OpenedKeyring(), b.Settings))
	ts.Check(backup.Write(out, m, v, b.OpenedKeyring()))
	ts.Check(os.WriteFile(ts.MkAbs(args[0]), out.Bytes(), 0o600))
}
