//go:build faults

package faults

import (
	"context"
	"strconv"
	"sync"
	"sync/atomic"
	"syscall"
	"time"
)

// These are the names of the two users in withdrawRights. That scenario revokes and restores the permissions of the
// user "subject", and never changes those of the user "bystander".
const subject, bystander = "subject", "bystander"

// leaseWait is how long a read waits for its node to get a lease.
const leaseWait = time.Second

// rights is the state of a scenario that revokes and restores a user's permissions in several ways.
type rights struct {
	*run
	key     string
	user    atomic.Pointer[caller] // signs with the user's newest access key
	at      []*host                // the healthy nodes
	changes []permissionChange
	aliases atomic.Int64
}

// withdrawRights revokes and restores permissions, first without a fault and then during a kill, a pause and a
// partition. During each fault, the first revocation happens while the broken node still has a read lease, and the last
// one just before that node is repaired. Every call of the user must match its permissions at the time.
func withdrawRights(r *run) {
	setup := r.load.caller("setup")
	defer setup.close()
	g := &rights{run: r, key: r.load.mustCreateKey(setup), at: r.region.nodes}
	othersKey := r.load.mustCreateKey(setup)
	other := r.newUser(bystander, othersKey)
	g.user.Store(r.newUser(subject, g.key))
	r.administer(g.at, ram("CreatePolicyVersion"), map[string]string{"PolicyName": subject,
		"PolicyDocument": allowing("acs:kms:*:*:key/"+othersKey, "acs:kms:*:*:alias/*")}, nil)
	g.changes = []permissionChange{{what: "CreateAccessKey", accessKey: g.user.Load().name}}
	func() {
		defer g.keepCalling(other, othersKey)()
		for range rounds(1, 30) {
			g.everyWay()
			first := r.rand.IntN(2) // if 0, the leader is killed and a follower is partitioned; if 1, the reverse
			g.during("kill", first == 0,
				func(n *host) { r.region.kill(n) }, func(n *host) { r.region.start(n) })
			g.during("pause", !*short && r.rand.IntN(2) == 0,
				func(n *host) { n.proc.signal(syscall.SIGSTOP) },
				func(n *host) { n.proc.signal(syscall.SIGCONT) })
			var cut time.Time
			g.during("cut off", first == 1, func(n *host) {
				r.must(r.region.links.isolate(n))
				cut = time.Now()
			}, func(n *host) {
				time.Sleep(time.Until(cut.Add(leaseLength + leaseMargin)))
				g.callWithInvalidCredentials(n, other.name)
				r.region.links.heal()
			})
		}
	}()
	v := verifyRights(r.load.history.all(), g.changes, other.name, g.aliasesOf(setup, g.key, othersKey))
	for _, text := range v.violations {
		r.load.fail(text)
	}
	r.load.trials += v.allowed + v.forbidden
	r.addResult("changes of rights", "%d", len(g.changes))
	r.addResult("writes that raced a withdrawal", "%d", v.raced)
	if least := len(g.changes); v.allowed < least || v.forbidden < least || v.raced == 0 || v.bystanding == 0 {
		r.Errorf("too little load: %d calls allowed and %d denied, want %d of each; %d racing and %d bystander writes, want some",
			v.allowed, v.forbidden, least, v.raced, v.bystanding)
	}
}

// during tests revocations while one node is broken. That node is the leader if the parameter leads is true, and
// otherwise a follower. The functions harm and repair break and repair it.
//
// While the node is broken, the user's permissions are revoked and restored once in each way (see everyWay). They are
// then revoked once more, and the user calls the broken node during and after its repair.
func (g *rights) during(fault string, leads bool, harm, repair func(*host)) {
	n := g.region.leader()
	if !leads {
		n = g.region.without(n)[g.rand.IntN(2)]
	}
	g.withFault(fault, []*host{n}, func() {
		harm(n)
		g.at = g.region.without(n)
		g.everyWay()
		grant := g.withdraw(g.rand.IntN(ways))
		var waiting sync.WaitGroup
		waiting.Go(func() { g.tryAt(n) })
		repair(n)
		waiting.Wait()
		g.region.waitReady(n)
		g.at = g.region.nodes
		g.tryAt(n)
		grant()
	})
}

const ways = 5

// everyWay revokes and restores the user's permissions five times, in random order: once in each of the ways that the
// method withdraw offers.
func (g *rights) everyWay() {
	for _, way := range g.rand.Perm(ways) {
		g.withdraw(way)()
	}
}

// withdraw revokes all of the user's permissions, and returns a function that restores them. Its argument selects how:
// 0 deactivates the access key, 1 deletes it, 2 switches the policy's default version, 3 detaches the policy, and 4
// denies the user in the key policy.
func (g *rights) withdraw(way int) (grant func()) {
	const denied = "Forbidden.NoPermission"
	undone := func(code string, take op, taking map[string]string, give op, giving map[string]string) func() {
		g.change(code, take, taking)
		return func() { g.change("", give, giving) }
	}
	accessKey := func(status string) map[string]string {
		return map[string]string{"UserName": subject, "UserAccessKeyId": g.user.Load().name, "Status": status}
	}
	version := func(id string) map[string]string { return map[string]string{"PolicyName": subject, "VersionId": id} }
	switch way {
	case 0:
		return undone("Forbidden.AccessKey", ram("UpdateAccessKey"), accessKey("Inactive"), ram("UpdateAccessKey"), accessKey("Active"))
	case 1:
		return undone("InvalidAccessKeyId.NotFound", ram("DeleteAccessKey"), accessKey(""), ram("CreateAccessKey"), newAccessKey(subject))
	case 2:
		return undone(denied, ram("SetDefaultPolicyVersion"), version("v2"), ram("SetDefaultPolicyVersion"), version("v1"))
	case 3:
		return undone(denied, ram("DetachPolicyFromUser"), attachment(subject), ram("AttachPolicyToUser"), attachment(subject))
	}
	set := op{Action: "SetKeyPolicy", Object: g.key}
	return undone(denied, set, keyPolicy(g.key, "Deny", subject), set, keyPolicy(g.key, "Deny", bystander))
}

