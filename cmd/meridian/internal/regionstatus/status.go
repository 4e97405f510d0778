package regionstatus

import (
	"cmp"
	"fmt"
	"io"
	"slices"
	"strconv"
	"strings"
	"time"

	"meridian/cluster/protocol"
	"meridian/cmd/meridian/internal/cli/cliout"
	"meridian/store"
)

// Status is the health of one region.
type Status struct {
	ID     string `json:"id"`
	Source string `json:"source"` // "ops" if health listeners or cluster ports were queried, "api" if endpoints were

	Healthy bool   `json:"healthy"`   // State is not StateUnavailable
	State   string `json:"state"`     // StateOK, StateDegraded or StateUnavailable
	Reads   string `json:"reads"`     // which nodes serve reads and cryptographic calls: all, some or none
	Writes  string `json:"writes"`    // writesAccepted, writesRejected or writesUnknown
	Serving int    `json:"answering"` // the number of nodes that serve reads and cryptographic calls

	FailureTolerance *FailureTolerance `json:"may_fail,omitempty"` // nil if unknown
	Unknown          []string          `json:"unknown,omitempty"`  // facts that Source cannot provide

	ClusterID    string `json:"cluster_id,omitempty"`
	Voters       int    `json:"voters,omitempty"`
	Quorum       int    `json:"quorum,omitempty"`
	Leader       string `json:"leader,omitempty"`
	Term         uint64 `json:"term,omitempty"`
	Unsealed     int    `json:"unsealed"`
	FeatureLevel uint32 `json:"feature_level,omitempty"` // the region's current level
	NewestLevel  uint32 `json:"newest_level,omitempty"`  // the highest level that any node's build supports

	Backups  *Backups               `json:"backups,omitempty"`         // nil if none are scheduled, or if unknown
	Root     *protocol.RootKeyUsage `json:"root_access_key,omitempty"` // nil if unknown
	Nodes    []Node                 `json:"nodes"`
	Peers    []string               `json:"peer_regions,omitempty"`
	Problems []Problem              `json:"problems"` // each with advice; the worst first

	Pair        *Pair        `json:"pair,omitempty"`        // nil if the region is not paired, or if unknown
	Replication *Replication `json:"replication,omitempty"` // nil without links and replicated keys, or if unknown
	Keyring     *Keyring     `json:"keyring,omitempty"`     // nil if unknown

	CalledKeys []protocol.CalledKey `json:"called_keys,omitempty"` // the soonest loss first

	StoredKeys []StoredKey `json:"stored_access_keys,omitempty"` // of other regions, on the host of this command

	unknownAdvice string // how to find out the facts in Unknown

	isSilent   bool // no endpoint has responded, so the region may still serve other callers
	hasMembers bool // a node has reported on all members, so Nodes are not just the endpoints
	hasLeader  bool // a quorum follows a leader
	electing   bool // there is no such leader, but an election may produce one soon

	rejectsSomeWrites bool // the leader's state is corrupt, so it rejects the writes that would meet the damage
}

// FailureTolerance is how many more nodes may fail, whichever they are, before the region stops serving reads or
// accepting writes.
type FailureTolerance struct {
	Reads  int `json:"reads"`
	Writes int `json:"writes"`
}

// nodeStatus is one node of a Status.
type Node struct {
	ID string `json:"id"`
	// Role is leader, voter, non-voter, forming or down. It is "node" if only the API was probed.
	Role          string  `json:"role"`
	Address       string  `json:"address"`
	Applied       uint64  `json:"applied,omitempty"` // the last applied log index
	Lag           uint64  `json:"lag"`               // behind the most advanced member
	LatencyMillis float64 `json:"answered_ms"`
	Sealed        bool    `json:"sealed"`
	// NotServing is why the node does not serve reads or cryptographic calls: a reason of the metric
	// meridian_node_refuses, reasonDown, reasonRebuilding or reasonNotReady.
	NotServing  string `json:"refuses,omitempty"`
	DiskLow     bool   `json:"disk_low"`
	DiskProblem string `json:"disk_problem,omitempty"` // why the disk can store nothing now
	Build       string `json:"build,omitempty"`
	Error       string `json:"error,omitempty"`

	DistanceMillis float64  `json:"distance_ms,omitempty"` // the round trip between the leader and the node
	LostLinks      []string `json:"lost_links,omitempty"`  // the running nodes to which it has lost its link

	Endpoint     string                      `json:"-"` // the URL of the node's API; empty if unknown
	Certificates *protocol.CertificateStatus `json:"-"` // nil if unknown
}

// Values of State, Reads and Writes.
const (
	StateOK          = "ok"
	StateDegraded    = "reduced"
	StateUnavailable = "refused"

	readsAll  = "all"
	readsSome = "some"
	readsNone = "none"

	writesAccepted = "taken"
	writesRejected = "refused"
	writesUnknown  = "unknown"
)

