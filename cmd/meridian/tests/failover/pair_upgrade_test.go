//go:build faults && upgrade

package failover

import (
	"encoding/json"
	"errors"
	"os/exec"
	"strings"
	"testing"
	"time"

	"meridian/cluster/api/client"
	"meridian/cluster/protocol"
	"meridian/cmd/meridian/internal/cli/clitest"
	"meridian/cmd/meridian/internal/devregion"
	"meridian/cmd/meridian/tests/harness"
	"meridian/store"
	"meridian/store/storetest/must"
)

// Two paired regions run the last release. They are upgraded node by node, one region after the other, then downgraded,
// and upgraded again. Then one region after the other raises its feature level. No read or write may fail. At each step,
// a key that is disabled in one region must be disabled in the other.
//
// Afterwards, one region declares the other lost (a takeover). It must then reject an EnableKey that was signed before
// the takeover, because that request could be a replay.
func TestPairOfAnOlderReleaseUpgradesUnderLoad(t *testing.T) {
	r, o := startPairOfLastRelease(t)
	first := r.Layout.Regions[0]
	second := r.Layout.Regions[1]
	o.run(first, "key", "create", "--alias", "alias/load")
	key := o.run(first, "key", "create", "--quiet")

	stopLoad := startApplication(t, r.Client(first), r.Client(second))
	revoke := func(in, other *devregion.Region) {
		t.Helper()
		o.run(in, "key", "disable", key, "--yes", "--reason", "test")
		if state := o.run(other, "key", "describe", key); !strings.Contains(state, "Disabled") {
			t.Fatalf("%s has disabled a key, which %s describes as: %s", in.ID, other.ID, state)
		}
		o.run(first, "key", "enable", key)
	}
	for _, binary := range []string{harness.Binary, *olderBinary, harness.Binary} {
		for _, region := range r.Layout.Regions {
			leader := r.Leader(region)
			for _, n := range append(harness.Others(region, leader), leader) {
				r.Stop(n)
				startBuild(r, binary, n)
				r.WaitReady(n)
				revoke(first, second)
				revoke(second, first)
			}
		}
	}
	for _, region := range r.Layout.Regions {
		o.run(region, "cluster", "upgrade")
		revoke(first, second)
		revoke(second, first)
	}
	o.wantSignatureVerifies(o.run(first, "key", "create", "--spec", newSpec, "--quiet"), first, second)
	stopLoad()
	for _, region := range r.Layout.Regions {
		if !clitest.Eventually(func() bool { return pairStatus(t, r.Client(region)).PartnerLevel == store.FeatureLevel }) {
			t.Errorf("%s has not learned its partner's feature level", region.ID)
		}
	}
	requireTakeoverEndsReplays(o, r, key)
}

// startPairOfLastRelease starts two paired regions of three nodes, which run the last release.
func startPairOfLastRelease(t *testing.T) (*harness.Regions, *operator) {
	clitest.Isolate(t)
	r := harness.PrepareRegions(t, 2, 3)
	nodes := r.Layout.Nodes()
	startBuild(r, *olderBinary, nodes...)
	r.WaitReady(nodes...)
	for _, region := range r.Layout.Regions {
		transportKey(t, r.Client(region))
	}
	o := &operator{t: t, regionsFile: r.RegionsFile()}
	first := r.Layout.Regions[0]
	pairing := exec.Command(*olderBinary, "region", "pair", o.regionsFile, "--regions", o.regionsFile, "--region", first.ID)
	if out, err := pairing.CombinedOutput(); err != nil {
		t.Fatalf("%v: %v: %s", pairing, err, out)
	}
	return r, o
}

// startApplication calls both regions until stop is called. It encrypts in each region and decrypts in the other, and
// it creates and changes keys in each. Any failure fails the test.
func startApplication(t *testing.T, a, b *client.Client) (stop func()) {
	l := harness.NewLoad(t)
	ctx := l.Ctx
	repeat := func(name string, interval time.Duration, call func() error) {
		failed := false
		l.Every(interval, func() {
			if failed {
				return
			}
			if err := call(); err != nil && ctx.Err() == nil {
				t.Errorf("%s %d: %v", name, l.Succeeded(name), err)
				failed = true
				return
			}
			l.Count(name)
		})
	}
	for here, there := range map[*client.Client]*client.Client{a: b, b: a} {
		repeat("round trip", 20*time.Millisecond, func() error {
			var encrypted harness.CryptResponse
			if _, err := here.Call(ctx, "GenerateDataKey", params{"KeyId": "alias/load"}, &encrypted); err != nil {
				return err
			}
			_, err := there.Call(ctx, "Decrypt", params{"CiphertextBlob": encrypted.CiphertextBlob}, nil)
			return err
		})
		repeat("new key", 100*time.Millisecond, func() error {
			var created harness.KeyResponse
			if _, err := here.Call(ctx, "CreateKey", nil, &created); err != nil {
				return err
			}
			_, err := here.Call(ctx, "DisableKey", params{"KeyId": created.KeyMetadata.KeyId}, nil)
			return err
		})
	}
	return func() {
		l.Stop()
		t.Logf("%d round trips, %d new keys", l.Succeeded("round trip"), l.Succeeded("new key"))
	}
}

func pairStatus(t *testing.T, c *client.Client) (status protocol.PairStatus) {
	t.Helper()
	var response struct{ Status string }
	_, err := c.CallMeridian(t.Context(), protocol.ActionDescribePair, nil, &response)
	if err == nil {
		err = json.Unmarshal([]byte(response.Status), &status)
	}
	must.OK(t, err)
	return status
}

// requireTakeoverEndsReplays runs "region takeover", in which the second region declares the first lost and takes
// control of its keys. A user that both regions know then sends EnableKey to the second region. The request must fail
// if it was signed before the takeover, and succeed if it was signed after the command returned.
func requireTakeoverEndsReplays(o *operator, r *harness.Regions, key string) {
	t := o.t
	first := r.Layout.Regions[0]
	second := r.Layout.Regions[1]
	var user struct {
		ID      string `json:"access_key_id"`
		Secret  string `json:"access_key_secret"`
		CA      string `json:"ca"`
		Partner struct {
			Endpoints []string `json:"endpoints"`
			CA        string   `json:"ca"`
		} `json:"partner"`
	}
	created := o.run(first, "user", "create", "admin", "--policy", "AliyunKMSFullAccess", "--output", "json")
	must.OK(t, json.Unmarshal([]byte(created), &user))
	enable := func(at time.Time) error {
		c, err := client.New(client.Config{
			Endpoints:   user.Partner.Endpoints,
			CA:          []byte(user.CA + user.Partner.CA),
			AccessKeyID: user.ID,
			Secret:      []byte(user.Secret),
			Now:         func() time.Time { return at },
		})
		if err != nil {
			return err
		}
		defer c.Close()
		_, err = c.Call(t.Context(), "EnableKey", params{"KeyId": key}, nil)
		return err
	}
	o.run(first, "key", "disable", key, "--yes", "--reason", "test")
	before := time.Now()
	o.run(second, "region", "takeover", "--lost", first.ID, "--yes", "--reason", "test")
	after := time.Now()
	err := enable(before)
	if e, ok := errors.AsType[*client.Error](err); !ok || e.Details.Reason != protocol.ReasonDatedBeforeTakeover {
		t.Errorf("an EnableKey from before the takeover returns %v; want the reason DatedBeforeTakeover", err)
	}
	if err := enable(after); err != nil {
		t.Errorf("an EnableKey that is dated at the end of the takeover fails: %v", err)
	}
}
