package classic

import (
	"errors"
	"net/http"
	"strings"
	"sync"
	"sync/atomic"
	"testing"

	sdkerrors "github.com/aliyun/alibaba-cloud-sdk-go/sdk/errors"
	"github.com/aliyun/alibaba-cloud-sdk-go/services/kms"
	"github.com/aliyun/alibaba-cloud-sdk-go/services/ram"

	"meridian/ci/sdktest"
)

// TestTeam gives a team a user for one key and one context, in each of two regions. It meets refusals, has them explained,
// and exchanges its access key under load.
func TestTeam(t *testing.T) {
	west, east := sdktest.TwoRegions(t)
	recorder, v := sdktest.NewRecorder(t, west, east), variant{"https", "JSON", "POST"}
	for _, pair := range [][2]region{{west, east}, {east, west}} {
		t.Run(pair[0].ID, func(t *testing.T) {
			team := newTeam(newCaller(t, v, pair[0], 0, recorder))
			newCaller(t, v, pair[1], 0, recorder).as(team.accessKey).wantStranger(http.StatusNotFound, "InvalidAccessKeyId.NotFound")
			team.exchangeAccessKey()
			team.meetRefusals()
		})
	}
}

// team calls as the root.
type team struct {
	*caller
	user, policyName, alias string
	key                     kms.KeyMetadata
	accessKey               ram.AccessKey
}

func newTeam(root *caller) *team {
	t := &team{caller: root, user: root.newUser(), key: root.createKey(nil), alias: "alias/team-" + randomHex(8)}
	t.createAlias(t.alias, t.key.KeyId)
	t.policyName = t.createPolicy(`{"Version":"1","Statement":[{"Effect":"Allow","Action":["kms:Encrypt","kms:Decrypt"],"Resource":"` + t.key.Arn +
		`","Condition":{"StringEquals":{"kms:EncryptionContext:app":"payments"}}}]}`)
	t.attach(t.user, t.policyName)
	t.accessKey = t.createAccessKey(t.user)
	return t
}

func (t *team) meetRefusals() {
	app := t.as(t.accessKey)
	blob := app.encrypt(t.alias, []byte("text"), payments).CiphertextBlob
	for range t.region.Endpoints {
		same(app, "what the team opens", string(app.decrypt(blob, payments)), "text")
	}
	t.wantExplained(app, t.alias, reports, verdict{"NotAllowed", t.key.Arn, t.policyName, 1}, "StringEquals kms:EncryptionContext:app")
	foreign := t.createKey(nil)
	t.wantExplained(app, foreign.KeyId, payments, verdict{"NotAllowed", foreign.Arn, t.policyName, 1}, "Resource")

	deny := kms.CreateSetKeyPolicyRequest()
	deny.KeyId, deny.Policy = t.key.KeyId, `{"Version":"1","Statement":[{"Effect":"Deny","Principal":{"RAM":["acs:ram::`+t.region.Account+
		`:*"]},"Action":"kms:*","Resource":"*","Condition":{"Bool":{"acs:SecureTransport":"false"}}}]}`
	must(t.caller, t.client.SetKeyPolicy, deny.RpcRequest, deny)
	app.encrypt(t.alias, []byte("text"), payments)
	app.scheme = "http"
	t.wantExplained(app, t.alias, payments, verdict{"Denied", t.key.Arn, "", 1}, "")

	more := ram.CreateAttachPolicyToUserRequest()
	more.UserName, more.PolicyType, more.PolicyName = t.user, "System", "AdministratorAccess"
	refused(app, app.ram.AttachPolicyToUser, more.RpcRequest, more, http.StatusForbidden, "NoPermission")
}

type verdict struct {
	Decision, Resource, PolicyName string
	StatementNumber                int
}

// wantExplained has an Encrypt refused, and asks every node why.
func (t *team) wantExplained(app *caller, key, context string, want verdict, mismatch string) {
	t.Helper()
	request := encryptRequest(key, []byte("text"), context)
	app.aim(request.RpcRequest)
	_, err := app.client.Encrypt(request)
	app.wantRefusal("Encrypt", err, http.StatusForbidden, "Forbidden.NoPermission")
	var refusal *sdkerrors.ServerError
	if !errors.As(err, &refusal) {
		t.FailNow()
	}
	if !strings.Contains(refusal.Message(), key) || !strings.HasSuffix(refusal.Recommend(), "meridian explain "+refusal.RequestId()) {
		t.Errorf("%v: want it to name %s, and how it is explained", err, key)
	}
	question := map[string]string{"Request": refusal.RequestId()}
	for range t.region.Endpoints {
		var answer struct {
			AccessKeyId string
			Permission  struct {
				verdict
				Mismatches struct{ Mismatch []string }
			}
		}
		t.askFor(t.commonOf(ownVersion, "ExplainRefusal", "query", question), &answer)
		same(t.caller, "who was refused", answer.AccessKeyId, t.accessKey.AccessKeyId)
		same(t.caller, "why", answer.Permission.verdict, want)
		same(t.caller, "what did not match", strings.Join(answer.Permission.Mismatches.Mismatch, ", "), mismatch)
	}
	_, err = app.client.ProcessCommonRequest(app.commonOf(ownVersion, "ExplainRefusal", "query", question))
	app.wantRefusal("ExplainRefusal", err, http.StatusForbidden, "Forbidden.NoPermission")
}

// exchangeAccessKey does so while an instance of the application calls each node.
func (t *team) exchangeAccessKey() {
	var running sync.WaitGroup
	var stop atomic.Bool
	defer running.Wait()
	defer stop.Store(true)
	instances := make([]instance, len(t.region.Endpoints))
	for node := range instances {
		i := &instances[node]
		i.called = make(chan struct{})
		i.caller.Store(t.as(t.accessKey))
		running.Go(func() { i.run(&stop, node, t.alias) })
	}
	goOn := func() { // until each has made a call from beginning to end
		for node := range instances {
			<-instances[node].called
			<-instances[node].called
		}
	}
	old := t.accessKey
	goOn()
	t.accessKey = t.createAccessKey(t.user)
	for node := range instances {
		instances[node].caller.Store(t.as(t.accessKey))
	}
	goOn()
	t.updateAccessKey(t.user, old, "Inactive")
	t.as(old).wantStranger(http.StatusForbidden, "Forbidden.AccessKey")
	goOn()
	t.deleteAccessKey(t.user, old)
	t.as(old).wantStranger(http.StatusNotFound, "InvalidAccessKeyId.NotFound")
	goOn()
}

// instance is a process of an application. The SDK repeats no call unless it is told to.
type instance struct {
	caller atomic.Pointer[caller]
	called chan struct{} // tells who waits that a call has ended
}

func (i *instance) run(stop *atomic.Bool, node int, key string) {
	defer close(i.called)
	for !stop.Load() {
		c, request := i.caller.Load(), encryptRequest(key, []byte("text"), payments)
		c.to(c.T, request.RpcRequest, c.region, node)
		if _, err := c.client.Encrypt(request); err != nil {
			c.Errorf("a call failed during the exchange, at node %d: %v", node, err)
			return
		}
		select {
		case i.called <- struct{}{}:
		default:
		}
	}
}
