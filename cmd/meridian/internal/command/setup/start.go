package setup

import (
	"cmp"
	"context"
	"crypto"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"net"
	"os"
	"os/signal"
	"path/filepath"
	"slices"
	"strings"
	"sync"
	"syscall"

	"github.com/spf13/cobra"

	"meridian/cluster/backup"
	"meridian/cluster/membership/join"
	"meridian/cluster/membership/transport"
	"meridian/cluster/node"
	"meridian/cluster/protocol"
	"meridian/cmd/meridian/internal/cli"
	"meridian/cmd/meridian/internal/cli/clierr"
	"meridian/cmd/meridian/internal/config"
	"meridian/cmd/meridian/internal/install"
	"meridian/cmd/meridian/internal/target"
)

// starter implements `meridian start`: it runs this host's node, after founding or joining a region if the host has no
// data. join.Starter has the rules for that choice.
type starter struct {
	joiner
	regionFlags
	peers      []string
	joinSecret string
	joinOnly   bool

	founded  bool
	replaces string // the member that the new node replaces
	// pendingConfig has a path of the root key that is stored only once the node has been unsealed with that key.
	pendingConfig *nodeConfig
}

// NewStartCommand returns the `meridian start` command.
func NewStartCommand(server ServerFunc) *cobra.Command {
	s := &starter{joiner: joiner{host: host{server: server, inPlace: true, runtime: new(target.ConfigFlags)}}}
	c := &cobra.Command{
		Use:   "start --address HOST [--peers HOST[:PORT],...] [--join-secret FILE]",
		Short: "Run a node, and create or join its region if needed",
		Long: `Runs this host's node in the foreground. The same command line works for every
start, so it suits containers. Give all hosts the same --peers and --join-secret.

With data, the node resumes, also under a new address. Without data, it joins the
region of any peer, and replaces this host's former node. If no peer has a region,
the host that sorts first creates one, with the key ` + protocol.FirstAlias + `. That region
serves once every peer has joined. Without --peers, the region has one node.
Once the region exists, add --join-only, so that hosts which have all lost their
data wait instead of creating an empty region.

The join secret gives what a join token gives: the root key and root's access key.
Settings in the environment apply to this start only; --set is stored.

With --recovery-key, a region that this host creates has no root key, and each node
gets a key of its own. Generate FILE with "meridian seal keygen", keep it offline,
and take it off the hosts once the region serves.`,
		Example: `  meridian start --address localhost
  meridian start --address hz-1 \
    --peers hz-1,hz-2,hz-3 --join-secret join.secret`,
		Args: cli.NoArgs,
		RunE: func(c *cobra.Command, _ []string) error {
			open := func(context.Context) error { return s.open(c) }
			clean := func(context.Context) error { return os.RemoveAll(s.stagingPath()) }
			return runSteps(c, open, s.prepare, s.finishInstall, clean, s.serve)
		},
	}
	s.addFlags(c)
	s.addRegionFlags(c)
	c.Flags().StringSliceVar(&s.peers, "peers", nil,
		"comma-separated `HOSTS` of the region, each as its --address; PORT is the cluster port, one above --port")
	c.Flags().StringVar(&s.joinSecret, "join-secret", "",
		"`FILE` with the secret that all hosts share (meridian cluster secret generate FILE)")
	c.Flags().BoolVar(&s.joinOnly, "join-only", false, "never create a region: without data, wait until a peer has it")
	c.Flags().StringVar(&s.recoveryKey, "recovery-key", "",
		"`FILE` with the recovery key for a new region, instead of a root key; read only when the region is created")
	return c
}

