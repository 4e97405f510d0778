package region

import (
	"cmp"
	"errors"
	"fmt"
	"io"
	"slices"
	"strconv"
	"strings"
	"time"

	"meridian/cmd/meridian/internal/cli"
)

// statusView is the result of `meridian status`.
type statusView struct {
	Regions []regionStatus `json:"regions"`
}

// regionStatus is what is known of one region. Source is ops where a node told
// about all of them, api where only the API was asked: that tells less.
type regionStatus struct {
	ID           string         `json:"id"`
	Source       string         `json:"source"`
	Healthy      bool           `json:"healthy"` // reads and writes are answered: State is not refused
	State        string         `json:"state"`   // ok (full strength), reduced, refused
	Reads        string         `json:"reads"`   // who answers reads and cryptography: all nodes, some, none
	Writes       string         `json:"writes"`  // taken, refused, unknown
	Answering    int            `json:"answering"`
	MayFail      *mayFail       `json:"may_fail,omitempty"` // missing where it is not known
	Unknown      []string       `json:"unknown,omitempty"`  // what could not be found out from there
	ClusterID    string         `json:"cluster_id,omitempty"`
	Voters       int            `json:"voters,omitempty"`
	Quorum       int            `json:"quorum,omitempty"`
	Leader       string         `json:"leader,omitempty"`
	Term         uint64         `json:"term,omitempty"`
	Unsealed     int            `json:"unsealed"`
	FeatureLevel uint32         `json:"feature_level,omitempty"`   // that the region has
	NewestLevel  uint32         `json:"newest_level,omitempty"`    // that the build of any of its nodes knows
	Backups      *backupsStatus `json:"backups,omitempty"`         // missing where none are scheduled, or that is not known
	Root         *cli.RootUse   `json:"root_access_key,omitempty"` // missing where it is not known
	Nodes        []nodeStatus   `json:"nodes"`
	Peers        []string       `json:"peer_regions,omitempty"`
	Problems     []string       `json:"problems"` // why it is not at full strength, and what to do; the worst first

	led      bool // has a leader with a majority
	electing bool // has none, and may have one in a moment
}

// mayFail is how many more nodes may fail, whichever they are, before all reads,
// or writes, are refused.
type mayFail struct {
	Reads  int `json:"reads"`
	Writes int `json:"writes"`
}

// nodeStatus is one node of a regionStatus.
type nodeStatus struct {
	ID       string  `json:"id"`
	Role     string  `json:"role"` // leader, voter, non-voter, forming, down; node where only the API was asked
	Address  string  `json:"address"`
	Applied  uint64  `json:"applied,omitempty"` // index
	Lag      uint64  `json:"lag"`               // commands behind the leader
	Answered float64 `json:"answered_ms"`
	Sealed   bool    `json:"sealed"`
	Refuses  string  `json:"refuses,omitempty"` // why it answers no reads or no cryptography: a reason of meridian_node_refuses, down, rebuilding or not_ready
	DiskLow  bool    `json:"disk_low"`
	Build    string  `json:"build,omitempty"` // that it runs; the first release does not tell
	Error    string  `json:"error,omitempty"`
}

// Values of State, Reads and Writes.
const (
	stateOK      = "ok"
	stateReduced = "reduced"
	stateRefused = "refused"

	readsAll  = "all"
	readsSome = "some"
	readsNone = "none"

	writesTaken   = "taken"
	writesRefused = "refused"
	writesUnknown = "unknown"
)

// show prints the regions; one that refuses reads or writes is an error.
func (view statusView) show(p *cli.Printer) error {
	err := p.Value(view, func(w io.Writer) {
		for i, r := range view.Regions {
			if i > 0 {
				fmt.Fprintln(w)
			}
			r.write(w, p)
		}
	})
	if err != nil {
		return err
	}
	for _, r := range view.Regions {
		if r.State == stateRefused {
			return cli.Fail(cli.ExitUnavailable, errors.New("region "+r.name()+": "+r.problem()))
		}
	}
	return nil
}

func milliseconds(d time.Duration) float64 {
	return float64(d.Round(10*time.Microsecond)) / float64(time.Millisecond)
}

func (r *regionStatus) name() string {
	if r.ID == "" {
		return "(unknown)"
	}
	return r.ID
}

func (r *regionStatus) problem() string {
	if len(r.Problems) == 0 {
		return r.State
	}
	return r.Problems[0]
}

// down is how many nodes do not answer.
func (r *regionStatus) down() int {
	n := 0
	for i := range r.Nodes {
		if r.Nodes[i].Refuses == refusesDown {
			n++
		}
	}
	return n
}

