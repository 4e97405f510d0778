package protocol

import "time"

// PairState is a region's part in a pair of regions.
type PairState string

// The states of a paired region.
const (
	PairNone      PairState = "none"      // the region has never been paired
	PairActive    PairState = "active"    // changes follow in both directions
	PairSurvivor  PairState = "survivor"  // the region has taken over, and accepts nothing from its partner
	PairMerging   PairState = "merging"   // the survivor is reading the state of the returning region
	PairLost      PairState = "lost"      // the partner has taken over, so the region serves no paired user
	PairRestored  PairState = "restored"  // the region was restored or recovered, so it serves no paired user
	PairReturning PairState = "returning" // the region is rejoining, and serves no paired user until that is done
	PairEnded     PairState = "ended"     // the regions were unpaired
)

// HeaderPending is set in the response to a successful write that has not reached the partner. Its value is the
// partner's id, followed by PendingRevocation if the write may revoke access.
const (
	HeaderPending     = "X-Meridian-Pending"
	PendingRevocation = "; revocation"
)

// HeaderRepeatIn names the partner if a write must be repeated there, because the region awaits a rejoin and sends no
// changes. It accompanies HeaderPending, or the rejection of a write after the partner's takeover.
const HeaderRepeatIn = "X-Meridian-Repeat-In"

// The values of the parameter Role of RejoinRegion.
const (
	RoleSurvivor  = "survivor"
	RoleReturning = "returning"
)

// The values of the parameter Purpose of ListPairContents.
const (
	PurposePair   = "pair"
	PurposeRejoin = "rejoin"
)

// PairStatus is a region's report on its pair. Ages are measured with the reporting node's clock.
type PairStatus struct {
	State    PairState     `json:"state"`
	StateAge time.Duration `json:"state_age_ns,omitempty"`
	Partner  string        `json:"partner,omitempty"`
	// PartnerAccount and PartnerDefaultKey are the partner's account, and the id of the key that alias/default names
	// there. A rebuilt partner needs both again.
	PartnerAccount    string `json:"partner_account,omitempty"`
	PartnerDefaultKey string `json:"partner_default_key,omitempty"`
	// PartnerLevel is the partner's feature level, or 0 if that is unknown.
	PartnerLevel uint32 `json:"partner_feature_level,omitempty"`
	// SharedName is the host name in front of both regions.
	SharedName string `json:"shared_name,omitempty"`
	// KeepsName is set if the region applies changes that name its partner, and still does after a rejoin or an unpair.
	KeepsName bool `json:"keeps_partner_name,omitempty"`
	// Takeover is when the region last took over. It rejects the changes of paired users that are not dated later.
	Takeover time.Time `json:"takeover,omitzero"`
	// Fences is set if the region reports its takeover to its partner, even after an unpair.
	Fences bool `json:"fences_partner,omitempty"`
	// Restored is when the region was last restored or recovered, and RestoredFrom is the time of the last write that it
	// had then.
	Restored     time.Time `json:"restored,omitzero"`
	RestoredFrom time.Time `json:"restored_from,omitzero"`
	// Generation is equal in two regions that are paired with each other. Pairing and rejoining raise it.
	Generation int64 `json:"generation,omitempty"`
	// Converting is set while the region applies a new State to its existing keys, users and policies.
	Converting bool `json:"converting,omitempty"`
	// ExportOff is set if export.keys is off on the reporting node, so that it sends no key material or access keys.
	ExportOff bool `json:"export_off,omitempty"`

	// Waiting is set while the reporting node has just started, and serves no paired user yet.
	Waiting *PairWait `json:"waiting,omitempty"`

	// Unreachable is set once the partner has not responded for 15 seconds. Error is why the last request failed.
	Unreachable    bool          `json:"unreachable,omitempty"`
	UnreachableAge time.Duration `json:"unreachable_age_ns,omitempty"`
	Error          string        `json:"error,omitempty"`
	// PartnerState is the state in the partner's last response. It is empty if this node has had no response.
	PartnerState PairState `json:"partner_state,omitempty"`
	// Mismatch is set if the partner responds, but the regions cannot exchange changes. It says why, and what to do.
	Mismatch string `json:"mismatch,omitempty"`
	// Unready lists the differences in the regions' settings because of which one cannot replace the other, and
	// Differences lists the others. Each entry says what to do.
	Unready     []string `json:"unready,omitempty"`
	Differences []string `json:"differences,omitempty"`
	// UnusableKeys counts the paired keys that a region's nodes cannot use, because they are FIPS-only or their build
	// lacks the spec. It is the higher of the two regions' counts, and Differences names the nodes. It does not affect
	// IsReady, for which commands wait.
	UnusableKeys int `json:"unusable_keys,omitempty"`
	// Corrupt is set while this region cannot repair its state, and PartnerCorrupt while the partner cannot. Neither
	// affects IsReady, so that a rejoin or a handover can still end.
	Corrupt        bool `json:"corrupt,omitempty"`
	PartnerCorrupt bool `json:"partner_corrupt,omitempty"`
	// VoidDenies names up to 20 policies and keys with a Deny that has no effect, because it names the partner. Only
	// the leader reports them.
	VoidDenies []PairObject `json:"void_denies,omitempty"`

	// MissingHere is what this region would lack if the partner were lost now. Its pending changes are those that the
	// partner reported in its last response.
	MissingHere PairBacklog `json:"missing_here"`
	// MissingThere is what the partner would lack if this region were lost now. Its problems are those that the partner
	// reported in its last response.
	MissingThere PairBacklog `json:"missing_there"`
	// Local counts what stays in this region.
	Local PairCounts `json:"local"`
	// HeldUsers are the users that this region does not serve until a transfer in several messages is complete. A
	// takeover disables them.
	HeldUsers []string `json:"held_users,omitempty"`
	HeldKeys  HeldKeys `json:"held_keys,omitzero"`

	// Homes is missing while the homes are changing, or until the node has counted them.
	Homes *PairHomes `json:"homes,omitempty"`
	// Handover is this region's part in the running or last handover, and PartnerHandover is the partner's, as of its
	// last response. Any change of State clears them.
	Handover        Handover `json:"handover,omitzero"`
	PartnerHandover Handover `json:"partner_handover,omitzero"`
}

