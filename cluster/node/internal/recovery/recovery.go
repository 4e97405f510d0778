// Package recovery creates a new one-node region from the data of a region that can no longer serve.
//
// [Restore] starts from a backup. [Source] starts from the data directory of a stopped node after the permanent loss of
// quorum, and [Preflight] guards it against needless loss of writes. Both run without a node. They give the region a
// new data epoch, so that former members are rejected, apply again the revocations that are known to have happened
// later, and stage the new files atomically (see datadir.Lock).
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

	"meridian/cluster/backup"
	"meridian/cluster/keys"
	"meridian/cluster/keys/custody"
	"meridian/cluster/membership/roster"
	"meridian/cluster/node/internal/admission"
	"meridian/cluster/node/internal/datadir"
	"meridian/cluster/node/internal/events"
	"meridian/cluster/node/internal/peers"
	"meridian/cluster/node/internal/provision"
	"meridian/cluster/node/internal/snapshot"
	"meridian/cluster/node/settings"
	"meridian/cluster/protocol"
	"meridian/store"
	"meridian/store/bounded"
	"meridian/store/durable"
	"meridian/store/storepb"
)

// Config holds the settings of the node on which a region is restored or recovered.
type Config struct {
	provision.Host
	Dialer      *peers.Dialer
	Lease       time.Duration // the longest read lease that any leader may have granted
	LeaseMargin time.Duration // allowance for clocks that run at different rates
}

// indexGap is how far above the last known index the new region's log begins. The region then satisfies the minimum
// indexes that clients remember from writes that were lost.
const indexGap = 1 << 32

// Report is the report of a restore or a recovery. The result is a one-node region with the keys of the former
// region and a new data epoch.
type Report struct {
	At       time.Time `json:"at"`
	Index    uint64    `json:"index"`    // the former region's writes up to this index are kept
	Complete time.Time `json:"complete"` // writes acknowledged after this time may be lost
	Known    time.Time `json:"known"`    // keys and access keys revoked after this time work again
	Keys     uint64    `json:"keys"`
	Former   []string  `json:"former"` // former members, which are rejected from now on
	backup.Changes
	// Differences lists the users, access keys, policies, trusted regions and CAs that differ from the list of
	// destroyed keys.
	Differences []backup.Difference `json:"differences,omitempty"`
	// Trust lists the trusted regions and the CAs that apply from now on.
	Trust []backup.Item `json:"trust,omitempty"`
	// Unlinked lists the regions that must be linked again before keys replicate to or from them.
	Unlinked []string `json:"unlinked,omitempty"`
	// Partner is the paired region, if there is one. No paired user is served until a rejoin or a takeover.
	Partner string `json:"partner,omitempty"`
	// KeyHolders lists the shared and recovery keys that open the keyring from now on. It is empty if the region keeps
	// its single root key.
	KeyHolders []protocol.KeyHolder `json:"key_holders,omitempty"`
	Warnings   []string             `json:"warnings,omitempty"`
}

// reportFile holds the report until a command has shown it to the operator.
const reportFile = "succession.json"

// maxReportSize limits the size of reportFile, which may list millions of keys.
const maxReportSize = 1 << 30

// PendingReport returns the report that has not been shown yet because its command was interrupted or is still running.
// It returns nil if there is none.
func PendingReport(dir string) (s *Report, err error) {
	for _, in := range []string{filepath.Join(dir, datadir.StagedDir, datadir.NewFilesDir), dir} {
		text, err := bounded.ReadFile(filepath.Join(in, reportFile), maxReportSize)
		if !errors.Is(err, fs.ErrNotExist) {
			err = cmp.Or(err, json.Unmarshal(text, &s))
			return s, err
		}
	}
	return nil, nil
}

// RemoveReport deletes the report once it has been shown. The staged files must have been installed.
func RemoveReport(dir string) error { return os.RemoveAll(filepath.Join(dir, reportFile)) }

// newRegion builds the files and the report of the only node of a restored or recovered region.
type newRegion struct {
	cfg *Config
	Report
	desired     *roster.Region     // the membership of the new region
	revocations backup.Revocations // those that happened after the source data
	keyring     *custody.Reset     // nil if the keyring stays as it is

	action                string // the action of the audit record
	resetTime, rolledBack bool
}

