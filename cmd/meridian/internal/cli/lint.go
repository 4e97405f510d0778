package cli

import (
	"cmp"
	"context"
	"fmt"
	"math"
	"slices"
	"sync"
	"time"

	"github.com/spf13/cobra"

	"meridian/cluster/protocol/policycatalog"
	"meridian/cmd/meridian/internal/cli/clierr"
	"meridian/cmd/meridian/internal/cli/cliout"
	"meridian/cmd/meridian/internal/kms"
	"meridian/store/policy"
)

// PolicyFinding is a finding of the linter, with the policy that has it.
type PolicyFinding struct {
	Policy string `json:"policy,omitempty"`
	KeyID  string `json:"key_id,omitempty"`
	policy.Finding
}

func (f PolicyFinding) String() string {
	switch {
	case f.Policy != "":
		return "policy " + f.Policy + ", " + f.Finding.String()
	case f.KeyID != "":
		return "policy of key " + f.KeyID + ", " + f.Finding.String()
	}
	return "key policy, " + f.Finding.String()
}

// LintFlags belong to every command that stores or shows a policy.
type LintFlags struct{ Strict bool }

// AddTo declares the flags on a command.
func (f *LintFlags) AddTo(c *cobra.Command) {
	c.Flags().BoolVar(&f.Strict, "strict", false, "fail with exit code 6 if any part of a policy can never match")
}

// Check lints policies and prints the findings as warnings. With --strict, a finding or a failed lookup is an error.
func (f *LintFlags) Check(ctx context.Context, s *Session, documents ...kms.PolicyDocument) error {
	_, err := f.check(ctx, s, documents...)
	return err
}

func (f *LintFlags) check(ctx context.Context, s *Session, documents ...kms.PolicyDocument) ([]PolicyFinding, error) {
	findings, incomplete := s.Lint(ctx, documents)
	for _, finding := range findings {
		s.WarnAlways("%s", finding)
	}
	return findings, f.ApplyStrict(s, len(findings), incomplete)
}

// CheckNew is like Check for a preview of a new document. It returns and checks the text of
// [Session.AdoptPolicy].
func (f *LintFlags) CheckNew(ctx context.Context, s *Session, d kms.PolicyDocument, isLocal bool) (string, error) {
	var err error
	d.Text, err = s.AdoptPolicy(ctx, d, isLocal)
	if err != nil {
		return "", err
	}
	return d.Text, f.Check(ctx, s, d)
}

// NewFaultsHelp describes [LintFlags.CheckToStore] in the help of a command.
const NewFaultsHelp = `A new NotAction or NotResource in an Allow is refused if it excludes nothing.
A new Deny that cannot work is refused too, unless the change takes access away
or its effect is unknown. Then the policy is stored, as it is if the Deny works
in part. All these cases exit with code 6.`

// CheckedPolicy is a document that may be stored.
type CheckedPolicy struct {
	Text string
	// Fault is set if the policy has a new fault that must not delay the parts that work. The command stores the
	// policy, and then fails with Fault.
	Fault error
}

// CheckToStore is like CheckNew, and also refuses a new exception in an Allow that excludes nothing. It refuses a new
// Deny of which no part works, unless the change may revoke access. A fault that the stored version already has is only
// a warning, so that it cannot block an urgent edit.
func (f *LintFlags) CheckToStore(
	ctx context.Context, s *Session, d kms.PolicyDocument, isLocal bool,
) (checked CheckedPolicy, err error) {
	d.Text, err = s.AdoptPolicy(ctx, d, isLocal)
	if err != nil {
		return checked, err
	}
	checked.Text = d.Text
	faults, err := f.check(ctx, s, d)
	faults = slices.DeleteFunc(faults, func(f PolicyFinding) bool { return !f.Weakens })
	if err != nil || len(faults) == 0 {
		return checked, err
	}
	known, err := s.lintStored(ctx, d)
	isUnknown := IsPermissionDenied(err) // any of the faults may be old
	if err != nil && !isUnknown && clierr.ExitCode(err) != clierr.ExitNotFound {
		return checked, err
	}
	exists := err == nil && (d.Name != "" || d.KeyID != "")
	mayRevoke := sync.OnceValue(func() bool { return exists && s.mayRevoke(ctx, d) })
	refuse := func(format string, statement int) error {
		return clierr.Fail(clierr.ExitVerification, fmt.Errorf(format+", so nothing was changed. Correct it as shown "+
			"above, and run the command again", statement))
	}
	for _, fault := range faults {
		i := slices.IndexFunc(known, func(old PolicyFinding) bool {
			return old.Weakens && old.IsVoidException == fault.IsVoidException &&
				old.Element == fault.Element && old.Value == fault.Value
		})
		switch {
		case i >= 0:
			known = slices.Delete(known, i, i+1)
		case fault.IsVoidException && !isUnknown:
			return checked, refuse("the exception in statement %d would not work", fault.Statement)
		case fault.IsVoid && !isUnknown && !mayRevoke():
			return checked, refuse("the Deny in statement %d would not work", fault.Statement)
		default:
			checked.Fault = clierr.Fail(clierr.ExitVerification, fmt.Errorf("the policy is accepted, but statement %d "+
				"withholds less than it says. Correct each fault shown above, and put the policy again", fault.Statement))
		}
	}
	return checked, nil
}

