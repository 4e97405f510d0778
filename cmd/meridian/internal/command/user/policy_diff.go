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
	"meridian/cmd/meridian/internal/cli/clierr"
	"meridian/cmd/meridian/internal/cli/cliout"
	"meridian/cmd/meridian/internal/kms"
)

// policyDiff is the result of `meridian policy diff`.
type policyDiff struct {
	Policy string `json:"policy"`
	From   string `json:"from"` // a version; empty if the policy does not exist yet
	To     string `json:"to"`   // a version, or the file
	Same   bool   `json:"same"`
	Diff   string `json:"diff"` // unified

	after string // the document of To, for the linter
}

func newPolicyDiffCommand(v *cli.APICommand) *cobra.Command {
	c := &cobra.Command{
		Use:   "diff POLICY [FROM [TO]]",
		Short: "Compare a policy with a file, or compare two versions",
		Long: `Compares the current version of a policy with a file or stdin. If FROM is given,
compares that version with the --in file, with version TO, or otherwise with the
current version. Whitespace and the order of JSON fields are ignored.`,
		Example: `  meridian policy diff payments-app --in policy.json
  meridian policy diff payments-app v1 v2`,
		Args:              cobra.RangeArgs(1, 3),
		ValidArgsFunction: completeByPosition(completePolicies(v)),
	}
	in := addInFlag(c)
	var lint cli.LintFlags
	lint.AddTo(c)
	c.RunE = v.Run(func(ctx context.Context, s *cli.Session, args []string) error {
		if len(args) == 3 && *in != "" {
			return clierr.UsageError("cannot compare three documents: pass either a second version or --in")
		}
		args = append(args, "", "")
		d, err := diffPolicy(ctx, s, args[0], args[1], args[2], *in)
		if err != nil {
			return err
		}
		if err := printResult(s, d, d.write); err != nil {
			return err
		}
		return lint.Check(ctx, s, kms.PolicyDocument{Name: d.Policy, Text: d.after})
	})
	return c
}

// diffPolicy compares two texts of the policy name. The old text is version from, or the default version if from is
// empty. The new text is read from the file in (or stdin) if in is set or from is empty. Otherwise it is version to, or
// the default version.
func diffPolicy(ctx context.Context, s *cli.Session, name, from, to, in string) (d policyDiff, err error) {
	p, err := resolvePolicy(ctx, s, name)
	if err != nil {
		return d, err
	}
	fromFile := from == "" || in != ""
	after := kms.PolicyVersion{Version: cmp.Or(in, "stdin")}
	if fromFile {
		after.Document, err = readDocument(s, in)
		if err == nil {
			after.Document, err = s.AdoptPolicy(ctx, kms.PolicyDocument{Name: name, Text: after.Document}, false)
		}
	} else {
		after, err = s.GetPolicyVersion(ctx, p, to)
	}
	if err != nil {
		return d, err
	}
	before, err := s.Probe().GetPolicyVersion(ctx, p, from)
	if from == "" {
		err = ignoreNotFound(err) // `policy put` would create the policy
	}
	oldName := name + " " + cmp.Or(before.Version, "(there is none)")
	oldText := cli.CanonicalJSON(before.Document)
	newText := cli.CanonicalJSON(after.Document)
	text := diff.Diff(oldName, []byte(oldText), after.Version, []byte(newText))
	_, unified, _ := strings.Cut(string(text), "\n") // the first line only repeats the two names
	return policyDiff{name, before.Version, after.Version, len(text) == 0, unified, after.Document}, err
}

func (d policyDiff) write(w io.Writer) {
	if d.Same {
		fmt.Fprintln(w, cliout.Printable(d.From+" and "+d.To+" are the same"))
	}
	writePrintableLines(w, d.Diff)
}