// formerMembership returns an editable copy of the desired membership with the given members. If an id appears twice,
// the last entry wins.
func formerMembership(desired *storepb.Roster, all []protocol.Peer) *roster.Region {
	r := &roster.Region{Roster: proto.CloneOf(desired)}
	for _, m := range all {
		r.Members = slices.DeleteFunc(r.Members, func(n roster.Node) bool { return n.ID == m.ID })
		r.Members = append(r.Members, roster.Node{ID: m.ID, Address: m.Address, Voter: m.Voter})
	}
	return r
}

// recordSource records in the report how far the source data goes, and the revocations known to have happened later. If
// the region was restored or recovered again after the data was written, it adds a warning that a later backup may
// contain newer data.
func (s *newRegion) recordSource(m *backup.Manifest, changes backup.Changes, later backup.Revocations) {
	s.Index = m.Index
	s.Complete = m.CompleteUntil()
	s.Keys = changes.KeyCountAfter(m.Keys)
	s.Changes = changes
	s.revocations = later
	s.Known = s.Complete
	if later.Known.After(s.Known) {
		s.Known = later.Known
	}
	if !later.Restored.IsZero() {
		when := later.Restored.UTC().Format(time.DateTime)
		warning := "The region was restored or recovered again after this data was written, on " + when +
			" UTC: a later backup may contain newer data"
		s.Warnings = append(s.Warnings, warning)
	}
}

// recordDifferences records in the report where the source data differs from the later list of destroyed keys.
func (s *newRegion) recordDifferences(inventory backup.Inventory) {
	s.Differences = s.revocations.Undone(inventory)
	s.Trust = inventory.Trust()
	s.Partner = s.revocations.Partner(inventory)
	isPartner := func(region string) bool { return region == s.Partner } // a rejoin links it
	s.Unlinked = slices.DeleteFunc(s.revocations.LinkedRegions(inventory), isPartner)
}

// planKeyring decides which key holders the new region keeps. k is the keyring of the source data, and must stay open
// until the region is built. recordSource must have been called.
func (s *newRegion) planKeyring(k *keys.Keyring, region store.Region) (err error) {
	reset := &custody.Reset{
		Keyring:     k,
		Region:      region,
		NodeID:      s.cfg.NodeID,
		Host:        s.cfg.HostKeys,
		Listed:      s.revocations.KeyHolders,
		RecoveryKey: s.cfg.RecoveryKey,
	}
	if !reset.IsNeeded() {
		return nil
	}
	s.keyring = reset
	var leftOut []protocol.KeyHolder
	s.KeyHolders, leftOut, err = reset.Holders(s.cfg.Now())
	for _, h := range leftOut {
		s.Warnings = append(s.Warnings, fmt.Sprintf("The key holder %s was added after this data was written, and "+
			"will open no new backup until you add it again: meridian seal add %[1]s FILE", h.Name))
	}
	return err
}

// events returns the audit events of the restore or recovery.
func (s *newRegion) events() (all []events.Event) {
	if s.rolledBack {
		params := map[string]string{"NodeId": s.cfg.NodeID}
		all = append(all, events.Event{Action: protocol.EventRollback, Params: params})
	}
	params := map[string]string{
		"At":          s.At.Format(time.RFC3339),
		"Index":       strconv.FormatUint(s.Index, 10),
		"Complete":    s.Complete.UTC().Format(time.RFC3339),
		"ListUsed":    strconv.FormatBool(s.revocations.Index > 0),
		"TimeReset":   strconv.FormatBool(s.resetTime),
		"FormerNodes": strings.Join(s.Former, ","),
	}
	var holders []string
	for _, h := range s.KeyHolders {
		holders = append(holders, h.Name+":"+h.KeyID)
	}
	if len(holders) > 0 {
		params["KeyHolders"] = strings.Join(holders, ",")
	}
	return append(all, events.Event{Action: s.action, Params: params})
}

