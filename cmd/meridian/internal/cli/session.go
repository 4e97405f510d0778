package cli

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"time"

	"github.com/spf13/cobra"

	"meridian/cluster/api/client"
	"meridian/cluster/api/protocol"
	"meridian/cmd/meridian/internal/cli/clierr"
	"meridian/cmd/meridian/internal/cli/cliout"
	"meridian/cmd/meridian/internal/cli/process"
)

// APICommand holds the flags that all commands that call the API share, and runs those commands in a Session.
type APICommand struct {
	Flags   ClientFlags
	Output  cliout.PrinterFlags
	Explain bool // --explain-api
}

// AddTo declares the shared flags on a command and its subcommands.
func (v *APICommand) AddTo(c *cobra.Command) {
	v.Flags.addTo(c, client.DefaultTimeout)
	v.Output.AddTo(c)
	c.PersistentFlags().BoolVar(&v.Explain, "explain-api", false,
		"print the signed requests instead of sending them")
}

// AddConnectionFlagsTo replaces AddTo for a command that runs as a service: it has no output flags and no
// --explain-api. timeout is the default of --timeout.
func (v *APICommand) AddConnectionFlagsTo(c *cobra.Command, timeout time.Duration) {
	v.Flags.addTo(c, timeout)
	v.Output.Format = "table"
}

// Session is the state of one run of a command that calls the API. Its request methods make up to maxThrottledAttempts
// attempts while the region throttles them, and convert errors with CallError. Under --explain-api, they print each
// request instead of sending it.
type Session struct {
	*cliout.Printer
	In              io.Reader
	Client          *client.Client
	Target          *Target
	Explain         bool   // --explain-api
	printedRequests *int   // how many requests --explain-api has printed; shared by copies
	account         string // the region's account id, once NativeKeyRef has fetched it
	probes          bool   // see Probe
}

// ErrExplained ends a command whose requests were printed instead of sent. Run treats it as success.
var ErrExplained = errors.New("explained")

// Placeholder returns the text that --explain-api prints in place of a value from an earlier response, such as "{KeyId
// of CreateKey}". Nothing is sent, so the real value does not exist.
func Placeholder(field, source string) string { return "{" + field + " of " + source + "}" }

// Run adapts do to cobra's RunE. It opens a session, closes it when do returns, and cancels the context on Ctrl-C or
// SIGTERM. ErrExplained counts as success. An error after an interrupt gets the exit code ExitInterrupted.
func (v *APICommand) Run(do func(ctx context.Context, s *Session, args []string) error) func(*cobra.Command, []string) error {
	return func(c *cobra.Command, args []string) error {
		ctx, stop := process.Interruptible(c.Context())
		defer stop()
		s, err := v.newSession(ctx, c)
		if err != nil {
			return err
		}
		defer s.Client.Close()
		err = do(ctx, s, args)
		if errors.Is(err, ErrExplained) {
			return nil
		}
		if err != nil && ctx.Err() != nil {
			if clierr.ExitCode(err) != clierr.ExitInterrupted {
				err = clierr.Fail(clierr.ExitInterrupted, fmt.Errorf("interrupted: %w", err))
			}
		}
		return err
	}
}

// newSession validates the flags, resolves the target and creates its client. The caller must close the client.
func (v *APICommand) newSession(ctx context.Context, c *cobra.Command) (*Session, error) {
	if err := v.Output.Check(c); err != nil {
		return nil, err
	}
	t, err := v.resolveTarget(ctx, c.InOrStdin())
	if err != nil {
		return nil, err
	}
	cl, err := client.New(t.Config)
	if err != nil {
		return nil, clierr.UsageError("%w", err)
	}
	return &Session{
		Printer:         v.Output.Printer(c),
		In:              c.InOrStdin(),
		Client:          cl,
		Target:          t,
		Explain:         v.Explain,
		printedRequests: new(int),
	}, nil
}

// Call is like Send for a command's last request, which may also be an action of Meridian's own API version. Under
// --explain-api, it returns ErrExplained to end the command.
func (s *Session) Call(ctx context.Context, action string, params map[string]string, out any) (client.Response, error) {
	send := s.Send
	if _, isOwn := protocol.LookupAction(protocol.MeridianVersion, action); isOwn {
		send = s.CallMeridian
	}
	resp, err := send(ctx, action, params, out)
	if err == nil && s.Explain {
		err = ErrExplained
	}
	return resp, err
}

