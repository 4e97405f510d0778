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

// regionOf returns a region with the voters n1, n2 and so on, whose leader is n1. Any further arguments name the nodes
// that do not respond.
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
	n.Silent = dead
	n.Steady = !dead
	n.Unfit = ""
	if dead {
		n.Unfit = "does not respond"
	}
}

// join creates a join token and admits a node with it. The node's address doubles as its public key.
func (r *Region) join(a Application) (string, error) {
	a.Secret = fmt.Append(nil, len(r.Tokens))
	a.Address = cmp.Or(a.Address, a.Name+":1")
	if _, err := r.AddToken(a.Secret, 1); err != nil {
		return "", err
	}
	return r.Admit(a, []byte(a.Address))
}

// step makes the next change to Raft's membership, as the leader would, and describes it. It returns "" if there is
// nothing to do.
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

// settle makes all pending membership changes, and lists them.
func (r *Region) settle() string {
	var steps []string
	for step := r.step(); step != ""; step = r.step() {
		steps = append(steps, step)
	}
	return strings.Join(steps, ", ")
}

// outcome returns the message of err, if there is one. Otherwise it makes all pending membership changes, and lists
// them in brackets.
func (r *Region) outcome(err error) string {
	if err != nil {
		return err.Error()
	}
	return "[" + r.settle() + "]"
}

func wantContains(t *testing.T, got, want string) {
	t.Helper()
	if !strings.Contains(got, want) {
		t.Errorf("got %q, want it to contain %q", got, want)
	}
}

// A node joins a region. Each case gives the changes that the leader must then make to Raft's configuration, in order.
// For example, regionOf(3, "n3") is a region with the voters n1 to n3, in which n1 is the leader and n3 is dead. The
// change "hand over x" transfers leadership to node x.
func TestMembershipChangesAfterAJoin(t *testing.T) {
	for _, test := range []struct {
		name        string
		region      *Region
		application Application
		want        string // the expected changes, such as "[add x]", or a part of the expected error
	}{
		{"a second node does not vote", regionOf(1), Application{Name: "x"}, "[add x]"},
		{"the only node is replaced", regionOf(1), Application{Name: "x", Replaces: "n1"},
			"[add x, promote x, hand over x, demote n1, remove n1]"},
		{"a non-voter joins", regionOf(3), Application{Name: "x", NonVoter: true}, "[add x]"},
		{"a non-voter cannot replace a voter", regionOf(3), Application{Name: "x", NonVoter: true, Replaces: "n2"},
			"cannot be replaced by a non-voter"},
		{"a voter joins while another is dead", regionOf(3, "n3"), Application{Name: "x"}, "[add x, promote x]"},
		{"a live voter is replaced while another is dead", regionOf(3, "n3"), Application{Name: "x", Replaces: "n2"},
			"[add x, promote x, demote n2, remove n2]"},
		{"a dead voter's host joins again", regionOf(3, "n3"), Application{Name: "n3", AnyName: true, Former: "n3"},
			"[demote n3, remove n3, add n3-2, promote n3-2]"},
		{"a clone of a live host replaces nothing", regionOf(3), Application{Name: "x", Former: "n3"}, "[add x, promote x]"},
		{"below the limit of voters", regionOf(MaxVoters - 1), Application{Name: "x"}, "[add x, promote x]"},
		{"at the limit of voters", regionOf(MaxVoters), Application{Name: "x"}, "[add x]"},
		{"a replacement at the limit of voters", regionOf(MaxVoters), Application{Name: "x", Replaces: "n2"},
			"[add x, promote x, demote n2, remove n2]"},
		{"below the limit of members", regionOf(MaxMembers - 1), Application{Name: "x"}, "[add x]"},
		{"at the limit of members", regionOf(MaxMembers), Application{Name: "x"}, "maximum of 32 members"},
	} {
		t.Run(test.name, func(t *testing.T) {
			_, err := test.region.join(test.application)
			wantContains(t, test.region.outcome(err), test.want)
		})
	}
}

// An operator shrinks a region of five voters, two of them dead. Each case starts from the result of the previous one.
func TestAssigningRolesKeepsTheQuorumAndReusesNoName(t *testing.T) {
	r := regionOf(5, "n4", "n5")
	for _, test := range []struct {
		id   string
		role Role
		want string // the expected changes, as a list in brackets, or a part of the expected error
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
		wantContains(t, r.outcome(r.Assign(test.id, test.role)), test.want)
	}
	// Node n4 was removed, but its name stays taken. A node that asks for a taken name, but sets AnyName, gets that name
	// with a number appended.
	_, err := r.join(Application{Name: "n4"})
	wantContains(t, r.outcome(err), "the name n4 is taken")
	for _, names := range [][2]string{{"n4", "n4-2"}, {"n4-2", "n4-3"}} {
		_, err = r.join(Application{Name: names[0], AnyName: true, NonVoter: true})
		wantContains(t, r.outcome(err), "[add "+names[1]+"]")
	}
}

