package transcripts

import (
	"bytes"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"os"
	"path/filepath"
	"strconv"
	"strings"
	"time"

	"meridian/cluster/access/oidc/oidctest"
	"meridian/cluster/protocol"
	"meridian/cmd/meridian/internal/cli/clitest"
)

// builtin runs a command other than meridian. A failure ends the test.
func (s *shell) builtin(name string, args []string, out io.Writer) {
	switch name {
	case "regions": // regions COUNT [PATH=VALUE...] starts regions of one node. Commands run on the host of the first.
		count, err := strconv.Atoi(args[0])
		check(s.t, err)
		s.startRegions(count, args[1:])
	case "stop": // stop REGION
		s.regions[args[0]].stop()
	case "start": // start REGION
		s.regions[args[0]].start()
		s.regions[args[0]].waitUntilReady()
	case "deny": // deny REGION ACTION rejects the next such request before it reaches the server.
		s.regions[args[0]].denied.Store(args[1], true)
	case "ports": // ports NAME defines $NAME as the first of three free ports.
		s.names.values["$"+args[0]] = strconv.Itoa(reservePorts(s.t))
	case "kill": // kill stops all commands that run in the background.
		s.stopNodes()
	case "export": // export NAME VALUE sets an environment variable.
		s.t.Setenv(args[0], args[1])
	case "jwks": // jwks ID prints a key set with a new key.
		fmt.Fprintln(out, oidctest.KeySet(s.t, oidctest.NewKey(s.t, args[0])))
	case "provider": // provider CLAIMS starts the provider $ISSUER, which accepts every login, and prints its key set.
		key := oidctest.NewKey(s.t, "one")
		s.names.define("ISSUER", oidctest.NewProvider(s.t, key, func() string { return args[0] }).URL)
		fmt.Fprintln(out, oidctest.KeySet(s.t, key))
	case "echo": // echo LINE... prints each argument as a line.
		fmt.Fprintln(out, strings.Join(args, "\n"))
	case "cat": // cat FILE...
		for _, path := range args {
			_, err := out.Write(s.read(path))
			check(s.t, err)
		}
	case "until": // until TEXT FILE waits until the file contains the text.
		hasText := func() bool {
			data, err := os.ReadFile(args[1])
			return err == nil && bytes.Contains(data, []byte(args[0]))
		}
		if !clitest.Eventually(hasText) {
			s.t.Fatalf("%s does not contain %q", args[1], args[0])
		}
	case "synced": // synced waits until the host's region knows that neither region of its pair has pending changes.
		if !clitest.Eventually(s.isPairSynced) {
			s.t.Fatal("the pair still has pending changes")
		}
	case "cmp": // cmp FILE FILE
		fmt.Fprintln(out, "equal:", bytes.Equal(s.read(args[0]), s.read(args[1])))
	case "age": // age FILE sets the modification time to a day ago.
		check(s.t, os.Chtimes(args[0], time.Time{}, time.Now().Add(-24*time.Hour)))
	case "ls": // ls DIR prints the mode and the modification time of each file below DIR.
		s.list(args[0], out)
	default:
		s.t.Fatalf("unknown command %q", name)
	}
}

// isPairSynced runs a dry run of "region unpair", which makes the region ask its partner for a new report.
func (s *shell) isPairSynced() bool {
	var stdout, stderr bytes.Buffer
	args := []string{"region", "unpair", "--dry-run", "--output", "json"}
	if code := execute(s.t.Context(), args, strings.NewReader(""), &stdout, &stderr); code != 0 {
		s.t.Fatalf("the dry run of region unpair exited with code %d:\n%s", code, &stderr)
	}
	var result struct{ Undelivered, Missing protocol.PairBacklog }
	check(s.t, json.Unmarshal(stdout.Bytes(), &result))
	return result.Undelivered.Pending.Total() == 0 && result.Missing.Pending.Total() == 0
}

func (s *shell) list(dir string, out io.Writer) {
	check(s.t, filepath.WalkDir(dir, func(path string, entry fs.DirEntry, err error) error {
		if path != dir && errors.Is(err, fs.ErrNotExist) {
			return nil // A running server has removed or renamed the directory.
		}
		if err != nil || entry.IsDir() {
			return err
		}
		info, err := entry.Info()
		if errors.Is(err, fs.ErrNotExist) {
			return nil // A running server has removed or renamed the file.
		}
		if err == nil {
			fmt.Fprintln(out, info.Mode(), info.ModTime().UTC().Format(time.RFC3339), path)
		}
		return err
	}))
}
