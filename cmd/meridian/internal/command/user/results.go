package user

import (
	"context"
	"fmt"
	"io"

	"meridian/cmd/meridian/internal/cli"
)

// Results is what each verb prints under --output json, for the schema.
func Results() map[string]any {
	return map[string]any{
		"user create, ak create":         issued{},
		"user list":                      userList{},
		"user describe":                  userDetails{},
		"user export":                    export{},
		"user import":                    imported{},
		"policy check":                   checked{},
		"policy check without arguments": regionFindings{},
		"ak list":                        accessKeyList{},
		"policy list":                    policyList{},
		"policy get":                     policyVersion{},
		"policy versions":                versionList{},
		"policy diff":                    difference{},
		"explain":                        explanation{},
		"user enable, disable, limit, delete; ak enable, disable, delete; policy put, delete, attach, detach; their --dry-run, and that of user create, user export and ak create": change{},
	}
}

// change is what a verb did to a user, an access key or a policy, or would do.
type change struct {
	Done      string      `json:"done"` // enabled, disabled, ... ; would be ... in a dry run
	User      string      `json:"user,omitempty"`
	AccessKey string      `json:"access_key_id,omitempty"`
	Policy    string      `json:"policy,omitempty"`
	Version   string      `json:"version,omitempty"`
	Document  string      `json:"document,omitempty"`      // that user create would write
	Elsewhere []string    `json:"other_regions,omitempty"` // that may have the access keys, and are not changed
	Reason    string      `json:"reason,omitempty"`
	Rights    *cli.Rights `json:"rights,omitempty"` // that a preview has found
	cli.Answered
}

// show is Session.Value at the end of a verb, which under --explain-api has no result.
func show(s *cli.Session, v any, table func(io.Writer)) error {
	if s.Explain {
		return cli.ErrExplained
	}
	return s.Value(v, table)
}

// rows is the same for cli.Rows. Cells are made printable.
func rows[T any](s *cli.Session, all any, items []T, header []string, row func(T) []string) error {
	if s.Explain {
		return cli.ErrExplained
	}
	return cli.Rows(s.Printer, all, items, header, func(item T) []string {
		cells := row(item)
		for i, cell := range cells {
			cells[i] = cli.Printable(cell)
		}
		return cells
	})
}

// report tells that what, such as "user app", is c.Done, or would be.
func (c change) report(s *cli.Session, what string, dryRun bool) error {
	text := what + " is " + c.Done
	if dryRun {
		c.Done = "would be " + c.Done
		text = what + " " + c.Done + "; nothing was done"
	}
	return show(s, c, func(w io.Writer) {
		fmt.Fprintln(w, cli.Printable(text))
		writeDocument(w, c.Document)
	})
}

// stopsShort says that a dry run ends before its change. With --explain-api the change is printed.
func stopsShort(s *cli.Session, dryRun bool) bool { return dryRun && !s.Explain }

// carryOut makes the one call of a change, unless this is a dry run, and reports it.
func (c change) carryOut(ctx context.Context, s *cli.Session, action string, params map[string]string, what string, dryRun bool) error {
	if !stopsShort(s, dryRun) {
		resp, err := s.CallRAM(ctx, action, params, nil)
		if err != nil {
			return err
		}
		c.Answered = cli.AnsweredBy(resp)
	}
	return c.report(s, what, dryRun)
}
