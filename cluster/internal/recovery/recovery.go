package recovery

import (
	"cmp"
	"context"
	"crypto/rand"
	"encoding/json"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/hashicorp/raft"
	"google.golang.org/protobuf/proto"

	"meridian/cluster/api/protocol"
	"meridian/cluster/backup"
	"meridian/cluster/internal/datadir"
	"meridian/cluster/internal/events"
	"meridian/cluster/internal/peers"
	"meridian/cluster/internal/provision"
	"meridian/cluster/internal/snapshot"
	"meridian/cluster/members"
	"meridian/cluster/roster"
	"meridian/store"
	"meridian/store/bounded"
	"meridian/store/durable"
	"meridian/store/storepb"
)

type Config struct {
	provision.Host
	Dialer      *peers.Dialer
	Lease       time.Duration // length of a read lease
	LeaseMargin time.Duration // allowance for clocks that run at different rates
}

// indexGap is how far above the last known index the log of a successor begins, so that it meets the min-index of answers that are lost.
const indexGap = 1 << 32

// Succession is what came of a restore or a recover: a region of one node with the keys of the former, under a new data epoch.
type Succession struct {
	At       time.Time `json:"at"`
	Index    uint64    `json:"index"`    // of the former region, up to which it has everything
	Complete time.Time `json:"complete"` // writes that were acknowledged later may be lost
	Known    time.Time `json:"known"`    // keys and access keys that were destroyed or disabled later are in use again
	Keys     uint64    `json:"keys"`
	Former   []string  `json:"former"` // nodes that are refused from now on
	backup.Changes
	// Differences are the users, access keys, policies, trust and CAs that the list of destroyed keys shows otherwise.
	Differences []backup.Difference `json:"differences,omitempty"`
	// Trust is the trusted regions and the CAs that are in force from now on.
	Trust    []backup.Item `json:"trust,omitempty"`
	Warnings []string      `json:"warnings,omitempty"`
}

// reportFile has the Succession until a command has shown it.
const reportFile = "succession.json"

// maxReportSize bounds it: it may name millions of keys.
const maxReportSize = 1 << 30

// PendingReport returns the Succession of a data folder whose command was broken off or is still at work, nil if there is none.
func PendingReport(dir string) (s *Succession, err error) {
	for _, in := range []string{filepath.Join(dir, datadir.StagedDir, datadir.NewFilesDir), dir} {
		if text, err := bounded.ReadFile(filepath.Join(in, reportFile), maxReportSize); !errors.Is(err, fs.ErrNotExist) {
			err = cmp.Or(err, json.Unmarshal(text, &s))
			return s, err
		}
	}
	return nil, nil
}

// RemoveReport notes, after ChangeOver, that the Succession has been shown.
func RemoveReport(dir string) error { return os.RemoveAll(filepath.Join(dir, reportFile)) }

// newRegion is the first node of a region that is restored or recovered, while its files are made.
type newRegion struct {
	cfg *Config
	Succession
	desired     *roster.Region // as it is to be
	revocations backup.Sequel

	action                string // of its audit record
	resetTime, rolledBack bool
}

// formerMembership is a roster, to be changed, with the members that there were; of one that is named twice the last counts.
func formerMembership(desired *storepb.Roster, all []protocol.Peer) *roster.Region {
	r := &roster.Region{Roster: proto.CloneOf(desired)}
	for _, m := range all {
		r.Members = slices.DeleteFunc(r.Members, func(n roster.Node) bool { return n.ID == m.ID })
		r.Members = append(r.Members, roster.Node{ID: m.ID, Address: m.Address, Voter: m.Voter})
	}
	return r
}

// recordSource notes how far the former state goes, and what is known of the time after it.
func (s *newRegion) recordSource(m *backup.Manifest, changes backup.Changes, later backup.Sequel) {
	s.Index, s.Complete, s.Keys, s.Changes, s.revocations = m.Index, m.Complete(), changes.KeysOf(m.Keys), changes, later
	s.Known = s.Complete
	if later.Known.After(s.Known) {
		s.Known = later.Known
	}
	if !later.Restored.IsZero() {
		s.Warnings = append(s.Warnings, "The region was restored or recovered once more after this data, on "+later.Restored.UTC().Format(time.DateTime)+" UTC: a backup from after that may have more")
	}
}

// recordDifferences notes what the former state has that a later one had otherwise.
func (s *newRegion) recordDifferences(inventory backup.Inventory) {
	s.Differences = s.revocations.Undone(inventory)
	s.Trust = inventory.Trust()
}

