package roster

import (
	"cmp"
	"fmt"
	"math/rand/v2"
	"slices"
	"strings"
	"testing"
	"time"

	"google.golang.org/protobuf/proto"

	"meridian/store/storepb"
)

// regionOf has so many voters, n1 and so on, of which the first leads.
func regionOf(voters int, dead ...string) *Region {
	r := &Region{Roster: new(storepb.Roster), Leader: "n1", Now: time.Unix(1_800_000_000, 0)}
	for i := range voters {
		id := fmt.Sprint("n", i+1)
		r.Members = append(r.Members, Node{ID: id, Address: id + ":1", Voter: true})
		r.Members[i].setDead(slices.Contains(dead, id))
	}
	return r
}

func (n *Node) setDead(dead bool) {
	if n.Silent, n.Steady, n.Unfit = dead, !dead, ""; dead {
		n.Unfit = "does not respond"
	}
}

// join applies with a token of its own; the address is the key.
func (r *Region) join(a Application) (string, error) {
	a.Secret, a.Address = fmt.Append(nil, len(r.Tokens)), cmp.Or(a.Address, a.Name+":1")
	if _, err := r.AddToken(a.Secret, 1); err != nil {
		return "", err
	}
	return r.Admit(a, []byte(a.Address))
}

// step does as the leader.
func (r *Region) step() string {
	for before := (*storepb.Roster)(nil); !proto.Equal(before, r.Roster); r.Update() {
		before = proto.CloneOf(r.Roster)
	}
	step, id := r.Next()
	switch i := slices.IndexFunc(r.Members, func(n Node) bool { return n.ID == id }); step {
	case Wait:
		return ""
	case Add:
		r.Members = append(r.Members, Node{ID: id, Address: r.EnsureSpec(id).Address, Steady: true})
	case Remove:
		r.Members = slices.Delete(r.Members, i, i+1)
	case HandOver:
		r.Leader = id
	default:
		r.Members[i].Voter = step == Promote
	}
	return string(step) + " " + id
}

func (r *Region) settle() string {
	var steps []string
	for step := r.step(); step != ""; step = r.step() {
		steps = append(steps, step)
	}
	return strings.Join(steps, ", ")
}

// outcome is a refusal, or else the steps that follow.
func (r *Region) outcome(err error) string {
	if err != nil {
		return err.Error()
	}
	return "[" + r.settle() + "]"
}

func wantIn(t *testing.T, got, want string) {
	t.Helper()
	if !strings.Contains(got, want) {
		t.Errorf("got %s\nwant %s", got, want)
	}
}

func TestWhatFollowsAJoin(t *testing.T) {
	for _, test := range []struct {
		r    *Region
		a    Application
		want string
	}{
		{regionOf(1), Application{Name: "x"}, "[add x]"},
		{regionOf(1), Application{Name: "x", Replaces: "n1"}, "[add x, promote x, hand over x, demote n1, remove n1]"},
		{regionOf(3), Application{Name: "x", NonVoter: true}, "[add x]"},
		{regionOf(3), Application{Name: "x", NonVoter: true, Replaces: "n2"}, "cannot be replaced by a non-voter"},
		{regionOf(3, "n3"), Application{Name: "x"}, "[add x, promote x]"},
		{regionOf(3, "n3"), Application{Name: "x", Replaces: "n2"}, "[add x, promote x, demote n2, remove n2]"},
		{regionOf(3, "n3"), Application{Name: "n3", AnyName: true, Former: "n3"}, "[demote n3, remove n3, add n3-2, promote n3-2]"},
		{regionOf(3), Application{Name: "x", Former: "n3"}, "[add x, promote x]"}, // a clone of its host
		{regionOf(MaxVoters - 1), Application{Name: "x"}, "[add x, promote x]"},
		{regionOf(MaxVoters), Application{Name: "x"}, "[add x]"},
		{regionOf(MaxVoters), Application{Name: "x", Replaces: "n2"}, "[add x, promote x, demote n2, remove n2]"},
		{regionOf(MaxMembers - 1), Application{Name: "x"}, "[add x]"},
		{regionOf(MaxMembers), Application{Name: "x"}, "maximum of 32 members"},
	} {
		_, err := test.r.join(test.a)
		wantIn(t, test.r.outcome(err), test.want)
	}
}

