package dev

import (
	"context"
	"errors"
	"fmt"
	"io"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"sync"
	"syscall"
	"time"

	"meridian/cluster/base/outfile"
	"meridian/cluster/protocol"
	"meridian/cmd/meridian/internal/cli/clierr"
	"meridian/cmd/meridian/internal/cli/cliout"
	"meridian/cmd/meridian/internal/devregion"
	"meridian/cmd/meridian/internal/target"
)

// defaultDevPort is the first of the consecutive ports that `meridian dev` uses.
const defaultDevPort = 9410

// devRun is one run of `meridian dev`. Only the goroutine that runs loop accesses its fields.
type devRun struct {
	*servers
	o        devOptions
	out, err io.Writer
	started  time.Time
	written  *target.ReadyFile // the last announcement; nil before the first
	devFile  string            // where it was written

	pairStatus protocol.PairStatus // at the start; zero without --pair

	readyIsStream bool // --ready-file names a pipe, a device or an open file
}

// runDev runs the regions until ctx is done or the child command exits. It deletes their data afterwards unless
// --persist is set.
func runDev(ctx context.Context, o devOptions, out, errOut io.Writer) (err error) {
	d := &devRun{o: o, out: out, err: errOut, started: time.Now()}
	if err := d.removeOldReadyFile(); err != nil {
		return err
	}
	dir := o.persist
	if dir == "" {
		dir, err = os.MkdirTemp("", "meridian-dev-")
		if err != nil {
			return err
		}
		defer func() { err = errors.Join(err, os.RemoveAll(dir)) }()
	}
	if err := d.prepare(dir); err != nil {
		return err
	}
	defer d.stop(d.err)
	if err := d.serve(ctx); err != nil {
		if ctx.Err() != nil {
			return clierr.Fail(clierr.ExitInterrupted, errors.New("stopped before the servers were ready"))
		}
		return err
	}
	defer d.unannounce()
	return d.loop(ctx)
}

// prepare sets up the directory and validates each node's configuration with the --set values.
func (d *devRun) prepare(dir string) error {
	port := d.o.port
	_, keptErr := os.Stat(filepath.Join(dir, "layout.json"))
	if port == 0 && d.o.readyFile == "" && len(d.o.command) == 0 && keptErr != nil {
		port = defaultDevPort
	}
	var args []string
	for _, s := range d.o.set {
		args = append(args, "--set", s)
	}
	options := devregion.Options{
		Dir: dir, Regions: d.o.regions, Nodes: d.o.nodes, Port: port, Hosts: d.o.hosts, AWS: true,
	}
	var err error
	d.servers, err = prepareServers(options, args...)
	if err != nil {
		return err
	}
	for _, n := range d.layout.Nodes() {
		flags := target.ConfigFlags{File: n.ConfigFile, Set: d.o.set}
		if _, err := flags.Load(); err != nil {
			return err
		}
	}
	return nil
}

// serve starts every server, waits until all can decrypt, links and pairs the regions, creates the demo keys, pins the
// transport keys, and announces the regions.
func (d *devRun) serve(ctx context.Context) error {
	ctx, cancel := context.WithTimeout(ctx, readyTimeout)
	defer cancel()
	if len(d.o.command) == 0 {
		if err := d.announceStart(); err != nil {
			return err
		}
		defer func() { _ = os.Remove(target.StartingDevFile()) }() // a leftover is harmless once this process has exited
	}
	if err := d.start(ctx); err != nil {
		return err
	}
	if err := d.link(ctx); err != nil {
		return err
	}
	if err := d.pair(ctx); err != nil {
		return err
	}
	keys := make([]demoKey, len(d.layout.Regions))
	for i, r := range d.layout.Regions {
		var err error
		keys[i], err = ensureDemoKey(ctx, r)
		if err != nil {
			return fmt.Errorf("region %s: alias/demo: %w", r.ID, err)
		}
	}
	if err := d.pinTransportKeys(ctx); err != nil {
		return err
	}
	if err := d.announce(); err != nil {
		return err
	}
	if len(d.o.command) == 0 {
		writeBanner(d.out, d.layout, keys, d.o, d.pairStatus.UnusableKeys, time.Since(d.started))
	}
	return nil
}

