package e2e

import (
	"errors"
	"os/exec"
	"regexp"
	"slices"
	"strings"
	"time"

	"github.com/rogpeppe/go-internal/testscript"

	"meridian/cmd/meridian/internal/command"
)

// rehearse is a script command that compares a dry run with the real command: rehearse DENIED,... PERMITTED ARGUMENT...
//
// DENIED and PERMITTED are callers. A caller other than root has its environment in NAME.env. For each denied caller,
// the dry run and the real command must fail with the same exit code.
//
// For the permitted caller, the dry run must succeed without a write in any of $REGIONS, and then the real command must
// succeed. Both must print the name of their region. "-" stands for no permitted caller.
func rehearse(ts *testscript.TestScript, _ bool, args []string) {
	denied := strings.Split(args[0], ",")
	permitted := args[1]
	dry, real := dryAndReal(ts, args[2:])
	for _, caller := range denied {
		dryCode := runAs(ts, caller, dry)
		if realCode := runAs(ts, caller, real); dryCode != realCode || realCode == 0 {
			ts.Fatalf("as %s, the dry run exits with %d and the real command with %d; want the same failure",
				caller, dryCode, realCode)
		}
	}
	if permitted == "-" {
		return
	}
	started := time.Now()
	if code := runAs(ts, permitted, dry); code != 0 || strings.Contains(ts.ReadFile("stderr"), "did not check") {
		ts.Fatalf("as %s, the dry run exits with %d; want it checked, and 0", permitted, code)
	}
	wantRegionNamed(ts, dry)
	if count := countWrites(ts, started); count > 0 {
		ts.Fatalf("the dry run has made %d writes", count)
	}
	if code := runAs(ts, permitted, real); code != 0 {
		ts.Fatalf("as %s, the real command exits with %d; want 0", permitted, code)
	}
	if !slices.Contains(cryptographicCommands, real[0]) {
		wantRegionNamed(ts, real)
	}
	// The check that the dry run writes nothing would be worthless if countWrites never saw a write. So check that it
	// sees the write of the real command. Once for each value of $REGIONS is enough.
	if ts.Getenv("COUNTED_REGIONS") != ts.Getenv("REGIONS") {
		if countWrites(ts, started) == 0 {
			ts.Fatalf("the audit logs show no write of the real command")
		}
		ts.Setenv("COUNTED_REGIONS", ts.Getenv("REGIONS"))
	}
}

// cryptographicCommands have a dry run, but change no region.
var cryptographicCommands = []string{"encrypt", "decrypt", "reencrypt", "file", "datakey", "sign", "mac"}

// wantRegionNamed checks that the last command printed its region on stderr. That region is the value of --region, or
// else the first one in $REGIONS. With --quiet, the command must not print it.
func wantRegionNamed(ts *testscript.TestScript, args []string) {
	region := strings.Fields(ts.Getenv("REGIONS"))[0]
	if i := slices.Index(args, "--region"); i >= 0 {
		region = args[i+1]
	}
	isNamed := regexp.MustCompile(`(?m)^Regions?: .*` + region).MatchString(ts.ReadFile("stderr"))
	if want := !slices.Contains(args, "--quiet"); isNamed != want {
		ts.Fatalf("stderr names the region %s: got %t, want %t", region, isNamed, want)
	}
}

// dryAndReal returns the arguments of the dry run and of the confirmed real command.
func dryAndReal(ts *testscript.TestScript, args []string) (dry, real []string) {
	c, _, err := command.NewRoot().Find(args)
	ts.Check(err)
	if c.CommandPath() == "meridian migrate plan" {
		return args, slices.Concat([]string{"migrate", "run", "--restart", "--out", "moved.jsonl"}, args[2:])
	}
	real = args
	if c.Flags().Lookup("reason") != nil {
		real = slices.Concat(args, []string{"--yes", "--reason", "test"})
	}
	return slices.Concat(args, []string{"--dry-run"}), real
}

// runAs runs meridian as a caller, and returns the exit code.
func runAs(ts *testscript.TestScript, caller string, args []string) int {
	ts.Logf("as %s: %s", caller, strings.Join(args, " "))
	script := `exec meridian "$@"`
	if caller != "root" {
		script = "set -a; . ./" + caller + ".env; MERIDIAN_DEV_FILE=none; MERIDIAN_DIR=none; " + script
	}
	err := ts.Exec("sh", append([]string{"-c", script, "sh"}, args...)...)
	// A panic has the same exit code as a usage error, so only stderr tells them apart.
	if strings.Contains(ts.ReadFile("stderr"), "panic:") {
		ts.Fatalf("the command has panicked")
	}
	if exit, ok := errors.AsType[*exec.ExitError](err); ok {
		return exit.ExitCode()
	}
	ts.Check(err)
	return 0
}

// countWrites returns the number of writes in the audit logs of $REGIONS since a time, without those that the regions
// make by themselves.
func countWrites(ts *testscript.TestScript, since time.Time) (count int) {
	for region := range strings.FieldsSeq(ts.Getenv("REGIONS")) {
		ts.Check(ts.Exec("meridian", "audit", "search", "--file", "changes", "--output", "jsonl", "--region", region,
			"--since", since.Format(time.RFC3339Nano)))
		for record := range strings.Lines(ts.ReadFile("stdout")) {
			isRequested := !strings.Contains(record, `"SyncKeys"`) && !strings.Contains(record, `"who":"meridian"`)
			if isRequested && strings.Contains(record, `"begun"`) {
				count++
			}
		}
	}
	return count
}