// open validates the flags and the environment, and loads the configuration of the host's node if it has one.
func (s *starter) open(c *cobra.Command) error {
	if s.address == "" {
		return clierr.UsageError("the address at which other hosts reach this one is required: meridian start --address HOST")
	}
	if os.Getenv(config.EnvPrefix+"NODE__ID") != "" {
		return clierr.UsageError("%sNODE__ID is set, but start chooses the node's id: use --name instead", config.EnvPrefix)
	}
	// An unset variable in a script or template must not lead to a region of one.
	for _, name := range []string{"CLUSTER__PEERS", "CLUSTER__JOIN_SECRET"} {
		if value, set := os.LookupEnv(config.EnvPrefix + name); set && isEmptyList(value) {
			return clierr.UsageError("%s%s is empty: give it a value or unset it", config.EnvPrefix, name)
		}
	}
	if peers := os.Getenv(config.EnvPrefix + "CLUSTER__PEERS"); slices.Contains(config.SplitList(peers), "") {
		return clierr.UsageError("%sCLUSTER__PEERS has an empty item: add the missing host or remove the extra comma",
			config.EnvPrefix)
	}
	for _, setting := range []struct {
		flag     *string
		variable string
	}{{&s.region, "REGION__ID"}, {&s.account, "REGION__ACCOUNT"}} {
		value := strings.TrimSpace(os.Getenv(config.EnvPrefix + setting.variable))
		if value != "" && *setting.flag != "" && value != *setting.flag {
			return clierr.UsageError("%s%s is %s, but a flag says %s: remove one of them",
				config.EnvPrefix, setting.variable, value, *setting.flag)
		}
		*setting.flag = cmp.Or(*setting.flag, value)
	}
	for _, peer := range s.peers {
		if _, err := config.PeerAddress(peer, "1"); err != nil {
			return clierr.UsageError("--peers: %w", err)
		}
	}
	if len(s.peers) > 0 {
		s.runtime.Set = append(s.runtime.Set, `cluster.peers=["`+strings.Join(s.peers, `","`)+`"]`)
	}
	if s.joinSecret != "" {
		path, err := filepath.Abs(s.joinSecret)
		if err != nil {
			return err
		}
		s.runtime.Set = append(s.runtime.Set, "cluster.join_secret=file://"+path)
	}
	s.setConfigHeader("start")
	return s.host.open(c)
}

// isEmptyList reports whether the text of a value or a list has no content.
func isEmptyList(text string) bool { return strings.Trim(text, "[], \t\r\n") == "" }

// prepare leaves the host with a node that can start: it applies the flags to the node that has its data here, or else
// creates one.
func (s *starter) prepare(ctx context.Context) error {
	if s.node == nil {
		return s.createNode(ctx)
	}
	if !s.allowsRegion(s.node.Region) {
		return clierr.UsageError("%s contains node %s of region %s in account %s: correct --region and --account, or "+
			"choose another directory with --dir", s.dir, s.node.Node.ID, s.node.Region.ID, s.node.Region.Account)
	}
	l, changed, err := s.reconfigured()
	if err != nil {
		return err
	}
	// A node with only a part of its data is resumed too, so that the server can say what is missing.
	data := l.Config.Node.Data
	if node.RequireLog(data) != nil && node.CheckUnused(data) == nil {
		s.regionFlags = regionFlags{s.node.Region.ID, s.node.Region.Account}
		return s.createNode(ctx)
	}
	if err := cmp.Or(checkPeers(&l.Config), s.checkStartable(&l.Config)); err != nil {
		return err
	}
	if id := s.node.Node.ID; s.name != "" && !strings.HasPrefix(id+"-", s.name+"-") {
		s.WarnAlways("this host's node is %s, and --name %s applies only to its replacement", id, s.name)
	}
	s.warnIfRootSecretChanges(&l.Config)
	s.warnIfRecoveryKeyIsLeft()
	if slices.Contains(changed, "seal.path") {
		l, err = s.checkNewRootKey(l)
		if err != nil {
			return err
		}
	}
	if len(changed) > 0 {
		return s.writeConfig(l)
	}
	s.node = &l.Config
	return nil
}

// checkNewRootKey compares --root-key with the root key that the node has used so far, and returns the configuration to
// store now. If that key cannot be read, or the node has its own, the result keeps the old path, and l becomes
// s.pendingConfig.
func (s *starter) checkNewRootKey(l *nodeConfig) (*nodeConfig, error) {
	if s.node.Seal.HasNodeKey() {
		s.WarnAlways("the region may have several keys, so --root-key is not compared with the previous one: check " +
			"with meridian seal status that it is a key holder")
	} else if _, _, err := readRootKey(s.node.Seal.Path); err == nil {
		return l, s.checkSameRootKey()
	}
	s.pendingConfig = l
	stored := *l.stored
	stored.Config.Seal.Path = s.node.Seal.Path
	return &nodeConfig{l.Loaded, &stored}, nil
}

// warnIfRecoveryKeyIsLeft warns if the file of --recovery-key is on a host that does not create the region.
func (s *starter) warnIfRecoveryKeyIsLeft() {
	if s.recoveryKey != "" && install.Exists(s.recoveryKey) {
		s.WarnAlways("--recovery-key is ignored, because region %s already exists: keep %s offline, and take it off "+
			"this host", s.node.Region.ID, s.recoveryKey)
	}
}