func TestWhatOperatorsMayDo(t *testing.T) {
	r := regionOf(5, "n4", "n5")
	for _, test := range []struct {
		id   string
		role Role
		want string
	}{
		{"n9", Leaving, `no node "n9"; its members are n1, n2`},
		{"n3", NonVoter, "2 of 4 voters would be up, and a quorum is 3: n4 does not respond, n5 does not respond"},
		{"n5", NonVoter, "[demote n5]"},
		{"n5", Voter, "would count against the quorum"},
		{"n4", Leaving, "[demote n4, remove n4]"},
		{"n4", Leaving, "[]"},
		{"n4", Voter, "cannot be reused"},
		{"n1", NonVoter, "[hand over n2, demote n1]"},
		{"n3", Leaving, "[demote n3, remove n3]"},
		{"n2", Leaving, "n2 is the last voter"},
		{"n1", Voter, "[promote n1]"},
	} {
		wantIn(t, r.outcome(r.Assign(test.id, test.role)), test.want)
	}
	_, err := r.join(Application{Name: "n4"})
	wantIn(t, r.outcome(err), "the name n4 is taken")
	for _, names := range [][2]string{{"n4", "n4-2"}, {"n4-2", "n4-3"}} {
		_, err = r.join(Application{Name: names[0], AnyName: true, NonVoter: true})
		wantIn(t, r.outcome(err), "[add "+names[1]+"]")
	}

	r = regionOf(MaxVoters)
	_, err = r.join(Application{Name: "x"})
	wantIn(t, r.outcome(err), "[add x]")
	wantIn(t, r.outcome(r.Assign("x", Voter)), "maximum of 9 voters")
}

func TestTokensAtTheirLimits(t *testing.T) {
	r := regionOf(1)
	invite := func(secret byte) string {
		_, err := r.AddToken([]byte{secret}, 1)
		return r.outcome(err)
	}
	use := func(secret byte, key, name string) string {
		id, err := r.Admit(Application{Secret: []byte{secret}, Name: name, Address: name + ":1"}, []byte(key))
		return fmt.Sprint(id, err)
	}
	for i := range byte(MaxTokens) {
		wantIn(t, invite(i), "[]")
	}
	r.Now = r.Now.Add(TokenLifetime)
	wantIn(t, invite(100), "tokens were created in the last 15 minutes")
	wantIn(t, use(0, "key", "x"), "x<nil>")
	wantIn(t, use(0, "key", "x"), "x<nil>")
	wantIn(t, use(1, "key", "x"), "x<nil>")
	wantIn(t, use(0, "key", "y"), "started joining as x")
	wantIn(t, use(0, "another", "x"), "used up by x")
	r.Now = r.Now.Add(time.Millisecond)
	wantIn(t, use(0, "key", "x"), "has expired")
	wantIn(t, invite(100), "[add x]")
	wantIn(t, use(0, "key", "x"), "unknown token")
}

// Whatever is asked for and whoever fails meanwhile, no step costs the majority; and once all are back, all is done.
func TestRandomChanges(t *testing.T) {
	for seed := range uint64(400) {
		random := rand.New(rand.NewPCG(seed, 0))
		r := regionOf(1 + random.IntN(5))
		for i := range 60 {
			n := &r.Members[random.IntN(len(r.Members))]
			switch random.IntN(7) { // many of these are refused
			case 0:
				_, _ = r.join(Application{Name: fmt.Sprint("x", i), Replaces: []string{"", n.ID}[random.IntN(2)], NonVoter: random.IntN(4) == 0})
			case 1, 2:
				_ = r.Assign(n.ID, []Role{Voter, NonVoter, Leaving}[random.IntN(3)])
			case 3:
				if n.setDead(!n.Silent && n.ID != r.Leader); !r.hasMajority() {
					n.setDead(false)
				}
			default:
				if step := r.step(); !r.hasMajority() || !r.Member(r.Leader).Voter {
					t.Fatalf("seed %d: after %s: %+v; want r.hasMajority() = true and r.Member(r.Leader).Voter = true",
						seed, step, r.Members)
				}
			}
		}
		for i := range r.Members {
			r.Members[i].setDead(false)
		}
		r.settle()
		for _, s := range r.Seats {
			if !r.Reached(s.Id) && s.Role != Joiner {
				t.Fatalf("seed %d: %s stays behind: %v, %+v", seed, s.Id, r.Seats, r.Members)
			}
		}
	}
}

func (r *Region) hasMajority() bool {
	return 2*len(r.filterMembers(func(n Node) bool { return n.Voter && !n.Silent })) > len(r.voters())
}
