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

// Params adds the reason to the parameters of a request. The API has no such
// parameter and ignores it; it is signed, and so is part of what an audit trail
// may record.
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

// Confirm wants name typed, unless --yes or --dry-run is given. It shows the key that
// is about to be changed, and lines: before that question, and otherwise where somebody
// reads it. doing is such as "disable it".
func (f *ConfirmFlags) Confirm(ctx context.Context, s *Session, k Key, name, doing string, lines ...string) (err error) {
	if k.Aliases, err = s.AliasesOf(ctx, k.ID); err != nil {
		return err
	}
	return f.Ask(s, name, doing, func(w io.Writer) { k.preview(w, name, lines) })
}

// Ask is Confirm for what is no key; preview shows it.
func (f *ConfirmFlags) Ask(s *Session, name, doing string, preview func(io.Writer)) error {
	if s.Explain {
		return nil
	}
	asks := !f.Yes && !f.DryRun
	if asks || !s.Quiet && s.Human() && (f.DryRun || IsTerminal(s.Err)) {
		preview(s.Err)
	}
	if !asks {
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