// Send calls a KMS action and decodes the response into out, which may be nil. It wipes the Body of the response that
// it returns. Under --explain-api, it prints the request, does not change out, and returns no error.
func (s *Session) Send(ctx context.Context, action string, params map[string]string, out any) (client.Response, error) {
	params = s.markProbe(action, params)
	if s.Explain {
		return client.Response{}, s.printRequest(s.Client.Explain(action, params))
	}
	resp, err := retryThrottled(ctx, func() (client.Response, error) {
		return s.Client.Call(ctx, action, params, out)
	})
	clear(resp.Body) // it may contain a plaintext
	return resp, s.CallError(err, resp.Node)
}

// printRequest prints the result of one of the client's Explain methods, with a blank line between requests.
func (s *Session) printRequest(text string, err error) error {
	if err != nil {
		return err
	}
	if *s.printedRequests > 0 {
		text = "\n" + text
	}
	*s.printedRequests++
	_, err = io.WriteString(s.Out, text)
	return err
}

// CallError applies the function CallError with the session's access key source and the current time.
func (s *Session) CallError(err error, node string) error {
	return CallError(err, node, s.Target.KeySource, time.Now())
}

// WithTarget returns a copy of s with a new client for t. The caller closes that client.
func (s *Session) WithTarget(t *Target) (*Session, error) {
	cl, err := client.New(t.Config)
	if err != nil {
		return nil, clierr.UsageError("%w", err)
	}
	other := *s
	other.Client = cl
	other.Target = t
	other.account = ""
	return &other, nil
}

// isInteractive reports whether stdin or stdout is a terminal.
func (s *Session) isInteractive() bool { return cliout.IsTerminal(s.In) || cliout.IsTerminal(s.Out) }

// ResponseInfo identifies the response that a printed result came from. Results embed it.
type ResponseInfo struct {
	RequestID string `json:"request_id"`
	Region    string `json:"region,omitempty"`
	Node      string `json:"node,omitempty"`
	Index     uint64 `json:"index,omitempty"` // for --min-index
}

// NewResponseInfo returns the ResponseInfo of r.
func NewResponseInfo(r client.Response) ResponseInfo {
	return ResponseInfo{RequestID: r.RequestID, Region: r.Region, Node: r.Node, Index: r.Index}
}

// CallMeridian is like Send for an action of Meridian's own API version.
func (s *Session) CallMeridian(
	ctx context.Context, action string, params map[string]string, out any,
) (client.Response, error) {
	return s.callVersion(ctx, client.MeridianVersion, action, params, out)
}

// CallRAM is like Send for an action of the RAM API.
func (s *Session) CallRAM(
	ctx context.Context, action string, params map[string]string, out any,
) (client.Response, error) {
	return s.callVersion(ctx, client.RAMVersion, action, params, out)
}

// callVersion calls an action of the given API version, retries if the call is throttled, and decodes the response into
// out. The raw body is wiped before it returns. With --explain it prints the request instead of sending it.
func (s *Session) callVersion(
	ctx context.Context, version, action string, params map[string]string, out any,
) (client.Response, error) {
	params = s.markProbe(action, params)
	if s.Explain {
		return client.Response{}, s.printRequest(s.Client.ExplainVersion(version, action, params))
	}
	resp, err := retryThrottled(ctx, func() (client.Response, error) {
		return s.Client.CallVersion(ctx, version, action, params, out)
	})
	clear(resp.Body) // it may contain an access key secret
	return resp, s.CallError(err, resp.Node)
}

// SendRows is like CallMeridian for an action whose request body is batch rows.
func (s *Session) SendRows(
	ctx context.Context, action string, params map[string]string, rows []byte, out any,
) (client.Response, error) {
	if s.Explain {
		return client.Response{}, s.printRequest(s.Client.ExplainRows(action, params))
	}
	resp, err := retryThrottled(ctx, func() (client.Response, error) {
		return s.Client.SendRows(ctx, action, params, rows, out)
	})
	return resp, s.CallError(err, resp.Node)
}

// Download is like CallMeridian, but returns the response body as a stream, which the caller must close. Under
// --explain-api, it returns ErrExplained.
func (s *Session) Download(ctx context.Context, action string, params map[string]string) (io.ReadCloser, error) {
	if s.Explain {
		return nil, cmp.Or(s.printRequest(s.Client.ExplainMeridian(action, params)), ErrExplained)
	}
	resp, err := retryThrottled(ctx, func() (client.Response, error) { return s.Client.Download(ctx, action, params) })
	return resp.Stream, s.CallError(err, resp.Node)
}