// announceStart tells `meridian health` that this instance is starting. It also removes a dev file that has this
// process's id, which an earlier run in the same container has left behind.
func (d *devRun) announceStart() error {
	old, err := target.ReadPrivateFile(target.SharedDevFile())
	if err == nil && old.PID == os.Getpid() {
		if err := os.Remove(target.SharedDevFile()); err != nil {
			return err
		}
	}
	f := &target.ReadyFile{PID: os.Getpid()}
	for _, r := range d.layout.Regions {
		f.Regions = append(f.Regions, target.ReadyRegion{ID: r.ID})
	}
	return f.WriteDevFile(target.StartingDevFile())
}

// announce writes the dev file and, with --ready-file, the ready file. It is called again whenever a server is
// restarted.
func (d *devRun) announce() error {
	f := &target.ReadyFile{PID: os.Getpid()}
	for _, r := range d.layout.Regions {
		region := target.ReadyRegion{
			ID: r.ID, Account: devregion.Account, CAFile: r.CAFile,
			AccessKeyID: devregion.AccessKeyID, AccessKeySecret: devregion.AccessKeySecret,
		}
		for _, n := range r.Nodes {
			region.Endpoints = append(region.Endpoints, n.Endpoint())
			region.HTTPEndpoints = append(region.HTTPEndpoints, n.HTTPEndpoint())
			region.Nodes = append(region.Nodes, target.ReadyNode{
				ID: n.ID, Endpoint: n.Endpoint(), Ops: n.OpsURL(), PID: d.running[n].PID(), Data: n.DataDir,
			})
		}
		f.Regions = append(f.Regions, region)
	}
	isFirst := d.written == nil
	d.written = f
	if d.devFile == "" {
		d.devFile = d.chooseDevFile()
	}
	if err := f.WriteDevFile(d.devFile); err != nil || d.o.readyFile == "" {
		return err
	}
	if d.readyIsStream && !isFirst { // the reader of a pipe may be gone, and opening it would block
		return nil
	}
	return f.Write(d.o.readyFile) // last, because a waiting script may run a command immediately
}

// removeOldReadyFile removes the ready file of an earlier run, which would direct a waiting script to dead servers. A
// symbolic link to it stays, and so does a stream.
func (d *devRun) removeOldReadyFile() error {
	if d.o.readyFile == "" {
		return nil
	}
	out, err := outfile.Resolve(d.o.readyFile)
	d.readyIsStream = out.IsStream()
	if err != nil || d.readyIsStream {
		return err
	}
	if err := os.Remove(out.Path()); !errors.Is(err, os.ErrNotExist) {
		return err
	}
	return nil
}

// chooseDevFile returns the path that this user's client commands search by default. It returns a path in the data
// directory instead if only the child command should find this instance, or, with a printed hint, if another running
// instance owns the default.
func (d *devRun) chooseDevFile() string {
	private := filepath.Join(d.layout.Dir, "dev.json")
	if len(d.o.command) > 0 {
		return private
	}
	shared := target.SharedDevFile()
	other, err := target.ReadPrivateFile(shared)
	if err != nil || !other.Alive() || other.PID == 0 || d.written.SameProcesses(other) {
		return shared
	}
	fmt.Fprintf(
		d.err,
		"Another dev instance is running, and meridian commands still use it by default. To use "+
			"this one:\n  export %s=%s\n",
		target.DevFileVariable, cliout.ShellQuote(private),
	)
	return private
}