// service says in a few words what callers get; nothing where nobody answered.
func (r *regionStatus) service() []string {
	if len(r.Nodes) == 0 {
		return nil
	}
	words := []string{"reads and crypto ok", "writes ok"}
	switch r.Reads {
	case readsSome:
		words[0] += fmt.Sprintf(" on %d of %d nodes", r.Answering, len(r.Nodes))
	case readsNone:
		words[0] = "reads or crypto REFUSED"
	}
	switch {
	case r.Writes == writesRefused:
		words[1] = "writes REFUSED"
	case r.Writes == writesUnknown && r.Reads == readsNone:
		words[1] = "writes unknown"
	case r.Writes == writesUnknown:
		words[1] = "writes have a leader"
	case r.Unsealed == 0:
		words[1] = "writes ok but for new keys"
	}
	if text := r.margin(); text != "" {
		words = append(words, text)
	}
	return words
}

// margin says how many more nodes may fail, of what is not refused already.
func (r *regionStatus) margin() string {
	switch m := r.MayFail; {
	case m == nil || !r.led || r.Reads == readsNone:
		return ""
	case r.Writes != writesTaken:
		return moreNodes(m.Reads) + " before reads stop"
	case m.Reads != m.Writes:
		return moreNodes(m.Writes) + " before writes stop, " + strconv.Itoa(m.Reads) + " before reads do"
	default:
		return moreNodes(m.Writes)
	}
}

func moreNodes(n int) string {
	switch n {
	case 0:
		return "no more node may fail"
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

// write is the screen.
func (r *regionStatus) write(w io.Writer, p *cli.Printer) {
	head := []string{"region   " + cli.Printable(r.name())}
	if r.Voters > 0 {
		head = append(head, votersText(r.Voters))
	}
	fmt.Fprintln(w, strings.Join(append(head, r.service()...), "   "))
	if r.Source == "ops" && len(r.Nodes) > 0 {
		fmt.Fprintf(w, "seal     unsealed on %d of %d\n", r.Unsealed, len(r.Nodes))
		fmt.Fprintf(w, "backup   %s\n", cli.Printable(r.Backups.words()))
	}
	if r.Root != nil {
		fmt.Fprintf(w, "root     access key %s\n", cli.Printable(rootWords(r.Root)))
	}
	if r.FeatureLevel > 0 && r.NewestLevel > r.FeatureLevel {
		fmt.Fprintf(w, "builds   feature level %d of %d: raised once every node has run such a build for 24 h, or by meridian cluster upgrade\n", r.FeatureLevel, r.NewestLevel)
	}
	if len(r.Unknown) > 0 {
		fmt.Fprintf(w, "unknown  %s (--ops URL tells)\n", strings.Join(r.Unknown, "; "))
	}
	if len(r.Nodes) > 0 {
		fmt.Fprintln(w)
		r.writeNodes(w, p)
	}
	if len(r.Peers) > 0 {
		fmt.Fprintf(w, "\nregions  %s\n", cli.Printable(strings.Join(r.Peers, ", ")))
	}
	for i, text := range r.Problems {
		if i == 0 {
			fmt.Fprintln(w)
		}
		fmt.Fprintf(w, "! %s\n", cli.Printable(text))
	}
}

func rootWords(use *cli.RootUse) string {
	text := "last used " + cli.Moment(use.LastUsed)
	if use.LastUsed.IsZero() {
		text = "not used since " + cli.Moment(use.KnownSince)
	}
	if len(use.SilentNodes) > 0 {
		text += " (no answer from " + strings.Join(use.SilentNodes, ", ") + ")"
	}
	return text
}

func (r *regionStatus) writeNodes(w io.Writer, p *cli.Printer) {
	var cells [][]string
	for i := range r.Nodes {
		n := &r.Nodes[i]
		lag := "–"
		applied := "–"
		answered := "–"
		if n.Error == "" {
			answered = strconv.FormatFloat(n.Answered, 'f', 1, 64) + " ms"
			if n.Applied > 0 {
				applied = cli.Grouped(n.Applied)
			}
			if n.Role != "leader" && r.Source == "ops" {
				lag = cli.Grouped(n.Lag)
			}
		}
		cells = append(cells, []string{cli.Printable(n.ID), n.Role, cli.Printable(n.Address), applied, lag, answered, cli.Printable(cmp.Or(n.Build, "–")), n.state()})
	}
	p.Table(w, []string{"NODE", "ROLE", "ADDRESS", "APPLIED", "LAG", "ANSWERED IN", "BUILD", "STATE"}, cells)
}

// state is the last column of the screen.
func (n *nodeStatus) state() string {
	var troubles []string
	if n.Refuses != "" {
		troubles = append(troubles, refusalWords[n.Refuses])
	}
	if n.DiskLow {
		troubles = append(troubles, "disk nearly full")
	}
	troubles = slices.DeleteFunc(troubles, func(text string) bool { return text == "" })
	if len(troubles) == 0 {
		return "ok"
	}
	return "! " + strings.Join(troubles, ", ")
}
