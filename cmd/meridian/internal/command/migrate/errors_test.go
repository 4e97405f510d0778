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
	"meridian/cluster/migrate/journal"
	"meridian/cluster/migrate/remote"
	"meridian/cluster/migrate/runfile"
	"meridian/cluster/migrate/undo"
	"meridian/cmd/meridian/internal/cli/clierr"
	"meridian/cmd/meridian/internal/cli/cliout"
)

// With any transfer method, an unreachable region makes the command exit with code 5 and list the addresses tried.
func TestUnreachableRegionIsReportedWithItsAddresses(t *testing.T) {
	l, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	address := "http://" + l.Addr().String()
	if err := l.Close(); err != nil {
		t.Fatal(err)
	}
	file := writeRegions(t, address)
	for _, method := range []string{"native", "standard", "skip-key"} {
		f := methodFlags{regions: regionFlags{
			regionsFile: file, from: "cn-a", to: "cn-b", signature: "v3", timeout: time.Second, startTimeout: 100 * time.Millisecond,
		}}
		switch method {
		case "standard":
			f.transport = "alias/transport"
		case "skip-key":
			f.allowPlaintext, f.skip = true, []string{"alias/old"}
		}
		_, err := f.open(t.Context(), &cobra.Command{}, &cliout.Printer{Err: io.Discard})
		if err == nil || clierr.ExitCode(err) != clierr.ExitUnavailable {
			t.Fatalf("%s: got %v, want exit code 5", method, err)
		}
		for _, want := range []string{"region cn-a did not respond", "tried " + address} {
			if !strings.Contains(err.Error(), want) {
				t.Errorf("%s: the error is %q, want it to contain %q", method, err, want)
			}
		}
	}
}

// The error of a call names its region, and has an exit code and advice that fit the cause.
func TestMigrateErrorsNameTheRegion(t *testing.T) {
	f := &regionFlags{keySources: map[string]string{"cn-a": "the file of regions", "cn-b": "profile b"}}
	t.Run("unknown access key", func(t *testing.T) {
		unknownKey := &client.Error{Code: "InvalidAccessKeyId.NotFound", Status: 404, Endpoint: "https://h:1"}
		err := f.callError(fmt.Errorf("reading: %w", &remote.RegionError{Region: "cn-b", Err: unknownKey}))
		const want = "cn-b does not know the access key (from profile b). Check the key and the endpoint https://h:1"
		if err.Error() != want || clierr.ExitCode(err) != clierr.ExitDenied {
			t.Errorf("got %q with exit code %d, want the denial %q", err, clierr.ExitCode(err), want)
		}
	})
	t.Run("interrupted", func(t *testing.T) {
		err := f.callError(&remote.RegionError{Region: "cn-a", Err: context.Canceled})
		if got := clierr.ExitCode(err); got != clierr.ExitInterrupted {
			t.Errorf("got %q with exit code %d, want %d", err, got, clierr.ExitInterrupted)
		}
	})
	noResponse := remote.NoResponseError{Region: "cn-a", Endpoints: []string{"https://h"}, Waited: 30 * time.Second}
	t.Run("timeout", func(t *testing.T) {
		err := f.callError(&noResponse)
		if clierr.ExitCode(err) != clierr.ExitUnavailable || strings.Contains(err.Error(), "last error") {
			t.Errorf("got %q with exit code %d, want an outage without a last error", err, clierr.ExitCode(err))
		}
	})
	t.Run("connection refused", func(t *testing.T) {
		refused := noResponse
		refused.Last = &client.TransportError{Endpoint: "https://h", Err: errors.New("connection refused")}
		err := f.callError(&refused)
		for _, want := range []string{"; last error: https://h: connection refused. Check", "the endpoint has no port"} {
			if !strings.Contains(err.Error(), want) {
				t.Errorf("the error is %q, want it to contain %q", err, want)
			}
		}
	})
}

func TestUnresponsiveRegionCausesAWarningUnlessQuiet(t *testing.T) {
	var stderr bytes.Buffer
	warn := warnUnresponsive(&cliout.Printer{Err: &stderr})
	warn(&remote.NoResponseError{Region: "cn-a", Last: errors.New("https://h:1: refused\x1b")})
	warn(&remote.NoResponseError{Region: "cn-b"})
	const want = "region cn-a is not responding, retrying: https://h:1: refused\\u001b\nregion cn-b is not responding, retrying\n"
	if stderr.String() != want {
		t.Errorf("stderr is %q, want %q", stderr.String(), want)
	}
	if warnUnresponsive(&cliout.Printer{Err: &stderr, PrinterFlags: cliout.PrinterFlags{Quiet: true}}) != nil {
		t.Error("warnings are enabled despite --quiet")
	}
}

// The region responds to DescribeKey, but returns 503 for every later call of the migration's set-up. The set-up must
// still give up after the start timeout of 500 ms, and report the region as unavailable.
func TestStartTimeoutCoversTheWholeSetUp(t *testing.T) {
	node := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		if r.Header.Get("x-acs-action") != "DescribeKey" {
			w.WriteHeader(http.StatusServiceUnavailable)
			return
		}
		_, _ = w.Write([]byte(`{"KeyMetadata":{"KeyId":"k"}}`)) // If this write fails, the client's call fails too.
	}))
	defer node.Close()
	f := methodFlags{transport: "alias/transport", regions: regionFlags{
		regionsFile: writeRegions(t, node.URL), from: "cn-a", to: "cn-b", signature: "v3",
		timeout: time.Minute, startTimeout: 500 * time.Millisecond,
	}}
	_, err := f.open(t.Context(), &cobra.Command{}, &cliout.Printer{Err: io.Discard})
	if err == nil || clierr.ExitCode(err) != clierr.ExitUnavailable {
		t.Errorf("got %v, want exit code 5", err)
	}
}

// If another process holds the run's lock, the command fails with a usage error that reports no row counts.
func TestRunInUse(t *testing.T) {
	f := &runFlags{resultFlags: resultFlags{out: "out"}}
	for _, in := range []error{runfile.ErrInUse, runfile.ErrOutputInUse, runfile.ErrDirInUse} {
		inUse := fmt.Errorf("out.journal: %w", in)
		err := f.report(f.output.Printer(&cobra.Command{}), journal.MethodNative, journal.Checkpoint{Rows: 5}, inUse)
		if clierr.ExitCode(err) != clierr.ExitUsage || err.Error() != "out.journal: "+in.Error() {
			t.Errorf("got %q with exit code %d, want the usage error %q", err, clierr.ExitCode(err), inUse)
		}
	}
	if err := rollbackError(&undo.Result{}, runfile.ErrInUse); clierr.ExitCode(err) != clierr.ExitUsage {
		t.Errorf("rollback: %v, exit code %d; want a usage error", err, clierr.ExitCode(err))
	}
}

// writeRegions writes a regions file in which cn-a and cn-b both have the given address.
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
