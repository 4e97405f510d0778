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
)

// Verb is what the verbs that call the API share: flags, and how they run.
type Verb struct {
	Flags   ClientFlags
	Output  OutputFlags
	Explain bool
}

// AddTo declares the shared flags on a verb and those below it.
func (v *Verb) AddTo(c *cobra.Command) {
	v.Flags.addTo(c)
	v.Output.AddTo(c)
	c.PersistentFlags().BoolVar(&v.Explain, "explain-api", false, "print the signed requests that would be sent, and send nothing")
}

// Session is one run of a client verb.
type Session struct {
	*Printer
	In      io.Reader
	Client  *client.Client
	Target  *Target
	Explain bool
	shown   *int // requests that --explain-api has printed
}

// ErrExplained ends a verb whose requests were printed instead of sent.
var ErrExplained = errors.New("explained")

// Told stands in printed requests for what an answer before would have told:
// nothing is sent, and so there is none.
func Told(member, by string) string { return "{" + member + " of " + by + "}" }

// Run wraps a verb: it resolves the target, ends calls on Ctrl-C, and turns
// errors of calls into texts for people.
func (v *Verb) Run(do func(ctx context.Context, s *Session, args []string) error) func(*cobra.Command, []string) error {
	return func(c *cobra.Command, args []string) error {
		ctx, stop := Interruptible(c.Context())
		defer stop()
		s, err := v.open(ctx, c)
		if err != nil {
			return err
		}
		defer s.Client.Close()
		err = do(ctx, s, args)
		if errors.Is(err, ErrExplained) {
			return nil
		}
		if err != nil && ctx.Err() != nil {
			if ExitOf(err) != ExitInterrupted {
				err = Fail(ExitInterrupted, fmt.Errorf("interrupted: %w", err))
			}
		}
		return err
	}
}

// open makes the session of a run.
func (v *Verb) open(ctx context.Context, c *cobra.Command) (*Session, error) {
	if err := v.Output.Check(c); err != nil {
		return nil, err
	}
	t, err := v.resolve(ctx, c.InOrStdin())
	if err != nil {
		return nil, err
	}
	cl, err := client.New(t.Config)
	if err != nil {
		return nil, UsageError("%w", err)
	}
	return &Session{Printer: v.Output.Printer(c), In: c.InOrStdin(), Client: cl, Target: t, Explain: v.Explain, shown: new(int)}, nil
}

// Call sends the last request of a verb. Under --explain-api that ends the verb.
func (s *Session) Call(ctx context.Context, action string, params map[string]string, out any) (client.Response, error) {
	resp, err := s.Send(ctx, action, params, out)
	if err == nil && s.Explain {
		err = ErrExplained
	}
	return resp, err
}

// Send sends a request. Under --explain-api it is printed instead, and out stays
// as it is.
func (s *Session) Send(ctx context.Context, action string, params map[string]string, out any) (client.Response, error) {
	if s.Explain {
		return client.Response{}, s.print(s.Client.Explain(action, params))
	}
	resp, err := untilTaken(ctx, func() (client.Response, error) { return s.Client.Call(ctx, action, params, out) })
	clear(resp.Body) // it may hold a plaintext
	return resp, s.CallError(err, resp.Node)
}

// print prints a request as it would be sent, below those before it.
func (s *Session) print(text string, err error) error {
	if err != nil {
		return err
	}
	if *s.shown > 0 {
		text = "\n" + text
	}
	*s.shown++
	_, err = io.WriteString(s.Out, text)
	return err
}

// CallError turns what a call failed with into a line for people.
func (s *Session) CallError(err error, node string) error {
	return CallError(err, node, s.Target.KeySource, time.Now())
}

// With is the same session with another target.
func (s *Session) With(t *Target) (*Session, error) {
	cl, err := client.New(t.Config)
	if err != nil {
		return nil, UsageError("%w", err)
	}
	other := *s
	other.Client = cl
	other.Target = t
	return &other, nil
}

// interactive says that somebody sits at a terminal.
func (s *Session) interactive() bool { return IsTerminal(s.In) || IsTerminal(s.Out) }

// Answered is what every result tells of the answer it is from.
type Answered struct {
	RequestID string `json:"request_id"`
	Region    string `json:"region,omitempty"`
	Node      string `json:"node,omitempty"`
	Index     uint64 `json:"index,omitempty"` // for --min-index
}

// AnsweredBy is what a response tells of itself.
func AnsweredBy(r client.Response) Answered {
	return Answered{RequestID: r.RequestID, Region: r.Region, Node: r.Node, Index: r.Index}
}

// CallOwn calls an action of Meridian's own.
func (s *Session) CallOwn(ctx context.Context, action string, params map[string]string, out any) (client.Response, error) {
	return s.callVersion(ctx, client.MeridianVersion, action, params, out)
}

// CallRAM is CallOwn for an action of RAM.
func (s *Session) CallRAM(ctx context.Context, action string, params map[string]string, out any) (client.Response, error) {
	return s.callVersion(ctx, client.RAMVersion, action, params, out)
}

func (s *Session) callVersion(ctx context.Context, version, action string, params map[string]string, out any) (client.Response, error) {
	if s.Explain {
		return client.Response{}, s.print(s.Client.ExplainVersion(version, action, params))
	}
	resp, err := untilTaken(ctx, func() (client.Response, error) { return s.Client.CallVersion(ctx, version, action, params, out) })
	clear(resp.Body) // it may hold the secret of an access key
	return resp, s.CallError(err, resp.Node)
}

// SendRows is CallOwn for an action that takes rows.
func (s *Session) SendRows(ctx context.Context, action string, params map[string]string, rows []byte, out any) (client.Response, error) {
	if s.Explain {
		return client.Response{}, s.print(s.Client.ExplainRows(action, params))
	}
	resp, err := untilTaken(ctx, func() (client.Response, error) { return s.Client.SendRows(ctx, action, params, rows, out) })
	return resp, s.CallError(err, resp.Node)
}

// Download is CallOwn for an answer of any length, which the caller closes. Under --explain-api it ends the verb.
func (s *Session) Download(ctx context.Context, action string, params map[string]string) (io.ReadCloser, error) {
	if s.Explain {
		return nil, cmp.Or(s.print(s.Client.ExplainMeridian(action, params)), ErrExplained)
	}
	resp, err := untilTaken(ctx, func() (client.Response, error) { return s.Client.Download(ctx, action, params) })
	return resp.Stream, s.CallError(err, resp.Node)
}