// unannounce removes the dev file, so that client commands no longer find this instance.
func (d *devRun) unannounce() {
	if d.devFile == "" {
		return
	}
	if err := d.written.RemoveDevFile(d.devFile); err != nil {
		fmt.Fprintln(d.err, "meridian: "+err.Error())
	}
}

// loop starts the child command, if there is one, and runs until ctx is done or that command exits. It reports servers
// that die, and restarts them if --restart is set.
func (d *devRun) loop(ctx context.Context) error {
	ctx, cancel := context.WithCancel(ctx)
	var watchers sync.WaitGroup
	defer watchers.Wait()
	defer cancel()

	deaths := make(chan *devregion.Process)
	watch := func(p *devregion.Process) {
		watchers.Go(func() {
			select {
			case <-p.Done():
			case <-ctx.Done():
				return
			}
			select {
			case deaths <- p:
			case <-ctx.Done():
			}
		})
	}
	for _, p := range d.running {
		watch(p)
	}
	restarts := make(chan *devregion.Node)
	commandEnded := make(chan error, 1)
	if len(d.o.command) > 0 {
		if strings.EqualFold(target.Getenv("AWS_IGNORE_CONFIGURED_ENDPOINT_URLS"), "true") {
			fmt.Fprintln(d.err, "Warning: AWS_IGNORE_CONFIGURED_ENDPOINT_URLS is set, so AWS clients call AWS itself")
		}
		environ := commandEnviron(&d.written.Regions[0], d.devFile, d.o.aws)
		watchers.Go(func() { commandEnded <- runCommand(ctx, d.o.command, environ) })
	}
	for {
		select {
		case <-ctx.Done():
			if len(d.o.command) > 0 {
				return <-commandEnded
			}
			return nil
		case err := <-commandEnded:
			return err
		case p := <-deaths:
			d.reportDeath(p)
			if d.o.restart > 0 {
				watchers.Go(func() { sendAfter(ctx, d.o.restart, restarts, p.Node) })
			}
		case n := <-restarts:
			p, err := d.launcher.Start(n)
			if err != nil {
				fmt.Fprintln(d.err, "meridian: "+err.Error())
				watchers.Go(func() { sendAfter(ctx, d.o.restart, restarts, n) })
				continue
			}
			d.running[n] = p
			watch(p)
			fmt.Fprintf(d.err, "meridian: node %s restarted (pid %d)\n", n.ID, p.PID())
			if err := d.announce(); err != nil {
				fmt.Fprintln(d.err, "meridian: "+err.Error())
			}
		}
	}
}

// sendAfter sends n on a channel after a delay, unless ctx is done first.
func sendAfter(ctx context.Context, wait time.Duration, to chan<- *devregion.Node, n *devregion.Node) {
	timer := time.NewTimer(wait)
	defer timer.Stop()
	select {
	case <-timer.C:
	case <-ctx.Done():
		return
	}
	select {
	case to <- n:
	case <-ctx.Done():
	}
}

// runCommand runs a program with an environment and this process's standard streams, and returns its exit
// code as an error. When ctx is done the program gets SIGTERM, and SIGKILL a second later.
func runCommand(ctx context.Context, command, environ []string) error {
	cmd := exec.CommandContext(ctx, command[0], command[1:]...)
	cmd.Stdin = os.Stdin
	cmd.Stdout = os.Stdout
	cmd.Stderr = os.Stderr
	cmd.Env = environ
	cmd.Cancel = func() error { return cmd.Process.Signal(syscall.SIGTERM) }
	cmd.WaitDelay = time.Second
	err := cmd.Run()
	var exit *exec.ExitError
	switch {
	case err == nil:
		return nil
	case errors.As(err, &exit):
		return clierr.Fail(exitCode(exit), nil)
	case errors.Is(err, exec.ErrNotFound), errors.Is(err, os.ErrNotExist):
		return clierr.Fail(127, fmt.Errorf("%s: program not found", command[0]))
	}
	return err
}