// PairWait describes a region that has started, and waits for the changes that its partner has made meanwhile.
type PairWait struct {
	Pending   PairCounts    `json:"pending"`      // as of the partner's last response
	Remaining time.Duration `json:"remaining_ns"` // after this time, the region serves without those changes
	// PartnerResponds is set if the partner has just responded to the reporting node.
	PartnerResponds bool `json:"partner_responds,omitempty"`
	// LostChanges is set if the region lacks changes that it had confirmed. Remaining then does not apply.
	LostChanges bool `json:"lost_changes,omitempty"`
}

// HeldKeys are the deleted keys that a region does not purge yet, because its partner may have undeleted them.
type HeldKeys struct {
	Count int      `json:"count"`   // up to MaxHeldKeys
	IDs   []string `json:"key_ids"` // of the first 100
}

// MaxHeldKeys bounds HeldKeys.Count, and with it the cost of a status.
const MaxHeldKeys = 10_000

// TookOver reports whether the region has taken over since the regions last paired or rejoined. It may have been
// restored or unpaired afterwards. The command line uses the time of the pairing or rejoin as its generation.
func (s *PairStatus) TookOver() bool {
	switch s.State {
	case PairSurvivor, PairMerging:
		return true
	case PairRestored, PairEnded:
		return s.Takeover.UnixMilli() > s.Generation
	}
	return false
}

// WasRestored reports whether the region was restored or recovered since the regions last paired or rejoined.
func (s *PairStatus) WasRestored() bool {
	return s.State == PairRestored || s.Restored.UnixMilli() > s.Generation
}

