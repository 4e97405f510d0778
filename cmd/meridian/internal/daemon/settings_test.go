package daemon

import (
	"fmt"
	"log/slog"
	"os"
	"path/filepath"
	"reflect"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/google/go-cmp/cmp"

	"meridian/cluster/access"
	"meridian/cluster/api"
	"meridian/cluster/api/actions"
	"meridian/cluster/audit"
	"meridian/cluster/node"
	"meridian/cluster/node/clustertest"
	"meridian/cmd/meridian/internal/config"
	"meridian/store/seal"
	"meridian/store/storetest/fields"
	"meridian/store/storetest/must"
	"meridian/store/storetest/tier"
)

// serverWithNode returns a server that has a running node, but no configuration yet.
func serverWithNode(t *testing.T) *server {
	return &server{
		node:    clustertest.New(t, clustertest.Options{Nodes: 1}).Node(0),
		log:     slog.New(slog.DiscardHandler),
		level:   new(slog.LevelVar),
		metrics: newRegistry(),
		ops:     new(opsServer),
	}
}

// partConfigs are the configurations that a server gives to its parts.
type partConfigs struct {
	Node  node.Config
	API   api.Config
	Audit audit.Config
}

// configure gives the server a filled configuration, and returns what its parts get. It replaces the values that must
// have a certain form, unless they are empty.
func (s *server) configure(t *testing.T, c *config.Config) partConfigs {
	for setting, valid := range map[*string]string{
		&c.Limits.ConnectionAge:  "1m",
		&c.Export.Allow:          config.ExportAny,
		&c.Export.Keys:           config.ExportKeysOn,
		&c.Audit.Sync:            config.SyncAlways,
		&c.Peers[0].TransportKey: "sha256:" + strings.Repeat("1", 64),
		&c.Listen.API.Address:    "api.test:1",
		&c.Listen.API.Advertise:  "outside.test:2",
		&c.Listen.HTTP.Address:   "http.test:3",
	} {
		if *setting != "" {
			*setting = valid
		}
	}
	s.cfg = c
	apiConfig, err := s.apiConfig()
	must.OK(t, err)
	return partConfigs{Node: s.clusterConfig(seal.Path("root.key")), API: apiConfig, Audit: s.auditConfig()}
}

// clearFunctions makes a struct comparable with reflect.DeepEqual.
func clearFunctions(v reflect.Value) {
	for _, field := range v.Fields() {
		switch {
		case !field.CanSet():
		case field.Kind() == reflect.Func:
			field.SetZero()
		case field.Kind() == reflect.Struct:
			clearFunctions(field)
		}
	}
}

func TestEverySettingReachesItsPart(t *testing.T) {
	tier.Slow(t)
	s := serverWithNode(t)
	fields.WantAllUsed(t, func(c *config.Config) any {
		parts := s.configure(t, c)
		parts.Node.NodeKey = nil
		clearFunctions(reflect.ValueOf(&parts).Elem())
		return parts
	},
		// The server reads these settings itself, or passes them on in a function.
		"Listen.API.TLS.Key", "Listen.API.Proxies", "Listen.API.PreferHTTP2", "Listen.HTTP.Proxies", "Listen.Ops", "Listen.Pprof",
		"Cluster.JoinSecret", "Access", "Seal", "Audit.Trail", "Memory", "Shutdown", "Log",
	)

	s.restored = true
	s.identities = new(access.RootIdentities)
	s.audit = new(audit.Recorder)
	s.certificate = new(apiCertificate)
	c := fields.Filled[config.Config]()
	parts := s.configure(t, c)
	fields.WantSame(t, c.Limits, parts.API.Limits, "ConnectionAge", "RequestMemory")
	fields.WantSame(t, c.Limits, parts.Node)
	fields.WantSame(t, c.Raft, parts.Node.Timing)

	// The exceptions have no setting: the part sets them itself, or only tests do.
	fields.WantAllSet(t, parts.Node, slices.Concat(
		within("Transport", "Region NodeID Label Logger ResponseTimeout PeerID Locate Key Identity Join Member Admit Panicked Dial"),
		within("Timing", "LeaderLease Lease LeaseMargin LeaseRenewal LeaseWait MinIndexWait Jobs CheckDelay"),
		[]string{"RecoveryKey", "Disk.Free", "Ciphers", "Now", "BootTime"},
	)...)
	fields.WantAllSet(t, parts.API, "Limits.Nonces", "Now", "GenerateKey", "AdjustReplication",
		"Peers.ExportOff", // excludes ExportKeys
		"Restored",        // the node was never restored
	)
	fields.WantAllSet(t, parts.Audit, append(
		within("Config", "Incarnation Key Members Watchdog FileBytes Now FreeBytes BootID"),
		"Interval", "Sample", "UserBurst",
	)...)
}

// within returns the paths of some fields of a struct. Their names are separated by spaces.
func within(parent, names string) (paths []string) {
	for name := range strings.FieldsSeq(names) {
		paths = append(paths, parent+"."+name)
	}
	return paths
}

// A reloadCase changes one setting. Its value is what the setting becomes, and observe reads the part that obeys it.
type reloadCase struct {
	value   string
	observe func() any
	want    any
}