// checkPeers returns an error if the peers or the join secret cannot work.
func checkPeers(cfg *config.Config) error {
	peers := cfg.ClusterPeers()
	host, _, _ := net.SplitHostPort(cfg.Advertised()) // validated when the configuration was loaded
	_, apiPort, _ := net.SplitHostPort(cfg.Listen.API.Address)
	if api := net.JoinHostPort(host, apiPort); slices.Contains(peers, api) {
		return clierr.UsageError("--peers has %s, this host's API port: give each peer's cluster port, here %s",
			api, cfg.Advertised())
	}
	if cfg.Cluster.JoinSecret == "" {
		if len(peers) > 1 {
			return clierr.UsageError("--peers needs --join-secret FILE, with the same secret on every host; create one " +
				"with: meridian cluster secret generate FILE")
		}
		return nil
	}
	if path, isFile := cfg.Cluster.JoinSecret.File(); isFile {
		if info, err := os.Stat(path); err == nil && !info.Mode().IsRegular() {
			return clierr.UsageError("--join-secret: %s must be a regular file, because members read it again at each "+
				"join", path)
		}
	}
	if _, err := cfg.Cluster.JoinSecret.ReadJoinSecret(); err != nil {
		return clierr.UsageError("--join-secret: %w", err)
	}
	return nil
}

// createNode joins or founds the region, and writes the new node's files.
func (s *starter) createNode(ctx context.Context) error {
	settings, err := s.regionSettings()
	if err != nil {
		return err
	}
	if _, isSet := os.LookupEnv(config.EnvPrefix + "BACKUPS__TO"); isSet { // even if empty, as with the Helm chart
		settings = slices.DeleteFunc(settings, func(setting string) bool { return setting == defaultBackups })
	}
	draft, err := s.buildConfig(s.hostName(), settings...)
	if err != nil {
		return err
	}
	cfg := &draft.Config
	if node.CheckUnused(cfg.Node.Data) != nil {
		return errors.New(s.describeOrphanedData(cfg.Node.Data))
	}
	if err := cmp.Or(checkPeers(cfg), s.checkNewRecoveryKey(cfg), s.checkStartable(cfg)); err != nil {
		return err
	}
	release, err := s.lockStaging()
	if err != nil {
		return err
	}
	defer release()
	req, err := s.buildRequest(ctx, draft)
	if err != nil {
		return err
	}
	defer req.nodeKey.Close()
	search, err := s.newSearch(cfg, req)
	if err != nil {
		return err
	}
	response, err := s.findRegion(ctx, search, cfg)
	if err != nil {
		return err
	}
	if response != nil {
		s.replaces = response.Replaces
		if err := s.installNode(ctx, req, response); err != nil {
			return err
		}
		s.warnIfRecoveryKeyIsLeft()
		return nil
	}
	s.founded = true
	founding := join.Founding{Peers: search.Status.Peers}
	if cfg.Cluster.JoinSecret != "" {
		founding.JoinSecret = search.Secret.Verifier()
	}
	return s.bootstrap(ctx, draft, func(ctx context.Context, c node.Config, nodeKey, apiKey crypto.PublicKey) error {
		return node.BootstrapUnattended(ctx, c, nodeKey, apiKey, founding)
	})
}

// findOrphanedData returns a directory with a node's data next to the default data directory, or "" if there is none or
// the operator has put the data elsewhere. On a host without a configuration, that data may be all that is left of a
// region. It may also belong to another node of the machine, so it must not prevent joining.
func (s *starter) findOrphanedData(cfg *config.Config) string {
	parent := filepath.Dir(s.dataDir(cfg.Node.ID))
	if !filepath.IsAbs(parent) {
		parent = filepath.Join(s.dir, parent)
	}
	if parent != filepath.Dir(cfg.Node.Data) {
		return ""
	}
	siblings, _ := fs.Glob(os.DirFS(parent), "*") // fails only for a malformed pattern
	for _, name := range siblings {
		if dir := filepath.Join(parent, name); node.CheckUnused(dir) != nil {
			return dir
		}
	}
	return ""
}

func (s *starter) describeOrphanedData(dir string) string {
	return fmt.Sprintf("%s contains a node's data, but %s has no configuration for it: put the node's files back, "+
		"move the data away, or choose another place with --set node.data=DIR", dir, s.dir)
}

const joinOnlyAdvice = "--join-only (the chart's value regionExists) says that the region exists. Restore a backup, " +
	"or keep applications away, rebuild the region without that setting, and rejoin its partner. See " + kubernetesPage

const kubernetesPage = "docs/operations/kubernetes.md"