// events returns the audit records of the succession.
func (s *newRegion) events() (all []events.Event) {
	if s.rolledBack {
		all = append(all, events.Event{events.ActionRollback, map[string]string{"NodeId": s.cfg.NodeID}})
	}
	return append(all, events.Event{s.action, map[string]string{
		"At":          s.At.Format(time.RFC3339),
		"Index":       strconv.FormatUint(s.Index, 10),
		"Complete":    s.Complete.UTC().Format(time.RFC3339),
		"ListUsed":    strconv.FormatBool(s.revocations.Index > 0),
		"TimeReset":   strconv.FormatBool(s.resetTime),
		"FormerNodes": strings.Join(s.Former, ","),
	}})
}

// makeSoleMember makes the node the only one of a region.
func (s *newRegion) makeSoleMember(r *roster.Region) {
	s.desired = r
	s.Former = []string{}
	for _, m := range r.Members {
		if m.ID != s.cfg.NodeID {
			s.Former = append(s.Former, m.ID)
		}
	}
	r.Succeed(s.cfg.NodeID, s.cfg.Address)
}

// build writes the node's files into an empty folder; fill gives it the former state.
func (s *newRegion) build(ctx context.Context, dir string, fill func(*store.Store) error) (err error) {
	state, err := store.Open(store.Config{Path: filepath.Join(dir, datadir.StateFile)})
	if err != nil {
		return err
	}
	defer func() { err = cmp.Or(err, state.Close()) }()
	for _, step := range []func(*store.Store) error{fill, s.startEpoch, func(*store.Store) error { return s.createLog(ctx, dir, state) }} {
		if err := step(state); err != nil {
			return err
		}
	}
	return cmp.Or(writeJSON(filepath.Join(dir, reportFile), s.Succession), writeJSON(filepath.Join(dir, events.PendingFile), s.events()), ctx.Err())
}

func writeJSON[T any](path string, value T) error {
	text, err := json.Marshal(value)
	if err != nil {
		return err
	}
	return durable.WriteFile(path, text, 0o600)
}

func (s *newRegion) setTime() {
	s.At = s.cfg.Now().UTC().Truncate(time.Millisecond)
	s.Changes = s.Changes.At(s.At)
}

func (s *newRegion) startEpoch(state *store.Store) error {
	s.setTime()
	_, term := state.Applied()
	epoch := make([]byte, 16)
	id := s.cfg.NodeID
	rand.Read(epoch)
	alone := raft.Configuration{Servers: []raft.Server{{Suffrage: raft.Voter, ID: raft.ServerID(id), Address: raft.ServerAddress(id)}}}
	return state.Succeed(&store.Succession{
		DataEpoch: epoch, Index: max(s.Index, s.revocations.Index) + indexGap, Term: term + 1, At: s.At,
		Configuration: raft.EncodeConfiguration(alone), Roster: s.desired.Roster, Withdrawals: s.revocations.Withdrawals(), Cancelled: s.Cancelled,
		Lockouts: s.Lockouts, ResetTime: s.resetTime,
	})
}

// createLog makes an empty log behind a snapshot of the state.
func (s *newRegion) createLog(ctx context.Context, dir string, state *store.Store) (err error) {
	region, _, err := state.Region()
	if err != nil {
		return err
	}
	log, id, err := datadir.OpenOfflineLog(&s.cfg.Config, dir)
	if err != nil {
		return err
	}
	defer func() { err = cmp.Or(err, log.Close()) }()
	memberStore, err := members.OpenBook(id.Stable, nil, s.cfg.BootTime)
	if err != nil {
		return err
	}
	_, term := state.Applied()
	if err := cmp.Or(id.SetFormed(), id.BindCluster(region.ClusterID, region.DataEpoch), id.Stable.Abstain(term), datadir.LoadMembers(memberStore, state)); err != nil {
		return err
	}
	return snapshot.Create(ctx, state, log.Snapshots, func() bool { return true })
}

// checkClock refuses one that is far behind: once it was set, the reprieve of keys that wait for their deletion might be over.
func checkClock(now, known time.Time) error {
	if known.Sub(now) > 24*time.Hour {
		return fmt.Errorf("the clock of this host says %s, and the data is of %s: set it (timedatectl set-ntp true)", now.UTC().Format(time.DateOnly), known.UTC().Format(time.DateOnly))
	}
	return nil
}