// A node that joins a region with the maximum number of voters becomes a non-voter, and cannot be promoted.
func TestPromotionBeyondTheLimitOfVotersIsRejected(t *testing.T) {
	r := regionOf(MaxVoters)
	_, err := r.join(Application{Name: "x"})
	wantContains(t, r.outcome(err), "[add x]")
	wantContains(t, r.outcome(r.Assign("x", Voter)), "maximum of 9 voters")
}

// The subtests share one region, and run in order.
func TestJoinTokensAreLimitedInNumberUseAndLifetime(t *testing.T) {
	r := regionOf(1)
	addToken := func(secret byte) string {
		_, err := r.AddToken([]byte{secret}, 1)
		return r.outcome(err)
	}
	// The function admit joins a node with the given public key and name. Its first argument selects the join token.
	admit := func(secret byte, key, name string) (id string, err error) {
		return r.Admit(Application{Secret: []byte{secret}, Name: name, Address: name + ":1"}, []byte(key))
	}
	wantAdmitted := func(t *testing.T, secret byte, key, name string) {
		t.Helper()
		if id, err := admit(secret, key, name); err != nil || id != name {
			t.Errorf("token %d admitted the node as %q with the error %v, want %q and no error", secret, id, err, name)
		}
	}
	wantRejected := func(t *testing.T, secret byte, key, name, want string) {
		t.Helper()
		if _, err := admit(secret, key, name); err == nil || !strings.Contains(err.Error(), want) {
			t.Errorf("token %d returned the error %v, want one that contains %q", secret, err, want)
		}
	}
	for i := range byte(MaxTokens) {
		wantContains(t, addToken(i), "[]") // "[]" means success without a change of membership.
	}
	r.Now = r.Now.Add(TokenLifetime) // the last instant at which the tokens are valid

	t.Run("no token is added beyond the limit", func(t *testing.T) {
		wantContains(t, addToken(100), "tokens were created in the last 15 minutes")
	})
	t.Run("a node can repeat its join with the same token or another", func(t *testing.T) {
		wantAdmitted(t, 0, "key", "x")
		wantAdmitted(t, 0, "key", "x")
		wantAdmitted(t, 1, "key", "x")
	})
	t.Run("a used token admits no other name or key", func(t *testing.T) {
		wantRejected(t, 0, "key", "y", "started joining as x")
		wantRejected(t, 0, "another", "x", "used up by x")
	})
	t.Run("expired tokens are rejected, and evicted by a new one", func(t *testing.T) {
		r.Now = r.Now.Add(time.Millisecond)
		wantRejected(t, 0, "key", "x", "has expired")
		wantContains(t, addToken(100), "[add x]") // The leader now adds the node that was admitted above.
		wantRejected(t, 0, "key", "x", "unknown token")
	})
}

// Nodes join, change roles and fail at random. The leader must never make a membership change that loses the quorum.
// Once all nodes are back, every member must reach its desired role.
func TestRandomChanges(t *testing.T) {
	for seed := range uint64(400) {
		random := rand.New(rand.NewPCG(seed, 0))
		r := regionOf(1 + random.IntN(5))
		for i := range 60 {
			n := &r.Members[random.IntN(len(r.Members))]
			switch random.IntN(7) { // Many of the requests are invalid, so their errors are ignored.
			case 0:
				_, _ = r.join(Application{
					Name:     fmt.Sprint("x", i),
					Replaces: []string{"", n.ID}[random.IntN(2)],
					NonVoter: random.IntN(4) == 0,
				})
			case 1, 2:
				_ = r.Assign(n.ID, []Role{Voter, NonVoter, Leaving}[random.IntN(3)])
			case 3:
				n.setDead(!n.Silent && n.ID != r.Leader)
				if !r.hasMajority() {
					n.setDead(false)
				}
			default:
				if step := r.step(); !r.hasMajority() || !r.Member(r.Leader).Voter {
					t.Fatalf("seed %d: after %q, the members are %+v; want a live majority, and a leader that votes",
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
				t.Fatalf("seed %d: %s has not reached its role; the desired members are %v, the actual ones %+v",
					seed, s.Id, r.Seats, r.Members)
			}
		}
	}
}

func (r *Region) hasMajority() bool {
	return 2*len(r.filterMembers(func(n Node) bool { return n.Voter && !n.Silent })) > len(r.voters())
}