// makeSoleMember edits r so that this node is its only member, and lists the others in the report.
func (s *newRegion) makeSoleMember(r *roster.Region) {
	s.desired = r
	s.Former = []string{}
	for _, m := range r.Members {
		if m.ID != s.cfg.NodeID {
			s.Former = append(s.Former, m.ID)
		}
	}
	if len(r.JoinSecret) > 0 {
		s.Warnings = append(s.Warnings, "The region no longer accepts its join secret. Before hosts can join with "+
			"meridian start, run here: meridian cluster secret set FILE")
	}
	r.ResetToSingleNode(s.cfg.NodeID, s.cfg.Address)
}

// build writes the node's state, Raft log, report and audit events into an empty directory. fill loads the source data
// into the new state.
func (s *newRegion) build(ctx context.Context, dir string, fill func(*store.Store) error) (err error) {
	state, err := store.Open(store.Config{Path: filepath.Join(dir, settings.StateFile)})
	if err != nil {
		return err
	}
	defer func() { err = cmp.Or(err, state.Close()) }()
	if err := fill(state); err != nil {
		return err
	}
	if err := s.startEpoch(ctx, state); err != nil {
		return err
	}
	if err := s.createLog(ctx, dir, state); err != nil {
		return err
	}
	return cmp.Or(
		writeJSON(filepath.Join(dir, reportFile), s.Report),
		writeJSON(filepath.Join(dir, events.PendingFile), s.events()),
		ctx.Err(),
	)
}

func writeJSON[T any](path string, value T) error {
	text, err := json.Marshal(value)
	if err != nil {
		return err
	}
	return durable.WriteFile(path, text, 0o600)
}

// setTime sets the time of the report to now, and updates the changes that depend on it.
func (s *newRegion) setTime() {
	s.At = s.cfg.Now().UTC().Truncate(time.Millisecond)
	s.Changes = s.Changes.At(s.At)
}

// startEpoch turns the loaded state into that of the new region: it gets a new data epoch, this node as its only voter,
// and the revocations that were made after the loaded state was saved.
func (s *newRegion) startEpoch(ctx context.Context, state *store.Store) (err error) {
	s.setTime()
	_, term := state.Applied()
	epoch := make([]byte, 16)
	id := s.cfg.NodeID
	rand.Read(epoch)
	alone := raft.Configuration{
		Servers: []raft.Server{{Suffrage: raft.Voter, ID: raft.ServerID(id), Address: raft.ServerAddress(id)}},
	}
	index := max(s.Index, s.revocations.Index) + indexGap
	var keyring *storepb.SetKeyring
	if s.keyring != nil {
		if keyring, err = s.keyring.Command(ctx, index, s.At); err != nil {
			return err
		}
	}
	return state.ForceNewCluster(&store.NewClusterConfig{
		DataEpoch:     epoch,
		Index:         index,
		Keyring:       keyring,
		Term:          term + 1,
		At:            s.At,
		Configuration: raft.EncodeConfiguration(alone),
		Roster:        s.desired.Roster,
		Withdrawals:   s.revocations.Keys(),
		Cancelled:     s.Cancelled,
		Lockouts:      s.Lockouts,
		ResetTime:     s.resetTime,
		Pair:          s.revocations.Pair,
		Trusts:        s.revocations.Trusts,
	})
}

// createLog creates an empty Raft log that is bound to the new region, and a snapshot of the state for it to start
// from.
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
	memberStore, err := admission.OpenPeerList(id.Stable, nil, s.cfg.BootTime)
	if err != nil {
		return err
	}
	_, term := state.Applied()
	if err := cmp.Or(
		id.SetFormed(),
		id.BindCluster(region.ClusterID, region.DataEpoch),
		id.Stable.Abstain(term),
		datadir.LoadMembers(memberStore, state),
	); err != nil {
		return err
	}
	return snapshot.Create(ctx, state, log.Snapshots, snapshot.Options{
		Idle:     func() bool { return true },
		OnDamage: func(err error) error { return err },
	})
}

// checkClock returns an error if now is more than a day before the time of the data. Once such a clock was corrected,
// the grace period of keys that await deletion could be over immediately.
func checkClock(now, known time.Time) error {
	if known.Sub(now) > 24*time.Hour {
		return fmt.Errorf(
			"this host's clock says %s, but the data is from %s: correct the clock (timedatectl set-ntp true)",
			now.UTC().Format(time.DateOnly), known.UTC().Format(time.DateOnly),
		)
	}
	return nil
}
