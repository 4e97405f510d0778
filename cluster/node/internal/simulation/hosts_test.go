package simulation

import (
	"crypto/x509"
	"errors"
	"os"
	"regexp"
	"slices"
	"strings"
	"time"

	"meridian/cluster/membership/authority"
	"meridian/cluster/membership/join"
	"meridian/cluster/membership/roster"
	"meridian/cluster/node"
	"meridian/store"
)

// These helpers do the work of `meridian init`, `meridian join` and the operator.

// newHost returns a host that has only a private key.
func (r *region) newHost(id string) *simNode {
	key, text, err := authority.NewKey()
	r.must(errors.Join(err, os.WriteFile(r.file(id+".key"), text, 0o600)))
	return &simNode{region: r, id: id, address: id + ":1", dir: r.file(id), key: key, era: r.era}
}

func (r *region) bootstrap() {
	n := r.newHost("n1")
	r.must(node.Bootstrap(r.Context(), n.config(), n.key.Public(), n.key.Public()))
	r.nodes = append(r.nodes, n)
}

func (n *simNode) members() *node.Membership { return n.open.Load().Membership() }

func (r *region) token(at *simNode) join.Token {
	r.Helper()
	r.awaitService(at)
	token, _, err := at.members().Invite(r.Context(), 1, false)
	r.must(err)
	return token
}

// requestJoin sends a join request from host n.
func (r *region) requestJoin(n *simNode, token join.Token, edits ...func(*join.Request)) (*join.Response, error) {
	own, errOwn := join.SelfSigned(n.key)
	listener, errListener := r.listen("", n.address)
	request := join.Request{
		Application: roster.Application{Name: n.id, Address: n.address},
		Time:        time.Now(),
		Level:       store.FeatureLevel,
	}
	r.must(errors.Join(errOwn, errListener))
	if r.voters == nil {
		request.APIKey, errOwn = x509.MarshalPKIXPublicKey(n.key.Public())
		r.must(errOwn)
	}
	for _, edit := range edits {
		edit(&request)
	}
	return join.Host{Certificate: own, Listener: listener, Dial: n.transport().Dial}.Send(r.Context(), token, request)
}

func replacing(n *simNode) func(*join.Request) { return func(r *join.Request) { r.Replaces = n.id } }

// joinAndStart performs a complete join and waits until the new node serves.
func (r *region) joinAndStart(n *simNode, token join.Token, edits ...func(*join.Request)) *simNode {
	r.Helper()
	response, err := r.requestJoin(n, token, edits...)
	r.must(err)
	r.must(node.PrepareJoin(n.config(), response))
	r.setNodes(append(r.nodes, n))
	r.start(n)
	r.awaitService(n)
	return n
}

func (r *region) setNodes(nodes []*simNode) {
	r.mu.Lock()
	defer r.mu.Unlock()
	r.nodes = nodes
}

// grow joins new hosts with the given ids to the region through an existing node, and immediately makes them voters.
func (r *region) grow(at *simNode, ids ...string) (added []*simNode) {
	r.Helper()
	for _, id := range ids {
		n := r.joinAndStart(r.newHost(id), r.token(at))
		r.assign(at, n, roster.Voter)
		r.await(id+" votes", func() bool { return slices.Contains(strings.Fields(n.configuration()), id) })
		added = append(added, n)
	}
	return added
}

// grownToThree returns the first node, which leads, and two that have joined it.
func (r *region) grownToThree() (n1, n2, n3 *simNode) {
	r.Helper()
	r.grow(r.nodes[0], "n2", "n3")
	return r.nodes[0], r.nodes[1], r.nodes[2]
}

func (r *region) assign(at, n *simNode, role roster.Role) {
	r.Helper()
	r.must(at.members().Assign(r.Context(), n.id, role, false))
}

// configuration returns the ids in a node's latest Raft configuration, with non-voters in parentheses.
func (n *simNode) configuration() string {
	var ids []string
	for _, m := range n.status().Peers {
		if !m.Voter {
			m.ID = "(" + m.ID + ")"
		}
		ids = append(ids, m.ID)
	}
	return strings.Join(ids, " ")
}

func (r *region) awaitConfiguration(at *simNode, want string) {
	r.Helper()
	r.await(at.id+" has "+want, func() bool { return at.configuration() == want })
}

// awaitRemoval waits until a node exits because it was removed, and checks that it also exits after a restart. It then
// drops the node from r.nodes.
func (r *region) awaitRemoval(n *simNode) {
	r.Helper()
	r.await(n.id+" ends as removed", func() bool { return errors.Is(n.exitError(), node.ErrRemoved) })
	r.restart(n)
	if err := n.exitError(); !errors.Is(err, node.ErrRemoved) {
		r.Errorf("after a restart, %s exits with %v; want ErrRemoved", n.id, err)
	}
	if n.listening.Load() != nil {
		r.Errorf("after a restart, the removed node %s listens for connections", n.id)
	}
	r.forget(n)
}

func (r *region) forget(n *simNode) {
	r.kill(n)
	r.setNodes(slices.DeleteFunc(slices.Clone(r.nodes), func(other *simNode) bool { return other == n }))
}

func (r *region) beforeSteps(f func(leader, step string)) {
	r.mu.Lock()
	defer r.mu.Unlock()
	r.onStep = f
}

var stepLine = regexp.MustCompile(`step=(.*) member=(.*)`)

// checkLastSteps checks the most recent membership changes that the leader has logged, such as "add n4, promote n4".
func (r *region) checkLastSteps(want string) {
	r.Helper()
	var steps []string
	for _, found := range stepLine.FindAllStringSubmatch(r.log(), -1) {
		steps = append(steps, found[1]+" "+found[2])
	}
	if got := strings.Join(slices.Compact(steps), ", "); !strings.HasSuffix(got, want) {
		r.Errorf("the steps were %s; want at the end %s", got, want)
	}
}

func (r *region) checkRejected(err error, words string) {
	r.Helper()
	if err == nil || !strings.Contains(err.Error(), words) || strings.Contains(err.Error(), "\n") {
		r.Errorf("got %v; want one line with %q", err, words)
	}
}
