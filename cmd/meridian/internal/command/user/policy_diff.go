package user

import (
	"cmp"
	"context"
	"fmt"
	"io"
	"strings"

	"github.com/rogpeppe/go-internal/diff"
	"github.com/spf13/cobra"

	"meridian/cmd/meridian/internal/cli"
)

// difference is the result of `meridian policy diff`.
type difference struct {
	Policy string `json:"policy"`
	From   string `json:"from"` // a version; empty: there is no such policy yet
	To     string `json:"to"`   // a version, or the file
	Same   bool   `json:"same"`
	Diff   string `json:"diff"` // unified

	after string // the second document
}

func newPolicyDiffCommand(v *cli.Verb) *cobra.Command {
	c := &cobra.Command{
		Use:   "diff POLICY [FROM [TO]]",
		Short: "Show how a file differs from a policy, or one version from another",
		Long: `Compares the version that counts with a file or stdin; or the version FROM with the file of
--in, with TO, or else with the one that counts. Blanks and the order of members are no difference.`,
		Example: `  meridian policy diff payments-app --in policy.json
  meridian policy diff payments-app v1 v2`,
		Args:              cobra.RangeArgs(1, 3),
		ValidArgsFunction: completing(completePolicies(v)),
	}
	in := addIn(c)
	var lint cli.LintFlags
	lint.AddTo(c)
	c.RunE = v.Run(func(ctx context.Context, s *cli.Session, args []string) error {
		if len(args) == 3 && *in != "" {
			return cli.UsageError("two versions and --in are three texts: give two")
		}
		args = append(args, "", "")
		d, err := compare(ctx, s, args[0], args[1], args[2], *in)
		if err != nil {
			return err
		}
		if err := show(s, d, d.write); err != nil {
			return err
		}
		return lint.Check(ctx, s, cli.PolicyDocument{Name: d.Policy, Text: d.after})
	})
	return c
}

func compare(ctx context.Context, s *cli.Session, name, from, to, in string) (d difference, err error) {
	p, err := resolvePolicy(ctx, s, name)
	if err != nil {
		return d, err
	}
	ofFile := from == "" || in != ""
	after := policyVersion{Version: cmp.Or(in, "stdin")}
	if ofFile {
		after.Document, err = readDocument(s, in)
	} else {
		after, err = getVersion(ctx, s, p, to)
	}
	if err != nil {
		return d, err
	}
	before, err := getVersion(ctx, s, p, from)
	if from == "" {
		err = unlessGone(err) // put would make it
	}
	text := diff.Diff(name+" "+cmp.Or(before.Version, "(there is none)"), []byte(normal(before.Document)), after.Version, []byte(normal(after.Document)))
	_, unified, _ := strings.Cut(string(text), "\n") // the first line says again what the next two say
	return difference{name, before.Version, after.Version, len(text) == 0, unified, after.Document}, err
}

func (d difference) write(w io.Writer) {
	if d.Same {
		fmt.Fprintln(w, cli.Printable(d.From+" and "+d.To+" are the same"))
	}
	writeLines(w, d.Diff)
}
