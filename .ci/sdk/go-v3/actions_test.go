package v3

import (
	"testing"

	kms "github.com/alibabacloud-go/kms-20160120/v4/client"

	"meridian/ci/sdktest"
)

// TestActions sends every action of the API to every node of a region, with both signature versions. Consecutive calls
// go to different nodes, so the effect of a write is checked on another node. Each subtest is repeated with several
// variants of the SDK's settings. Each variant starts at a different node, so that every call reaches all three nodes.
func TestActions(t *testing.T) {
	west, east := sdktest.TwoRegions(t)
	recorder := sdktest.NewRecorder(t, west, east)
	subjects := []struct {
		name string
		test func(west, east *caller)
	}{
		{"keys", testKeys},
		{"aliases", testAliases},
		{"data", testEncryption},
		{"asymmetric keys", testAsymmetricKeys},
		{"versions", testVersions},
		{"rotation", testRotation},
		{"deletion protection", testDeletionProtection},
		{"tags of one key", testTagsOfOneKey},
		{"tags of several keys", testTagsOfSeveralKeys},
		{"policies", testKeyPolicies},
		{"import", testImport},
		{"export", testExport},
		{"dry run", testDryRun},
		{"account", testAccount},
		{"untyped", testUntypedRequests},
		{"batches", testBatches},
		{"MACs", testMACs},
	}
	variants := []variant{{"http", ""}, {"https", "v2"}, {"https", ""}, {"http", "v2"}}
	ran := 0
	for start, v := range variants {
		t.Run(v.name(), func(t *testing.T) {
			for _, subject := range subjects {
				t.Run(subject.name, func(t *testing.T) {
					ran++
					subject.test(newCaller(t, v, west, start, recorder), newCaller(t, v, east, start, recorder))
				})
			}
		})
	}
	t.Run("every action on every node", func(t *testing.T) {
		if ran < len(variants)*len(subjects) {
			t.Skip("-run has selected only some of the subtests")
		}
		recorder.WantEveryAction(t, west)
	})
}

// caller sends requests to the nodes of a region in round-robin order, with the settings of one variant.
type caller struct {
	*testing.T
	variant
	region  region
	clients []*kms.Client // for each node
	next    int           // the node of the next call
}

// subtest runs the given function as a named subtest. While it runs, the caller c reports failures to that subtest.
func (c *caller) subtest(name string, test func()) {
	parent := c.T
	defer func() { c.T = parent }()
	parent.Run(name, func(t *testing.T) {
		c.T = t
		test()
	})
}

func newCaller(t *testing.T, v variant, r region, start int, transport *sdktest.Recorder) *caller {
	t.Helper()
	c := &caller{T: t, variant: v, region: r, next: start % len(r.Endpoints)}
	for node := range r.Endpoints {
		client := v.newClient(t, r, node, r.AccessKeyID, r.AccessKeySecret)
		client.HttpClient = transport
		c.clients = append(c.clients, client)
	}
	return c
}
