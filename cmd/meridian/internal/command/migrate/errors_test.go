package migrate

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"io"
	"net"
	"net/http"
	"net/http/httptest"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/spf13/cobra"

	"meridian/cluster/api/client"
	"meridian/cmd/meridian/internal/cli/clierr"
	"meridian/cmd/meridian/internal/cli/cliout"
	"meridian/cmd/meridian/internal/migrate/journal"
	"meridian/cmd/meridian/internal/migrate/remote"
	"meridian/cmd/meridian/internal/migrate/runfile"
	"meridian/cmd/meridian/internal/migrate/undo"
)

// Whichever the way, a region that does not answer ends a command with exit code 5 and the addresses that were asked.
func TestMigrateWithoutARegion(t *testing.T) {
	l, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	address := "http://" + l.Addr().String()
	if err := l.Close(); err != nil {
		t.Fatal(err)
	}
	file := writeRegions(t, address)
	for _, way := range []string{"native", "standard", "skip-key"} {
		f := methodFlags{regions: regionFlags{regionsFile: file, from: "cn-a", to: "cn-b", signature: "v3", timeout: time.Second, startTimeout: 100 * time.Millisecond}}
		switch way {
		case "standard":
			f.transport = "alias/transport"
		case "skip-key":
			f.allowPlaintext, f.skip = true, []string{"alias/old"}
		}
		_, err := f.open(t.Context(), &cobra.Command{}, &cliout.Printer{Err: io.Discard})
		if err == nil || clierr.ExitCode(err) != clierr.ExitUnavailable || !strings.Contains(err.Error(), "region cn-a did not respond") || !strings.Contains(err.Error(), "tried "+address) {
			t.Errorf("%s: open() returned %v; "+
				`want exit code clierr.ExitUnavailable and an error that contains "region cn-a did not respond" and `+
				"%q", way, err, "tried "+address)
		}
	}
}

// An error of a call says which region it is of, and where its access key came from.
func TestMigrateErrorsNameTheRegion(t *testing.T) {
	f := &regionFlags{keySources: map[string]string{"cn-a": "the file of regions", "cn-b": "profile b"}}
	refused := &client.Error{Code: "InvalidAccessKeyId.NotFound", Status: 404, Endpoint: "https://h:1"}
	err := f.callError(fmt.Errorf("reading: %w", &remote.RegionError{Region: "cn-b", Err: refused}))
	if want := "cn-b does not know the access key (from profile b). Check the key and the endpoint https://h:1"; err.Error() != want || clierr.ExitCode(err) != clierr.ExitDenied {
		t.Errorf("%v, want %s", err, want)
	}
	if err := f.callError(&remote.RegionError{Region: "cn-a", Err: context.Canceled}); clierr.ExitCode(err) != clierr.ExitInterrupted {
		t.Errorf("callError() returned %v; want exit code clierr.ExitInterrupted", err)
	}
	noResponse := &remote.NoResponseError{Region: "cn-a", Endpoints: []string{"https://h"}, Waited: 30 * time.Second}
	if err := f.callError(noResponse); clierr.ExitCode(err) != clierr.ExitUnavailable || strings.Contains(err.Error(), "last error") {
		t.Errorf("callError() returned %v; "+
			`want exit code clierr.ExitUnavailable and the error not to contain "last error"`, err)
	}
	noResponse.Last = &client.TransportError{Endpoint: "https://h", Err: errors.New("connection refused")}
	if err := f.callError(noResponse); !strings.Contains(err.Error(), "; last error: https://h: connection refused. Check") || !strings.Contains(err.Error(), "the endpoint has no port") {
		t.Errorf("callError() returned %v; "+
			`want an error that contains "; last error: https://h: connection refused. Check" and "the endpoint has `+
			`no port"`, err)
	}
}

// Who waits for a region is told, unless nothing is to be told.
func TestTellOfSilence(t *testing.T) {
	var said bytes.Buffer
	tell := warnUnresponsive(&cliout.Printer{Err: &said})
	tell(&remote.NoResponseError{Region: "cn-a", Last: errors.New("https://h:1: refused\x1b")})
	tell(&remote.NoResponseError{Region: "cn-b"})
	if want := "region cn-a is not responding, retrying: https://h:1: refused\\u001b\nregion cn-b is not responding, retrying\n"; said.String() != want {
		t.Errorf("said = %q; want %q", said.String(), want)
	}
	if warnUnresponsive(&cliout.Printer{Err: &said, PrinterFlags: cliout.PrinterFlags{Quiet: true}}) != nil {
		t.Error("it is told where nothing is to be")
	}
}

// A region that has answered does not hold for as long as a row what is asked before any.
func TestMigrateWithoutAnAnswerAtTheStart(t *testing.T) {
	node := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		if r.Header.Get("x-acs-action") != "DescribeKey" {
			w.WriteHeader(http.StatusServiceUnavailable)
			return
		}
		_, _ = w.Write([]byte(`{"KeyMetadata":{"KeyId":"k"}}`)) // whoever reads it finds out if it is cut off
	}))
	defer node.Close()
	f := methodFlags{transport: "alias/transport", regions: regionFlags{
		regionsFile: writeRegions(t, node.URL), from: "cn-a", to: "cn-b", signature: "v3", timeout: time.Minute, startTimeout: 500 * time.Millisecond,
	}}
	if _, err := f.open(t.Context(), &cobra.Command{}, &cliout.Printer{Err: io.Discard}); err == nil || clierr.ExitCode(err) != clierr.ExitUnavailable {
		t.Errorf("open() returned %v; want an error and exit code clierr.ExitUnavailable", err)
	}
}

// A run at which another process is was not begun by this command, so it says nothing of rows, and is a usage error.
func TestRunInUse(t *testing.T) {
	f := &runFlags{resultFlags: resultFlags{out: "out"}}
	for _, in := range []error{runfile.ErrInUse, runfile.ErrOutputInUse, runfile.ErrDirInUse} {
		err := f.report(f.output.Printer(&cobra.Command{}), journal.MethodNative, journal.Checkpoint{Rows: 5}, fmt.Errorf("out.journal: %w", in))
		if clierr.ExitCode(err) != clierr.ExitUsage || err.Error() != "out.journal: "+in.Error() {
			t.Errorf(`%v, exit code %d; want exit code clierr.ExitUsage and the error "out.journal: "+in.Error()`,
				err, clierr.ExitCode(err))
		}
	}
	if err := rollbackError(&undo.Result{}, runfile.ErrInUse); clierr.ExitCode(err) != clierr.ExitUsage {
		t.Errorf("rollback: %v, exit code %d; want exit code clierr.ExitUsage", err, clierr.ExitCode(err))
	}
}

// writeRegions writes a file of two regions with one node.
func writeRegions(t *testing.T, address string) string {
	t.Helper()
	file := filepath.Join(t.TempDir(), "regions.yaml")
	text := "regions:\n"
	for _, id := range []string{"cn-a", "cn-b"} {
		text += fmt.Sprintf("  - {id: %s, endpoints: ['%s'], access_key_id: id, access_key_secret: not-a-secret-of-anybody}\n", id, address)
	}
	if err := os.WriteFile(file, []byte(text), 0o600); err != nil {
		t.Fatal(err)
	}
	return file
}