// IsConnected reports whether both regions are active and exchange changes.
func (s *PairStatus) IsConnected() bool {
	return s.State == PairActive && s.PartnerState == PairActive && !s.Converting && !s.Unreachable && s.Error == "" &&
		s.Mismatch == ""
}

// IsReady reports whether either region could be lost now, and the other would lack nothing but what is local.
func (s *PairStatus) IsReady() bool {
	return s.IsConnected() && s.LacksNothing() && len(s.Unready) == 0 && s.Waiting == nil
}

// LacksNothing reports whether neither region is known to lack a change of the other.
func (s *PairStatus) LacksNothing() bool { return s.MissingHere.IsEmpty() && s.MissingThere.IsEmpty() }

// PairCounts counts keys, users and policies.
type PairCounts struct {
	Keys     int `json:"keys"`
	Users    int `json:"users"`
	Policies int `json:"policies"`
	Issuers  int `json:"issuers,omitempty"`
	LockOuts int `json:"lock_outs,omitempty"`
}

// Total returns the sum of the counts.
func (c PairCounts) Total() int { return c.Keys + c.Users + c.Policies + c.Issuers + c.LockOuts }

// PairBacklog is what one region of a pair lacks.
type PairBacklog struct {
	// Pending counts the objects with a change that has not arrived. PendingAge is the age of the oldest such change.
	Pending    PairCounts    `json:"pending"`
	PendingAge time.Duration `json:"pending_age_ns,omitempty"`
	// PendingRevocations counts the pending changes that may revoke access. Only MissingThere names them, up to 100.
	PendingRevocations int          `json:"pending_revocations,omitempty"`
	Revoked            []PairObject `json:"revoked,omitempty"`
	// Problems counts the objects that the region could not accept or does not serve. Examples has up to 20 of them.
	Problems int           `json:"problems"`
	Examples []PairProblem `json:"examples,omitempty"`
}

// IsEmpty reports whether the region lacks nothing.
func (b PairBacklog) IsEmpty() bool { return b.Pending.Total() == 0 && b.Problems == 0 }

// PairObjectKind is a kind of object that follows to the partner.
type PairObjectKind string

// The kinds of objects.
const (
	PairKey       PairObjectKind = "key"
	PairUser      PairObjectKind = "user"
	PairPolicy    PairObjectKind = "policy"
	PairAccessKey PairObjectKind = "access key"
	PairIssuer    PairObjectKind = "issuer"
	PairLockOut   PairObjectKind = "lock-out"
)

// PairObject names a key, an access key, an issuer or a lock-out by its id, or a user or a policy by its name. A user
// that the reporting region does not have is named by its id.
type PairObject struct {
	Kind PairObjectKind `json:"kind"`
	Name string         `json:"name"`
}

func (o PairObject) String() string { return string(o.Kind) + " " + o.Name }

// PairProblem is an object that a region could not accept or does not serve.
type PairProblem struct {
	PairObject
	Text string        `json:"text"` // says why, and what to do
	Age  time.Duration `json:"age_ns"`
}

// FindingKind says how a PairFinding affects the operation that is being checked.
type FindingKind string

// The kinds of findings.
const (
	FindingConflict FindingKind = "conflict" // the regions must not be paired until it is resolved
	FindingChange   FindingKind = "change"   // the operation changes the object
	FindingAccess   FindingKind = "access"   // a user gains access to keys of the other region
)

// PairFinding is a result of ListPairContents or CheckPairContents.
type PairFinding struct {
	PairObject
	Finding FindingKind `json:"finding"`
	Text    string      `json:"text"`
	// Kept is set if a rejoin keeps the returning region's state in this respect, so that the change is no loss.
	Kept bool `json:"kept,omitempty"`
}

// PairReview is the field Review of ListPairContents and CheckPairContents.
type PairReview struct {
	// Objects counts, for ListPairContents, the objects of the page. For CheckPairContents it counts those that the
	// checking region lacks.
	Objects  PairCounts    `json:"objects"`
	Findings []PairFinding `json:"findings,omitempty"`
}