// mayRevoke reports whether replacing a stored document with d takes a permission from a user, or has unknown effects.
func (s *Session) mayRevoke(ctx context.Context, d kms.PolicyDocument) bool {
	change := kms.PolicyChange{Change: "PolicyVersion", PolicyName: d.Name, PolicyDocument: d.Text}
	if d.Name == "" {
		change = kms.PolicyChange{Change: "KeyPolicy", KeyID: d.KeyID, Policy: d.Text}
	}
	check, err := s.Probe().CheckPolicy(ctx, change)
	return err != nil || check.Unknown != "" || check.MayReduceAccess()
}

// lintStored returns the findings in the document that d would replace.
func (s *Session) lintStored(ctx context.Context, d kms.PolicyDocument) (_ []PolicyFinding, err error) {
	switch {
	case d.Name != "":
		var stored kms.PolicyVersion
		_, stored, err = s.Probe().GetPolicy(ctx, kms.CustomPolicy(d.Name))
		d.Text = stored.Document
	case d.KeyID != "":
		d, _, err = s.Probe().KeyPolicy(ctx, d.KeyID)
	default:
		return nil, nil
	}
	if err != nil {
		return nil, err
	}
	findings, _ := s.Lint(ctx, []kms.PolicyDocument{d}) // the check of the new document has reported failed lookups
	return findings, nil
}

// ApplyStrict applies --strict to the results of [Session.Lint]. With --strict, findings and an incomplete check are
// errors. Without it, an incomplete check is a warning.
func (f *LintFlags) ApplyStrict(s *Session, findings int, incomplete error) error {
	const notChecked = "could not check all regions, accounts, keys and users that the policy refers to"
	switch {
	case f.Strict && findings > 0:
		count := cliout.FormatCount(uint64(findings), "finding", "findings")
		return clierr.Fail(clierr.ExitVerification, fmt.Errorf("--strict: %s; nothing was changed", count))
	case f.Strict && incomplete != nil:
		return clierr.Wrap(incomplete, "--strict: %s: ", notChecked)
	case incomplete != nil:
		s.Warn("Warning: %s: %s", notChecked, incomplete)
	}
	return nil
}

// Lint checks policies against the session's region. If a lookup fails, it returns the findings that do not depend on
// that lookup together with the error. It skips a document that does not parse: the region rejects that. Under
// --explain-api it checks nothing.
func (s *Session) Lint(ctx context.Context, documents []kms.PolicyDocument) (findings []PolicyFinding, incomplete error) {
	return s.LintWithin(ctx, documents, math.MaxInt)
}

// LintWithin is like Lint, but looks up at most maxLookups keys and users. Beyond that the check is incomplete.
func (s *Session) LintWithin(
	ctx context.Context, documents []kms.PolicyDocument, maxLookups int,
) (findings []PolicyFinding, incomplete error) {
	if s.Explain || len(documents) == 0 {
		return nil, nil
	}
	lookups := 0
	// exists caches a lookup. A name counts as existing unless the region says otherwise.
	exists := func(lookUp func(name string) error) func(string) bool {
		found := map[string]bool{}
		return func(name string) bool {
			if _, known := found[name]; !known {
				if lookups == maxLookups {
					incomplete = cmp.Or(incomplete, fmt.Errorf(
						"there are more than %d to look up; meridian policy check has no limit", maxLookups))
					return true
				}
				lookups++
				err := lookUp(name)
				found[name] = clierr.ExitCode(err) != clierr.ExitNotFound && clierr.ExitCode(err) != clierr.ExitUsage
				if found[name] {
					incomplete = cmp.Or(incomplete, err)
				}
			}
			return found[name]
		}
	}
	catalog := policycatalog.PolicyCatalog()
	catalog.Now = time.Now()
	caller, info, incomplete := s.CallerIdentity(ctx)
	catalog.Account = caller.AccountID
	catalog.Region = info.Region
	if incomplete == nil {
		var names kms.RegionNames
		names, incomplete = s.RegionNames(ctx)
		catalog.Partner = policy.Naming{Region: names.Partner.RegionID, Account: names.Partner.AccountID}
		catalog.KeyExists = exists(func(id string) error {
			_, err := s.Probe().Describe(ctx, id)
			return err
		})
		catalog.UserExists = exists(func(name string) error {
			_, err := s.Probe().GetUser(ctx, name)
			return err
		})
	}
	for _, d := range documents {
		for _, finding := range lint(d, &catalog) {
			findings = append(findings, PolicyFinding{d.Name, d.KeyID, finding})
		}
	}
	return findings, incomplete
}

// lint returns the findings for the document, which is a key policy if it has no name. A document that cannot be parsed
// has no findings.
func lint(d kms.PolicyDocument, catalog *policy.Catalog) []policy.Finding {
	if d.Name == "" {
		p, err := policy.ParseKey(d.Text)
		if err != nil {
			return nil
		}
		return catalog.LintKeyPolicy(p, d.KeyID)
	}
	p, err := policy.Parse(d.Name, d.Text)
	if err != nil {
		return nil
	}
	return catalog.Lint(p)
}
