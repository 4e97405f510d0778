package peers

import (
	"testing"
	"time"

	"github.com/hashicorp/go-hclog"
	"github.com/hashicorp/raft"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"

	"meridian/cluster/base/disk"
	"meridian/cluster/membership/clusterpb"
	"meridian/cluster/node/internal/admission"
	"meridian/cluster/node/internal/boottime"
	"meridian/cluster/node/internal/lifecycle"
	"meridian/cluster/node/raftlog"
	"meridian/cluster/protocol"
)

func TestEveryMethodHasAnAuthorizationRule(t *testing.T) {
	service := clusterpb.Internode_ServiceDesc
	names := make(map[string]bool)
	for _, m := range service.Methods {
		names["/"+service.ServiceName+"/"+m.MethodName] = true
	}
	for _, s := range service.Streams {
		names["/"+service.ServiceName+"/"+s.StreamName] = true
	}
	for name := range names {
		if methodRules[name] == nil {
			t.Errorf("%s has no rule", name)
		}
	}
	for name := range methodRules {
		if !names[name] {
			t.Errorf("a rule for %s, which is no method", name)
		}
	}
}

func TestOnlyConfiguredVotersAreAuthorizedBeforeRaftStarts(t *testing.T) {
	var limits disk.Limits
	limits.SetDefaults()
	log, err := raftlog.Open(t.TempDir(), func(raft.StableStore) error { return nil }, raftlog.Options{
		Limits: limits, Logger: hclog.NewNullLogger(), Watch: disk.NewWatchdog(time.Minute, nil),
		Fail: func(err error) { t.Error(err) },
	})
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { _ = log.Close() })
	peers, err := admission.OpenPeerList(raftlog.Values{StableStore: log}, []protocol.Peer{{ID: "a"}, {ID: "b"}}, boottime.Now)
	if err != nil {
		t.Fatal(err)
	}
	policy := &Policy{NodeID: "a", Region: "r", Members: peers, Life: new(lifecycle.State)}
	for _, test := range []struct {
		sender, method string
		want           codes.Code
	}{
		{"b", clusterpb.Internode_Greet_FullMethodName, codes.OK},
		{"b", clusterpb.Internode_Describe_FullMethodName, codes.OK},
		{"c", clusterpb.Internode_Greet_FullMethodName, codes.PermissionDenied},
		{"c", clusterpb.Internode_FetchState_FullMethodName, codes.PermissionDenied},
		{"b", "/meridian.cluster.v1.Internode/Unheard", codes.PermissionDenied},
	} {
		if err := policy.Authorize(test.sender, test.method); status.Code(err) != test.want {
			t.Errorf("%s from %s: %v, want %v", test.method, test.sender, err, test.want)
		}
	}
}