func TestEveryReloadableSettingTakesEffect(t *testing.T) {
	tier.Slow(t)
	dir := t.TempDir() // before the node, so that the node has stopped writing backups when the directories are removed
	s := serverWithNode(t)
	secretFile := func(secret string) string {
		path := filepath.Join(dir, secret)
		must.OK(t, os.WriteFile(path, []byte(secret), 0o600))
		return "file://" + path
	}
	const oldSecret, newSecret, otherSecret = "the-old-root-secret", "the-new-root-secret", "another-root-secret"
	settings := []string{
		"node.id=n1", "node.data=" + dir + "/data", "region.id=cn-test-1", "region.account=" + clustertest.Account,
		"seal.path=" + dir + "/root.key", "backups.to=" + t.TempDir(),
		"listen.api.address=", "listen.http.address=127.0.0.1:9413", "listen.cluster.advertise=n1:9411",
		"listen.cluster.tls.cert=c", "listen.cluster.tls.key=k", "listen.cluster.tls.ca=a",
		"access.root.id=root", "access.root.secret=" + secretFile(oldSecret),
		"access.root.previous.id=previous", "access.root.previous.secret=" + secretFile(oldSecret),
		"access.root.previous.min_signature=v1",
	}
	s.loadConfig = func() (*config.Loaded, error) { return config.Load(config.Options{Set: settings}) }
	loaded, err := s.loadConfig()
	must.OK(t, err)
	s.cfg = &loaded.Config
	must.OK(t, os.Mkdir(s.cfg.Node.Data, 0o700))
	must.OK(t, s.loadRootAccessKeys())
	apiConfig, err := s.apiConfig()
	must.OK(t, err)
	s.api, err = api.New(apiConfig)
	must.OK(t, err)
	t.Cleanup(s.api.Close)

	accessKey := func(id string) func() any {
		return func() any {
			k, ok := s.identities.Lookup(id)
			if !ok {
				return "unknown"
			}
			return fmt.Sprint(string(k.Secret), " ", k.MinSignature)
		}
	}
	// The API and the scheduler do not export their settings.
	peers := func(name string) func() any {
		return func() any { return fmt.Sprint(currentPeers(s.api).FieldByName(name)) }
	}
	schedule := func(name string) func() any {
		return func() any { return fmt.Sprint(fieldOf(s.node.Backups(), "scheduler", "schedule", name)) }
	}
	backupDir := t.TempDir()
	cases := map[string]reloadCase{
		"log.level":                          {"error", func() any { return s.level.Level() }, slog.LevelError},
		"peers":                              {"[{region: cn-test-2}]", peers("Regions"), "[cn-test-2]"},
		"export.allow":                       {"any", peers("ExportToAny"), "true"},
		"export.keys":                        {"off", peers("ExportOff"), "true"},
		"backups.every":                      {"2h", schedule("Every"), fmt.Sprint(int64(2 * time.Hour))},
		"backups.keep":                       {"5", schedule("Keep"), "5"},
		"backups.to":                         {backupDir, schedule("To"), backupDir},
		"backups.max_delay":                  {"3m", schedule("MaxDelay"), fmt.Sprint(int64(3 * time.Minute))},
		"access.root.id":                     {"root2", accessKey("root2"), oldSecret + " v1"},
		"access.root.secret":                 {secretFile(newSecret), accessKey("root2"), newSecret + " v1"},
		"access.root.min_signature":          {"v3", accessKey("root2"), newSecret + " v3"},
		"access.root.previous.id":            {"previous2", accessKey("previous2"), oldSecret + " v1"},
		"access.root.previous.secret":        {secretFile(otherSecret), accessKey("previous2"), otherSecret + " v1"},
		"access.root.previous.min_signature": {"v3", accessKey("previous2"), otherSecret + " v3"},
	}
	for _, path := range reloadableSettings {
		c, ok := cases[path]
		if !ok {
			t.Fatalf("%s is reloadable: add a case that observes its effect", path)
		}
		delete(cases, path)
		if c.observe() == c.want {
			t.Fatalf("%s: got %v before the reload: choose another value", path, c.want)
		}
		settings = slices.DeleteFunc(settings, func(setting string) bool { return strings.HasPrefix(setting, path+"=") })
		settings = append(settings, path+"="+c.value)
		loaded, err := s.loadConfig()
		must.OK(t, err)

		s.reload()

		if got := c.observe(); got != c.want {
			t.Errorf("%s=%s: got %v after the reload, want %v", path, c.value, got, c.want)
		}
		wantSettingsInForce(t, s, &loaded.Config)
	}
	for path := range cases {
		t.Errorf("%s is missing from reloadableSettings, so a reload asks for a restart", path)
	}
}

// wantSettingsInForce checks what a server hands to joining nodes, and compares with the other nodes.
func wantSettingsInForce(t *testing.T, s *server, want *config.Config) {
	t.Helper()
	if stale := config.Changed(s.cfg, want); len(stale) > 0 {
		t.Fatalf("the server still has the old values of %q: copy them in reload", stale)
	}
	fresh := &server{cfg: want}
	fresh.publishSettings()
	must.OK(t, fresh.loadRootAccessKeys())
	if diff := cmp.Diff(fresh.comparedSettings.Load(), s.comparedSettings.Load()); diff != "" {
		t.Fatalf("the published settings (-after a restart +after the reload):\n%s", diff)
	}
	if diff := cmp.Diff(fresh.rootKeysDigest.Load(), s.rootKeysDigest.Load()); diff != "" {
		t.Fatalf("the digest of root's access keys (-after a restart +after the reload):\n%s", diff)
	}
}

// fieldOf follows a path of fields, which may be unexported.
func fieldOf(value any, path ...string) reflect.Value {
	v := reflect.ValueOf(value)
	for _, name := range path {
		v = reflect.Indirect(v).FieldByName(name)
	}
	return v
}

func currentPeers(s *api.Server) reflect.Value {
	return reflect.ValueOf((*actions.Service)(fieldOf(s, "service").UnsafePointer()).Peers()).Elem()
}
