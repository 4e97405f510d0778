package cli

import (
	"context"
	"errors"
	"fmt"
	"net/http"
	"net/http/httptest"
	"strings"
	"testing"

	"github.com/spf13/cobra"

	"meridian/cluster/protocol"
	"meridian/cmd/meridian/internal/cli/clierr"
	"meridian/cmd/meridian/internal/cli/clitest"
)

// A response header reports that a write has not yet reached the partner region, west. The command must still print its
// result, and warn once, even with --quiet. If the write revokes access, the command must also exit with
// ExitUnavailable, unless it has failed for another reason.
//
// To produce the header, the test sends its value as the write's Description parameter, which the fake node echoes.
func TestPendingWritesAreReportedAfterTheResult(t *testing.T) {
	const revocation = "west" + protocol.PendingRevocation
	ownFailure := clierr.Fail(clierr.ExitDenied, errors.New("denied"))
	for _, test := range []struct {
		name       string
		headers    []string // the header's value in the response to each of the command's writes
		commandErr error
		wantCode   int
		wantStderr string
	}{
		{"delivered", []string{""}, nil, clierr.ExitOK, ""},
		{"pending", []string{"west", "west"}, nil, clierr.ExitOK, "Warning: the change is made here, but is pending in west"},
		{"revocation", []string{revocation, "west", ""}, nil, clierr.ExitUnavailable, "may still allow"},
		{"revocation and failure", []string{revocation}, ownFailure, clierr.ExitDenied, "may still allow"},
	} {
		t.Run(test.name, func(t *testing.T) {
			node := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
				w.Header().Set(protocol.HeaderPending, r.FormValue("Description"))
				fmt.Fprint(w, "{}")
			}))
			defer node.Close()
			clitest.Isolate(t)
			t.Setenv("ALIBABA_CLOUD_ACCESS_KEY_ID", "id")
			t.Setenv("ALIBABA_CLOUD_ACCESS_KEY_SECRET", "secret")
			var v APICommand
			c := &cobra.Command{SilenceErrors: true, SilenceUsage: true}
			v.AddTo(c)
			c.RunE = v.Run(func(ctx context.Context, s *Session, _ []string) error {
				for _, header := range test.headers {
					if _, err := s.WithReason("test").UpdateKeyDescription(ctx, "key", header); err != nil {
						return err
					}
				}
				fmt.Fprint(s.Out, "result")
				return test.commandErr
			})
			var stdout, stderr strings.Builder
			c.SetArgs([]string{"--endpoint", node.URL, "--quiet"})
			c.SetOut(&stdout)
			c.SetErr(&stderr)

			if code := ReportError(&stderr, c.Execute()); code != test.wantCode || stdout.String() != "result" {
				t.Errorf("got exit code %d and the output %q, want %d and the result", code, &stdout, test.wantCode)
			}
			got := stderr.String()
			if !strings.Contains(got, test.wantStderr) || strings.Count(got, "made here") != min(1, len(test.wantStderr)) {
				t.Errorf("stderr is %q, want one message with %q", got, test.wantStderr)
			}
		})
	}
}