// newSearch returns the search for the region of a host without data.
func (s *starter) newSearch(cfg *config.Config, req *joinRequest) (search *join.Starter, err error) {
	search = &join.Starter{
		Host:    join.Host{Certificate: req.node.tlsCert, Dial: transport.Dial},
		Request: req.request,
		Status: join.PeerStatus{
			Region:   s.region,
			Account:  s.account,
			Address:  cfg.Advertised(),
			Peers:    cfg.ClusterPeers(),
			Evidence: s.evidenceOfRegion(cfg),
			JoinOnly: s.joinOnly,
		},
	}
	if s.joinOnly {
		search.Status.Evidence = strings.TrimSuffix(joinOnlyAdvice+". "+search.Status.Evidence, ". ")
	}
	if cfg.Cluster.JoinSecret != "" {
		search.Secret, err = cfg.Cluster.JoinSecret.ReadJoinSecret()
	}
	return search, err
}

// evidenceOfRegion returns a sentence that says why the region must have existed before and what to do, or "" if
// nothing on this host shows that. A backup directory that cannot be read counts as evidence, which prevents founding
// but not joining.
func (s *starter) evidenceOfRegion(cfg *config.Config) string {
	switch evidence, err := evidenceInBackups(cfg.Backups.To, s.region); {
	case err != nil:
		return fmt.Sprintf("backups.to may hold backups of the region, but cannot be read: %v", err)
	case evidence != "":
		return evidence + ". Restore it with `meridian backup restore`, or move the region's files out of that " +
			"directory to create a new region"
	}
	if s.node != nil {
		return fmt.Sprintf("%s describes a node of region %s, whose data is missing from %s. Mount the data, restore "+
			"the region with `meridian backup restore`, or move %s away to create a new region",
			s.configFile, s.node.Region.ID, s.node.Node.Data, s.dir)
	}
	if dir := s.findOrphanedData(cfg); dir != "" {
		return s.describeOrphanedData(dir)
	}
	return ""
}

// evidenceInBackups returns a sentence that names a file of the region in dir, or "" if there is no such file.
func evidenceInBackups(dir, region string) (string, error) {
	if dir == "" {
		return "", nil
	}
	file, err := backup.Dir(dir).FindBackup(region)
	if file == "" {
		return "", err
	}
	return file + " shows that the region has existed", err
}

// findRegion runs the search. Meanwhile it responds to health checks, and prints each new reason for waiting.
func (s *starter) findRegion(ctx context.Context, search *join.Starter, cfg *config.Config) (*join.Response, error) {
	signal.Ignore(syscall.SIGPIPE) // as in the server, because the wait has no limit
	opsListener, err := transport.Listen("tcp", cfg.Listen.Ops.Address)
	if err != nil {
		return nil, err
	}
	probes := startWaitingProbes(opsListener)
	defer probes.Close()
	search.OnWait = func(reason string) {
		probes.setReason(reason)
		s.Warn("waiting: %s", reason)
	}
	search.Listener, err = transport.Listen("tcp", cfg.Listen.Cluster.Address)
	if err != nil {
		return nil, err
	}
	return search.Run(ctx)
}

// serve runs the node until it stops, and prints the result once the node is ready. Unlike init and join, it never
// gives up on a node that is waiting for others.
func (s *starter) serve(ctx context.Context) error {
	s.warnAboutUnusedSecrets()
	if s.noStart {
		return s.printResult()
	}
	overrides, err := s.overrides()
	if err != nil {
		return err
	}
	ctx, cancel := context.WithCancel(ctx)
	var reporter sync.WaitGroup
	var errReport error
	reporter.Go(func() {
		for ctx.Err() == nil {
			if s.waitUntilReady(ctx) == nil { // the server logs the reasons
				errReport = cmp.Or(s.storePendingConfig(), s.printResult())
				return
			}
		}
	})
	err = s.server(ctx, target.ConfigFlags{File: s.configFile, Set: slices.Concat(overrides, s.runtime.Set)}, s.Err)
	cancel()
	reporter.Wait()
	return cmp.Or(err, errReport)
}

func (s *starter) storePendingConfig() error {
	if s.pendingConfig == nil {
		return nil
	}
	return s.writeConfig(s.pendingConfig)
}

func (s *starter) printResult() error {
	view := s.view()
	view.Replaces = s.replaces
	if s.founded && !s.noStart {
		view.Key = protocol.FirstAlias
	}
	return s.Value(view, func(w io.Writer) {
		if s.Quiet {
			fmt.Fprintln(w, view.Node)
			return
		}
		view.write(w, s.dir)
		if s.founded {
			view.writeKeyAdvice(w)
		}
	})
}
