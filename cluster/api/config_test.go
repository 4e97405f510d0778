package api_test

import (
	"io/fs"
	"maps"
	"reflect"
	"slices"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/prometheus/client_golang/prometheus"

	"meridian/cluster/access"
	"meridian/cluster/api"
	"meridian/cluster/audit"
	"meridian/cluster/membership/joinsecret"
	"meridian/cluster/node"
	"meridian/cluster/node/clustertest"
	"meridian/store/storetest/fields"
	"meridian/store/storetest/tier"
)

// partConfigs finds the configurations of the parts of a running server, by following its pointers.
type partConfigs struct {
	seen   map[partAddress]bool
	byType map[string]reflect.Value
}

type partAddress struct {
	address uintptr
	of      reflect.Type
}

func (p *partConfigs) find(v reflect.Value) {
	switch t := v.Type(); {
	case t.Kind() == reflect.Interface && !v.IsNil():
		p.find(v.Elem())
	case t.Kind() == reflect.Pointer && !v.IsNil():
		if at := (partAddress{v.Pointer(), t}); !p.seen[at] {
			p.seen[at] = true
			p.find(v.Elem())
		}
	case t.Kind() != reflect.Struct:
	case t.PkgPath() == "sync/atomic" && strings.HasPrefix(t.Name(), "Pointer["):
		target := t.Field(0).Type.Elem().Elem() // of the field _ [0]*T
		p.find(reflect.NewAt(target, v.FieldByName("v").UnsafePointer()))
	case strings.HasPrefix(t.PkgPath(), "meridian/"):
		isConfig := slices.ContainsFunc([]string{"Config", "Options", "Env", "Limits"}, func(suffix string) bool {
			return strings.HasSuffix(t.Name(), suffix)
		})
		if isConfig && !p.byType[t.String()].IsValid() {
			p.byType[t.String()] = v
		}
		for _, field := range v.Fields() {
			p.find(field)
		}
	}
}

// givenConfigs are the configurations that the test passes in.
var givenConfigs = []string{"api.Config", "node.Config", "transport.Config", "audit.Config", "auditlog.Config"}

// unsetInParts are the fields that stay zero.
var unsetInParts = []string{
	// The test's node has no API certificate.
	"certs.Config.APICertFile", "certs.Config.APICAFile", "certs.Env.OnAPIRenewed",
	// Only tests and repairs set these.
	"lease.Config.Grace", "lease.Config.interleave", "replicate.Config.MaxPairChanges", "replicate.Config.Sequential",
	"store.Config.AllowDamage",
}

// A node and its API server pass settings and callbacks on to their parts, field by field.
func TestEveryPartGetsEveryFieldOfItsConfig(t *testing.T) {
	tier.Slow(t)
	clustertest.Simulate(t, func(t *testing.T) {
		limits := *fields.Filled[api.Limits]()
		limits.RequestMemory = 1 << 20
		backupDir := t.TempDir()
		region := clustertest.New(t, clustertest.Options{Nodes: 1, Configure: func(_ int, c *node.Config) {
			c.Keys = limits.Keys
			c.KeyVersions = limits.KeyVersions
			c.Aliases = limits.Aliases
			c.Users = limits.Users
			c.Policies = limits.Policies
			c.Restored = true
			c.Peers = []string{c.Voters[0].Address}
			c.Transport.Via = map[string]string{"n1": c.Voters[0].Address}
			c.JoinSecret = func() (secret joinsecret.Secret, err error) { return secret, fs.ErrNotExist }
			c.Certificates.Hosts = []string{"kms.test"}
			c.Backups.To = backupDir
			c.Disk.MaxStateSize = 1 << 30
		}})
		root, err := access.NewRoot(clustertest.Account, access.RootKey{ID: "root", Secret: []byte("the secret of the root user")})
		if err != nil {
			t.Fatal(err)
		}
		dir := t.TempDir()
		s, err := api.New(api.Config{
			Backend: region.Node(0), RegionID: "cn-test-1", Account: clustertest.Account, NodeID: "n1", Identities: root,
			Limits: limits, HostNames: []string{"kms.test"}, NonceFile: dir + "/nonces", UsageFile: dir + "/usage",
			Process: 1, FirstStart: true, Restored: time.Now(), Metrics: prometheus.NewRegistry(),
			Audit: new(audit.Recorder),
		})
		if err != nil {
			t.Fatal(err)
		}
		defer s.Close()
		synctest.Wait() // nothing changes the parts while they are read

		parts := partConfigs{seen: map[partAddress]bool{}, byType: map[string]reflect.Value{}}
		parts.find(reflect.ValueOf(s))
		for _, name := range slices.Sorted(maps.Keys(parts.byType)) {
			if slices.Contains(givenConfigs, name) {
				continue
			}
			for field, value := range parts.byType[name].Fields() {
				if path := name + "." + field.Name; value.IsZero() && !slices.Contains(unsetInParts, path) {
					t.Errorf("%s is zero: set it where the part is created, or list it in unsetInParts", path)
				}
			}
		}
		for path, want := range map[[2]string]int{
			{"actions.Limits", "Keys"}:          limits.Keys,
			{"actions.Limits", "KeyVersions"}:   limits.KeyVersions,
			{"actions.Limits", "Aliases"}:       limits.Aliases,
			{"actions.Limits", "Users"}:         limits.Users,
			{"actions.Limits", "Policies"}:      limits.Policies,
			{"actions.Limits", "Plaintext"}:     limits.Plaintext,
			{"replicate.Config", "MaxKeys"}:     limits.Keys,
			{"replicate.Config", "MaxVersions"}: limits.KeyVersions,
			{"replicate.Config", "MaxAliases"}:  limits.Aliases,
			{"replicate.Config", "MaxUsers"}:    limits.Users,
			{"replicate.Config", "MaxPolicies"}: limits.Policies,
			{"auth.NonceConfig", "PerKey"}:      limits.NoncesPerKey,
			{"auth.NonceConfig", "Total"}:       limits.Nonces,
		} {
			if got := parts.byType[path[0]].FieldByName(path[1]).Int(); got != int64(want) {
				t.Errorf("%s.%s is %d, want the server's limit of %d", path[0], path[1], got, want)
			}
		}
	})
}