// milliseconds converts d to milliseconds with two decimal places.
func milliseconds(d time.Duration) float64 {
	return float64(d.Round(10*time.Microsecond)) / float64(time.Millisecond)
}

// Name returns the region's id, or a placeholder if no node has reported it.
func (r *Status) Name() string {
	if r.ID == "" {
		return "(unknown)"
	}
	return r.ID
}

// IsSilent reports whether none of the region's endpoints has responded.
func (r *Status) IsSilent() bool { return r.isSilent }

// countDown returns the number of nodes that did not respond.
func (r *Status) countDown() int {
	n := 0
	for i := range r.Nodes {
		if r.Nodes[i].NotServing == reasonDown {
			n++
		}
	}
	return n
}

// ServiceSummary returns short phrases on the availability of reads and writes and on the failure tolerance. It returns
// nil if the status lists no nodes.
func (r *Status) ServiceSummary() []string {
	if len(r.Nodes) == 0 {
		return nil
	}
	if r.isSilent {
		return []string{"UNREACHABLE"}
	}
	parts := []string{"reads and crypto ok", "writes ok"}
	switch r.Reads {
	case readsSome:
		parts[0] += fmt.Sprintf(" on %d of %d nodes", r.Serving, len(r.Nodes))
	case readsNone:
		parts[0] = "reads or crypto REJECTED"
	}
	switch {
	case r.Writes == writesRejected:
		parts[1] = "writes REJECTED"
	case r.rejectsSomeWrites:
		parts[1] = "writes REJECTED if they need corrupt data"
	case r.Writes == writesUnknown && r.Reads == readsNone:
		parts[1] = "writes unknown"
	case r.Writes == writesUnknown:
		parts[1] = "writes have a leader"
	case r.Unsealed == 0:
		parts[1] = "writes ok except for new keys"
	}
	if r.Pair.RejectsUsers() {
		parts = append(parts, "paired users REJECTED")
	}
	if text := r.toleranceText(); text != "" {
		parts = append(parts, text)
	}
	return parts
}

// toleranceText says how many more nodes may fail before reads or writes stop, for those that still work. It returns ""
// if that is unknown, or if the region has no leader or serves no reads.
func (r *Status) toleranceText() string {
	switch m := r.FailureTolerance; {
	case m == nil || !r.hasLeader || r.Reads == readsNone:
		return ""
	case r.Writes != writesAccepted:
		return MayFailText(m.Reads) + " before reads stop"
	case m.Reads != m.Writes:
		return MayFailText(m.Writes) + " before writes stop, " + strconv.Itoa(m.Reads) + " before reads do"
	default:
		return MayFailText(m.Writes)
	}
}

// MayFailText says that n more nodes may fail.
func MayFailText(n int) string {
	switch n {
	case 0:
		return "no more nodes may fail"
	case 1:
		return "1 more node may fail"
	}
	return strconv.Itoa(n) + " more nodes may fail"
}

func votersText(n int) string {
	if n == 1 {
		return "1 voter"
	}
	return strconv.Itoa(n) + " voters"
}

// Write prints the region's status screen.
func (r *Status) Write(w io.Writer, p *cliout.Printer) {
	head := []string{"region   " + cliout.Printable(r.Name())}
	if r.Voters > 0 {
		head = append(head, votersText(r.Voters))
	}
	fmt.Fprintln(w, strings.Join(append(head, r.ServiceSummary()...), "   "))
	if r.hasMembers && len(r.Nodes) > 0 {
		fmt.Fprintf(w, "seal     unsealed on %d of %d\n", r.Unsealed, len(r.Nodes))
		fmt.Fprintf(w, "backup   %s\n", cliout.Printable(r.Backups.Summary()))
	}
	if r.Keyring != nil {
		fmt.Fprintf(w, "keyring  %s\n", r.Keyring.Summary())
	}
	if r.Pair != nil {
		fmt.Fprintf(w, "pair     %s\n", cliout.Printable(r.Pair.Summary()))
		for _, line := range r.Pair.Details() {
			fmt.Fprintf(w, "         %s\n", cliout.Printable(line))
		}
	}
	if r.Replication != nil && !r.isPlainPair() {
		fmt.Fprintf(w, "replicas %s\n", cliout.Printable(r.Replication.Summary()))
	}
	if r.Root != nil {
		fmt.Fprintf(w, "root     access key %s\n", cliout.Printable(rootUseText(r.Root)))
	}
	for _, k := range r.StoredKeys {
		if k.User != "" { // any other is among the problems
			text := "this host is user " + k.User + " in " + k.Region + "; to revoke its access key: " + k.Revocation()
			fmt.Fprintf(w, "trust    %s\n", cliout.Printable(text))
		}
	}
	if r.FeatureLevel > 0 && r.FeatureLevel < store.FloorLevel {
		fmt.Fprintf(w, "builds   feature level %d: the region raises it to %d by itself\n", r.FeatureLevel, store.FloorLevel)
	}
	if r.AwaitsRaise() {
		fmt.Fprintf(w,
			"builds   feature level %d of %d: raised once every node has run the newer build for 24 h, or by meridian "+
				"cluster upgrade\n",
			r.FeatureLevel, r.NewestLevel,
		)
	}
	if len(r.Unknown) > 0 {
		fmt.Fprintf(w, "unknown  %s\n", r.unknownText())
	}
	if len(r.Nodes) > 0 {
		fmt.Fprintln(w)
		r.writeNodes(w, p)
	}
	if len(r.Peers) > 0 {
		fmt.Fprintf(w, "\nregions  %s\n", cliout.Printable(strings.Join(r.Peers, ", ")))
	}
	for i, problem := range r.Problems {
		if i == 0 {
			fmt.Fprintln(w)
		}
		fmt.Fprintf(w, "! %s\n", cliout.Printable(problem.Text))
	}
}