// change applies one change of permissions. As soon as the change is acknowledged, the user calls every healthy node.
// The parameter code is the error code that the user's calls must get from then on, or empty if they must succeed.
func (g *rights) change(code string, o op, params map[string]string) {
	var out response
	start := g.load.history.now()
	last, exact := g.administer(g.at, o, params, &out)
	if made := out.AccessKey; made.AccessKeyId != "" {
		g.user.Store(g.signingWith(made.AccessKeyId, made.AccessKeySecret))
	}
	g.changes = append(g.changes, permissionChange{o.Action, g.user.Load().name, code, start, last.End, last.Index, exact})
	g.tryAt(g.at...)
}

// tryAt makes the user read, encrypt and write on the given nodes, all concurrently.
func (g *rights) tryAt(nodes ...*host) {
	var group sync.WaitGroup
	for _, n := range nodes {
		for _, kind := range []int{reading, encrypting, writing} {
			group.Go(func() { g.use(g.user.Load(), n, g.key, kind) })
		}
	}
	group.Wait()
}

const reading, encrypting, writing = 0, 1, 2

// use makes one call. Each write creates a unique alias, whose existence later shows whether the write was applied.
func (g *rights) use(c *caller, n *host, key string, kind int) {
	o := op{Action: "DescribeKey", Object: key}
	params := map[string]string{"KeyId": key}
	switch kind {
	case encrypting:
		o.Action, params["Plaintext"] = "Encrypt", plaintext
	case writing:
		o.Action = "CreateAlias"
		o.Object = "alias/written-" + strconv.FormatInt(g.aliases.Add(1), 10)
		params["AliasName"] = o.Object
	}
	c.try(context.Background(), n, o, params, nil)
}

// keepCalling has two users call each node continuously, until the returned function is called. One is the user under
// test. The other, which is passed in, is a user whose permissions never change.
func (g *rights) keepCalling(other *caller, othersKey string) (stop func()) {
	ctx, cancel := context.WithCancel(context.Background())
	var workers sync.WaitGroup
	repeat := func(pause time.Duration, call func()) {
		pace := g.load.caller("pace")
		workers.Go(func() {
			for ; ctx.Err() == nil; pace.pause(ctx, pause) {
				call()
			}
		})
	}
	for _, n := range g.region.nodes {
		repeat(20*time.Millisecond, func() { g.use(g.user.Load(), n, g.key, reading) })
		repeat(10*time.Millisecond, func() { g.use(g.user.Load(), n, g.key, encrypting) })
		repeat(5*time.Millisecond, func() { g.use(g.user.Load(), n, g.key, writing) })
		repeat(20*time.Millisecond, func() { g.use(other, n, othersKey, writing) })
	}
	return func() {
		cancel()
		workers.Wait()
	}
}

// callWithInvalidCredentials sends invalid credentials to a node whose lease has expired. The node must return
// 503 without waiting for a lease. Only the fastest of several responses is timed, so that a busy machine does
// not fail the check.
func (g *rights) callWithInvalidCredentials(alone *host, othersAccessKey string) {
	for id, code := range map[string]string{"MRDUAAAAAAAAAAAAAAAAAAAA": "InvalidAccessKeyId.NotFound",
		othersAccessKey: "SignatureDoesNotMatch"} {
		c := g.signingWith(id, "not the secret of anybody")
		c.name = "stranger"
		ask := func(n *host) op {
			return c.try(context.Background(), n, op{Action: "DescribeKey", Object: g.key}, map[string]string{"KeyId": g.key}, nil)
		}
		g.retry(func() error { return checkEqual("a stranger at a node that works", ask(g.at[0]).Code, code) })
		quickest := waitLimit
		for range 5 {
			o := ask(alone)
			quickest = min(quickest, time.Duration(o.End-o.Start))
			if o.Code != "ServiceUnavailableTemporary" {
				g.Errorf("%s, alone for longer than a lease, answered a stranger: %s %s; "+
					"want ServiceUnavailableTemporary", alone.ID, o.Outcome, o.Code)
			}
		}
		if quickest >= leaseWait {
			g.Errorf("%s kept a caller with invalid credentials waiting for %v; want less than %v", alone.ID, quickest, leaseWait)
		}
	}
}

// aliasesOf returns the aliases of the given keys.
func (g *rights) aliasesOf(c *caller, keys ...string) map[string]bool {
	const pageSize = 100
	names := map[string]bool{}
	for _, key := range keys {
		for page, more := 1, true; more; page++ {
			var out response
			params := map[string]string{"KeyId": key, "PageNumber": strconv.Itoa(page), "PageSize": strconv.Itoa(pageSize)}
			g.retry(func() error {
				o := c.try(context.Background(), c.random(), op{Action: "ListAliasesByKeyId", Object: key}, params, &out)
				return checkEqual("ListAliasesByKeyId", o.Outcome, done)
			})
			for _, alias := range out.Aliases.Alias {
				names[alias.AliasName] = true
			}
			more = len(out.Aliases.Alias) == pageSize
		}
	}
	return names
}
