package cli

import (
	"bufio"
	"context"
	"errors"
	"fmt"
	"io"
	"strings"

	"github.com/spf13/cobra"
)

// ConfirmFlags stand on every verb that takes something away.
type ConfirmFlags struct {
	Yes    bool
	Reason string
	DryRun bool

	unasked bool
}

// AddTo declares the flags on a verb.
func (f *ConfirmFlags) AddTo(c *cobra.Command) {
	c.Flags().BoolVarP(&f.Yes, "yes", "y", false, "do not ask; needs --reason")
	c.Flags().StringVar(&f.Reason, "reason", "", "`TEXT` that says why, for the record")
	AddDryRun(c, &f.DryRun)
}

// AddDryRun declares --dry-run alone.
func AddDryRun(c *cobra.Command, to *bool) {
	c.Flags().BoolVar(to, "dry-run", false, "say what would be done, and do nothing")
}

// Params adds the reason to the parameters of a request. It is signed, and goes into the audit trail.
func (f *ConfirmFlags) Params(p map[string]string) map[string]string {
	if f.Reason != "" {
		p["Reason"] = f.Reason
	}
	return p
}

// Check refuses a run that could never be confirmed, before anything is sent.
func (f *ConfirmFlags) Check(s *Session) error {
	switch {
	case f.Yes && f.Reason == "":
		return UsageError("--yes needs --reason TEXT")
	case !f.Yes && !f.DryRun && !s.Explain && !IsTerminal(s.In):
		return UsageError("this wants a confirmation: run it on a terminal, or give --yes --reason TEXT")
	}
	return nil
}

// CheckLeniently is Check for a change that scripts may make unconfirmed: it is asked for on a terminal alone.
func (f *ConfirmFlags) CheckLeniently(s *Session) error {
	f.unasked = !f.Yes && !IsTerminal(s.In)
	if f.unasked {
		return nil
	}
	return f.Check(s)
}

func (f *ConfirmFlags) asks() bool { return !f.Yes && !f.DryRun && !f.unasked }

func (f *ConfirmFlags) shows(s *Session) bool {
	return f.asks() || !s.Quiet && s.Human() && (f.DryRun || IsTerminal(s.Err))
}

// Looks says that a preview is wanted. Who does not look does not wait for silent nodes either.
func (f *ConfirmFlags) Looks(s *Session) bool { return f.shows(s) || f.DryRun || s.Explain }

// Confirm wants name typed, unless --yes or --dry-run is given. It shows the key that
// is about to be changed, who uses it, and lines: before that question, and otherwise where somebody
// reads it. doing is such as "disable it". k gets what was found.
func (f *ConfirmFlags) Confirm(ctx context.Context, s *Session, k *Key, name, doing string, lines ...string) error {
	if err := f.LookAt(ctx, s, k); err != nil {
		return err
	}
	return f.Ask(s, name, doing, func(w io.Writer) { k.Preview(w, name, lines...) })
}

// LookAt gives a key its aliases and its use, if a preview is wanted.
func (f *ConfirmFlags) LookAt(ctx context.Context, s *Session, k *Key) (err error) {
	if !f.Looks(s) {
		return nil
	}
	k.Aliases, err = s.AliasesOf(ctx, k.ID)
	if err == nil {
		k.Use, err = s.UseOf(ctx, *k, true)
	}
	return err
}

// Ask is Confirm for what is no key; preview shows it.
func (f *ConfirmFlags) Ask(s *Session, name, doing string, preview func(io.Writer)) error {
	if s.Explain {
		return nil
	}
	if f.shows(s) {
		preview(s.Err)
	}
	if !f.asks() {
		return nil
	}
	return s.WantTyped(name, doing)
}

// WantTyped asks for a name to be typed.
func (s *Session) WantTyped(name, doing string) error {
	fmt.Fprintf(s.Err, "\nType %s to %s: ", name, doing)
	line, err := ReadLine(s.In)
	if err != nil {
		return err
	}
	if line != name {
		return Fail(ExitFailed, errors.New("that is something else; nothing was changed"))
	}
	return nil
}

// ReadLine reads the answer to a question, without blanks around it.
func ReadLine(in io.Reader) (string, error) {
	lines := bufio.NewScanner(in) // which bounds a line
	lines.Scan()
	return strings.TrimSpace(lines.Text()), lines.Err()
}