// unknownText lists the facts that were not checked, and says how to check them.
func (r *Status) unknownText() string {
	return strings.Join(r.Unknown, "; ") + " (" + r.unknownAdvice + " to find out)"
}

// rootUseText says when root's access key was last used, and names the nodes that could not be asked.
func rootUseText(use *protocol.RootKeyUsage) string {
	text := "last used " + cliout.FormatTime(use.LastUsed)
	if use.LastUsed.IsZero() {
		text = "not used since " + cliout.FormatTime(use.KnownSince)
	}
	if time.Until(use.LastUsed) > time.Minute {
		text += ", by a clock that was ahead"
	}
	if len(use.UnreachableNodes) > 0 {
		text += " (no response from " + strings.Join(use.UnreachableNodes, ", ") + ")"
	}
	return text
}

func (r *Status) writeNodes(w io.Writer, p *cliout.Printer) {
	var cells [][]string
	for i := range r.Nodes {
		n := &r.Nodes[i]
		lag := "–"
		applied := "–"
		latency := "–"
		if n.Error == "" {
			if n.LatencyMillis > 0 || len(n.LostLinks) == 0 {
				latency = strconv.FormatFloat(n.LatencyMillis, 'f', 1, 64) + " ms"
			}
			if n.Applied > 0 {
				applied = cliout.FormatNumber(n.Applied)
			}
			if n.Role != "leader" && r.hasMembers {
				lag = cliout.FormatNumber(n.Lag)
			}
		}
		cells = append(cells, []string{
			cliout.Printable(n.ID),
			n.Role,
			cliout.Printable(n.Address),
			applied,
			lag,
			latency,
			cliout.Printable(cmp.Or(n.Build, "–")),
			n.stateText(),
		})
	}
	header := []string{"NODE", "ROLE", "ADDRESS", "APPLIED", "LAG", "LATENCY", "BUILD", "STATE"}
	if r.HasFarNode() {
		column := slices.Index(header, "BUILD")
		header = slices.Insert(header, column, "TO LEADER")
		for i := range cells {
			cells[i] = slices.Insert(cells[i], column, r.Nodes[i].DistanceText())
		}
	}
	p.Table(w, header, cells)
}

// stateText returns the node's entry in the STATE column.
func (n *Node) stateText() string {
	if n.Trouble() == "" {
		return "ok"
	}
	return "! " + n.Trouble()
}

// Trouble says in a few words what is wrong with the node, or returns "".
func (n *Node) Trouble() string {
	labels := []string{reasonLabels[n.NotServing]}
	if n.DiskProblem != "" {
		labels = append(labels, "disk failing")
	}
	if n.DiskLow {
		labels = append(labels, "disk nearly full")
	}
	if len(n.LostLinks) > 0 {
		labels = append(labels, "no link to "+cliout.Printable(strings.Join(n.LostLinks, " and ")))
	}
	labels = slices.DeleteFunc(labels, func(text string) bool { return text == "" })
	return strings.Join(labels, ", ")
}

// CheckSummary returns the region's part of the --check line: its state and name and, unless short is set, its
// availability, its worst problem and the checks that were skipped.
func (r *Status) CheckSummary(short bool) string {
	text := r.State + " " + r.Name()
	if short {
		return cliout.Printable(text)
	}
	parts := []string{strings.Join(r.ServiceSummary(), ", ")}
	if r.Pair != nil {
		parts = append(parts, r.Pair.Summary())
	}
	if len(r.Problems) > 0 {
		parts = append(parts, r.Problems[0].Text)
	}
	text += ": " + strings.TrimPrefix(strings.Join(parts, ". "), ". ")
	if more := len(r.Problems) - 1; more > 0 {
		text += fmt.Sprintf(" (and %d more: meridian status)", more)
	}
	if len(r.Unknown) > 0 {
		text += ". Not checked: " + r.unknownText()
	}
	return cliout.Printable(text)
}

// isPlainPair reports whether the line about replicas would only name the partner again.
func (r *Status) isPlainPair() bool {
	return r.Pair != nil && r.Replication.Pending == 0 && slices.Equal(r.Replication.Linked, []string{r.Pair.Partner})
}
