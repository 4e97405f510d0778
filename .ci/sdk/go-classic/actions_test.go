package classic

import (
	"errors"
	"testing"

	"github.com/aliyun/alibaba-cloud-sdk-go/sdk"
	"github.com/aliyun/alibaba-cloud-sdk-go/sdk/auth/credentials"
	"github.com/aliyun/alibaba-cloud-sdk-go/services/kms"
	"github.com/aliyun/alibaba-cloud-sdk-go/services/ram"
	"github.com/aliyun/alibaba-cloud-sdk-go/services/sts"

	"meridian/ci/sdktest"
)

// TestActions has every node of a region do every action of the contract. Each call goes to the node after the one before,
// and the runs start at different nodes, so that what one node did is looked at on the others, and each call of a test
// reaches each node.
func TestActions(t *testing.T) {
	west, east := sdktest.TwoRegions(t)
	recorder := sdktest.NewRecorder(t, west, east)
	subjects := []struct {
		name string
		test func(west, east *caller)
	}{
		{"keys", keys}, {"states", states}, {"aliases", aliases}, {"data", data},
		{"asymmetric keys", asymmetricKeys}, {"states of pairs", pairStates}, {"versions", versions}, {"limits", limits}, {"rotation", rotation}, {"deletion protection", protection},
		{"tags of one key", tagsOfOne}, {"tags of several keys", tagsOfSeveral}, {"pages of tags", pagesOfTags}, {"policies", policies},
		{"import", imports}, {"one token", oneToken}, {"states of imports", importStates}, {"expiry of imports", expiry}, {"export", export}, {"move", move},
		{"dry run", dryRun}, {"account", account}, {"untyped", untyped}, {"batches", batches}, {"MACs", macs},
	}
	variants := []variant{{"http", "JSON", "GET"}, {"https", "XML", "POST"}, {"http", "XML", "GET"}, {"https", "JSON", "POST"}}
	ran := 0
	for start, v := range variants {
		t.Run(v.scheme+" "+v.format+" "+v.method, func(t *testing.T) {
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
			t.Skip("only a part of the tests was asked for")
		}
		recorder.WantEveryAction(t, west)
	})
}

// caller asks the nodes of a region in turn, in one variant.
type caller struct {
	*testing.T
	variant
	region    region
	client    *kms.Client
	ram       *ram.Client
	sts       *sts.Client
	transport *sdktest.Recorder
	next      int // the node of the next call
}

func newCaller(t *testing.T, v variant, r region, start int, transport *sdktest.Recorder) *caller {
	t.Helper()
	key := credentials.NewAccessKeyCredential(r.AccessKeyID, r.AccessKeySecret)
	c := &caller{T: t, variant: v, region: r, transport: transport, next: start % len(r.Endpoints)}
	var errKMS, errRAM, errSTS error
	c.client, errKMS = kms.NewClientWithOptions(r.ID, sdk.NewConfig(), key)
	c.ram, errRAM = ram.NewClientWithOptions(r.ID, sdk.NewConfig(), key)
	c.sts, errSTS = sts.NewClientWithOptions(r.ID, sdk.NewConfig(), key)
	if err := errors.Join(errKMS, errRAM, errSTS); err != nil {
		t.Fatal(err)
	}
	c.client.SetTransport(transport)
	c.ram.SetTransport(transport)
	c.sts.SetTransport(transport)
	return c
}

// as is the caller with another access key.
func (c *caller) as(key ram.AccessKey) *caller {
	c.Helper()
	r := c.region
	r.AccessKeyID, r.AccessKeySecret = key.AccessKeyId, key.AccessKeySecret
	return newCaller(c.T, c.variant, r, c.next, c.transport)
}
