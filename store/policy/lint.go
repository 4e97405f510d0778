package policy

import (
	"cmp"
	"fmt"
	"slices"
	"strings"
	"time"

	"meridian/crypto"
)

// Finding is a part of a statement that does not do what it appears to do. Usually that part can never match a request,
// so an Allow allows nothing and a Deny denies nothing.
type Finding struct {
	Statement  int    `json:"statement"` // from 1
	Element    string `json:"element"`   // Action, NotAction, Resource, NotResource, Principal or Condition
	Value      string `json:"value"`     // the entry of that element
	Problem    string `json:"problem"`
	Correction string `json:"correction"`

	Weakens bool `json:"-"` // a Deny, or an exception in an Allow, withholds less than it says
	IsVoid  bool `json:"-"` // the statement is a Deny that has no part that works as meant
	// IsVoidException is set for an entry in an Allow's NotAction or NotResource that certainly excludes nothing.
	IsVoidException bool `json:"-"`
	IsMissingKey    bool `json:"-"` // the entry is the id of a key that the region does not have, or no longer has
}

func (f Finding) String() string {
	return fmt.Sprintf("statement %d: %s %q %s: %s", f.Statement, f.Element, f.Value, f.Problem, f.Correction)
}

const (
	neverMatches    = "never matches"
	excludesNothing = "excludes no cryptographic action"
	removeAWSAction = "Meridian lacks this action of AWS KMS, so remove it"
)

// Lint checks a policy for users. It does not report actions and resources of other services.
func (c *Catalog) Lint(p *Policy) []Finding {
	l := linter{Catalog: c, targets: c.targets("")}
	return l.lint(p)
}

// LintKeyPolicy checks the policy of a key. keyID is empty for a key that is not created yet.
func (c *Catalog) LintKeyPolicy(p *Policy, keyID string) []Finding {
	l := linter{Catalog: c, targets: filterTargets(c.targets(keyID), target.isOnKey), isNewKey: keyID == ""}
	return l.lint(p)
}

// linter checks one policy, a statement at a time.
type linter struct {
	*Catalog
	targets  []target // the permissions for which the policy is evaluated
	isNewKey bool     // the policy is for a key that has no id yet
	findings []Finding

	statement *Statement
	number    int
	isVoid    bool // a condition, or the use of aliases, defeats the whole statement
}

// lint checks the principals, actions, resources and conditions of each statement in p, and returns the findings.
// Conditions are checked only in a statement that can apply to some target.
func (l *linter) lint(p *Policy) []Finding {
	for i := range p.Statements {
		l.statement = &p.Statements[i]
		l.number = i + 1
		l.isVoid = false
		first := len(l.findings)
		l.checkPrincipals()
		l.checkActions()
		reachable := l.statement.reachableTargets(l.targets)
		explained := l.checkResources() && len(reachable) == 0
		if !explained {
			l.checkActionsOnResources(reachable)
		}
		if len(reachable) > 0 {
			l.checkConditions()
		}
		if l.statement.Deny {
			l.checkDeny(first)
		} else {
			l.checkExceptions(first)
		}
	}
	return l.findings
}

// report adds a finding, and returns it for further changes.
func (l *linter) report(element, value, problem, correction string) *Finding {
	weakens := l.statement.Deny && (element == "Action" || element == "Resource") && correction != removeAWSAction
	l.findings = append(l.findings, Finding{
		Statement: l.number, Element: element, Value: value, Problem: problem, Correction: correction, Weakens: weakens,
	})
	return &l.findings[len(l.findings)-1]
}

func (t target) isCryptographic() bool { return t.isOnKey() && t.IsCrypto }

// checkAliases reports the aliases among the statement's resources if it has cryptographic actions, because those are
// authorized on the key. It returns whether there were any. An alias beside a pattern for all keys does no harm.
func (l *linter) checkAliases(problem, advice string) bool {
	s := l.statement
	targets := filterTargets(l.targets, func(t target) bool { return s.actions.match(t.Action) })
	operations := filterTargets(targets, target.isCryptographic)
	if len(operations) == 0 || slices.ContainsFunc(s.resources.entries, operations[0].template.isCoveredBy) {
		return false
	}
	// An Allow may except the list of aliases, whose ARN ends with ":alias".
	onAliases := filterTargets(targets, func(t target) bool {
		return strings.Contains(t.Resource, ":alias/") || s.Deny && strings.HasSuffix(t.Resource, ":alias")
	})
	before := len(l.findings)
	for _, entry := range s.resources.entries {
		text := entry.String()
		if anyIntersects(onAliases, text) && !anyIntersects(operations, text) && !l.isAliasBesideKey(entry) {
			l.report(s.resources.element("Resource"), text, problem, l.resourceCorrection(text, operations)+advice)
		}
	}
	return len(l.findings) > before
}

// isAliasBesideKey reports whether a resource is an alias whose key the statement names too. An alias that does not
// exist counts if it stands beside a missing key, because a key's aliases are deleted with it.
func (l *linter) isAliasBesideKey(entry pattern) bool {
	entries := l.statement.resources.entries
	prefix := "acs:kms:" + l.Region + ":" + l.Account + ":"
	_, name, _ := strings.Cut(entry.String(), ":alias/")
	alias := "alias/" + name
	if l.KeyOfAlias == nil || len(entries) == 1 || name == "" || strings.ContainsAny(name, "*?") ||
		!entry.match(prefix+alias) {
		return false
	}
	id := l.KeyOfAlias(alias)
	if id == "" {
		return slices.ContainsFunc(entries, l.isMissingKey)
	}
	return slices.ContainsFunc(entries, func(p pattern) bool { return p.match(prefix + "key/" + id) })
}

// isMissingKey reports whether a resource has the id of a key that does not exist.
func (l *linter) isMissingKey(entry pattern) bool {
	_, id, _ := strings.Cut(entry.String(), ":key/")
	_, isKeyID := crypto.ParseKeyID(id)
	return isKeyID && l.KeyExists != nil && !l.KeyExists(id)
}

// checkExceptions reports the aliases in an Allow's NotResource, and marks the statement's findings, which begin at the
// index first, that make it allow more than it says.
func (l *linter) checkExceptions(first int) {
	if l.statement.resources.not {
		l.checkAliases(excludesNothing, ". To protect only the alias, add a Deny of kms:*Alias")
	}
	for i := first; i < len(l.findings); i++ {
		if f := &l.findings[i]; f.Element == "NotAction" || f.Element == "NotResource" {
			f.IsVoidException = f.Problem == neverMatches || f.Problem == excludesNothing
			f.Weakens = f.IsVoidException || f.Element == "NotResource" // an unknown id may be that of a partner's key
		}
	}
}

// checkDeny reports the aliases that a Deny names for cryptographic actions, and marks the statement's findings, which
// begin at the index first, if no part of it works.
func (l *linter) checkDeny(first int) {
	working := *l.statement
	working.actions = working.actions.without("Action", l.findings[first:])
	working.resources = working.resources.without("Resource", l.findings[first:])
	reachable := working.reachableTargets(l.targets)
	if !working.resources.not &&
		l.checkAliases("denies no cryptographic action", ". To protect only the alias, write the Action kms:*Alias") {
		l.isVoid = l.isVoid || !slices.ContainsFunc(reachable, target.isCryptographic)
	}
	for i := first; i < len(l.findings) && (l.isVoid || len(reachable) == 0); i++ {
		if f := &l.findings[i]; f.Correction != removeAWSAction {
			f.Weakens = true
			f.IsVoid = true
		}
	}
}

// without returns the list without the entries that never match, according to the findings for an element.
func (ps *patternList) without(element string, findings []Finding) patternList {
	entries := slices.DeleteFunc(slices.Clone(ps.entries), func(p pattern) bool {
		return slices.ContainsFunc(findings, func(f Finding) bool {
			return f.Element == element && f.Value == p.String() && strings.HasPrefix(f.Problem, neverMatches)
		})
	})
	return patternList{entries, ps.not}
}

// element returns Action or Resource as the statement spells it.
func (ps *patternList) element(name string) string {
	if ps.not {
		return "Not" + name
	}
	return name
}

// checkPrincipals reports principals that cannot exist in this account, and Allow principals that grant nothing.
func (l *linter) checkPrincipals() {
	account := cmp.Or(l.Account, "ACCOUNT")
	root := newTemplate(RootARN(account))
	user := newTemplate(UserARN(account, "USERNAME"))
	for _, principal := range l.statement.Principals {
		arn := principal
		if prefix, ok := strings.CutSuffix(principal, ":*"); ok { // the only wildcard that a principal can have
			arn = prefix + ":root"
		}
		literal := !strings.ContainsAny(arn, "*?")
		_, name, _ := strings.Cut(principal, ":user/")
		switch {
		case principal == "*" && l.statement.Deny:
		case principal == "*":
			l.report("Principal", principal, "grants nothing to any user", "name each user as "+user.text)
		case literal && root.intersects(arn):
		case !literal || !user.intersects(arn):
			l.report("Principal", principal, "cannot exist here", cmp.Or(textCorrection(principal), "write "+user.text))
		case !l.statement.Deny && l.UserExists != nil && !l.UserExists(name):
			l.report("Principal", principal, "is not an existing user",
				"create the user, then set the policy again: a user created later does not get these permissions")
		}
	}
}

// checkActions reports the Action or NotAction entries that match no permission for which the policy is evaluated.
func (l *linter) checkActions() {
	actions := &l.statement.actions
	for _, entry := range actions.entries {
		switch {
		case slices.ContainsFunc(l.targets, func(t target) bool { return entry.match(t.Action) }):
		case slices.ContainsFunc(l.Permissions, func(p Permission) bool { return entry.match(p.Action) }):
			l.report(actions.element("Action"), entry.String(), neverMatches,
				"it is not authorized on a key, so it belongs in a user policy")
		default:
			if correction := l.actionCorrection(entry); correction != "" {
				l.report(actions.element("Action"), entry.String(), neverMatches, correction)
			}
		}
	}
}

// checkResources reports the entries that match no resource of the statement's actions or name a key that does not
// exist, and returns whether there were any. It also reports a NotAction that excludes every action, but returns false
// for that.
func (l *linter) checkResources() bool {
	s := l.statement
	actionTargets := filterTargets(l.targets, func(t target) bool { return s.actions.match(t.Action) })
	if len(actionTargets) == 0 {
		if s.actions.not {
			l.report("NotAction", s.actions.entries[0].String(), "and the other entries exclude every action",
				"exclude fewer actions")
		}
		return false
	}
	before := len(l.findings)
	for _, entry := range s.resources.entries {
		text := entry.String()
		_, keyID, _ := strings.Cut(text, ":key/")
		_, isKeyID := crypto.ParseKeyID(keyID)
		switch {
		case s.isOtherServicesResource(text):
		case !anyIntersects(actionTargets, text):
			if !l.isAliasBesideKey(entry) {
				l.report(s.resources.element("Resource"), text, neverMatches, l.resourceCorrection(text, actionTargets))
			}
		case isKeyID && l.isNewKey:
			l.report(s.resources.element("Resource"), text, neverMatches, "a new key gets a new id, so write *")
		case l.isMissingKey(entry) && l.Partner.Region != "":
			l.report(s.resources.element("Resource"), text, "matches no key of this region",
				"check the id, unless it is a local key of "+l.Partner.Region).IsMissingKey = true
		case l.isMissingKey(entry):
			l.report(s.resources.element("Resource"), text, neverMatches,
				"this region has no such key; meridian key list shows the ids").IsMissingKey = true
		}
	}
	return len(l.findings) > before
}

// anyIntersects reports whether a pattern matches any resource of the targets. It tests each template only once.
func anyIntersects(targets []target, pattern string) bool {
	tried := map[*template]bool{}
	return slices.ContainsFunc(targets, func(t target) bool {
		first := !tried[t.template]
		tried[t.template] = true
		return first && t.template.intersects(pattern)
	})
}

// checkActionsOnResources reports the actions that exist, but never come with the statement's resources or conditions.
func (l *linter) checkActionsOnResources(reachable []target) {
	s := l.statement
	if s.actions.not {
		return
	}
	forOtherService := slices.ContainsFunc(s.resources.entries, func(p pattern) bool {
		return s.isOtherServicesResource(p.String())
	})
	createsAliases := !s.Deny && slices.ContainsFunc(reachable, func(t target) bool { return t.Action == "kms:CreateAlias" })
	for _, entry := range s.actions.entries {
		matchesEntry := func(t target) bool { return entry.match(t.Action) }
		all := filterTargets(l.targets, matchesEntry)
		reached := filterTargets(reachable, matchesEntry)
		switch {
		case len(all) == 0:
		case len(reached) > 0:
			l.checkConditionKeys(entry, reached)
		case createsAliases && entry.match("kms:DescribeKey"):
			// The lookup of an alias that does not exist yet is authorized on the alias.
		case entry.middle == "" || !forOtherService:
			l.report("Action", entry.String(), neverMatches+" with these resources",
				"it is authorized on "+listForms(all))
		}
	}
}

// checkConditionKeys reports an action whose requests always lack a key that a condition needs.
func (l *linter) checkConditionKeys(entry pattern, reached []target) {
	hasContext := slices.ContainsFunc(reached, func(t target) bool { return t.HasContext })
	hasTags := slices.ContainsFunc(reached, func(t target) bool { return strings.Contains(t.Resource, ":key/") })
	for _, c := range l.statement.Conditions {
		needsContext := c.source == KeyContext || c.source == KeyContextKeys
		lacking := (c.source == KeyTag && !hasTags) || (needsContext && !hasContext)
		if lacking && !c.Holds(&Request{}) {
			l.report("Action", entry.String(), neverMatches+", because its requests have no "+c.Key,
				"move it to a statement without that condition")
			return
		}
	}
}

// checkConditions reports the conditions whose result is the same for every request from now on, and those that name an
// impossible tag.
func (l *linter) checkConditions() {
	reasons := map[string]string{
		KeyMFA: "Meridian requests never use MFA",
		KeyVPC: "Meridian requests never come from a VPC",
	}
	for _, c := range l.statement.Conditions {
		value := c.Operator + " " + c.Key
		switch reason := reasons[c.Key]; {
		case reason != "" && c.Holds(&Request{}):
			l.report("Condition", value, "is always true, because "+reason, "remove it, or use "+KeySource)
		case reason != "":
			l.report("Condition", value, "is never true, because "+reason+", so the statement "+neverMatches,
				"remove it, or use "+KeySource)
			l.isVoid = true
		case c.source == KeyTag:
			l.checkTagCondition(&c, value)
		case c.hasExpired(l.Now):
			l.report("Condition", value, "can no longer be true, because its time has passed",
				"set a later time, or remove the statement")
			l.isVoid = true
		}
	}
}

// hasExpired reports whether a condition holds only at times before now.
func (c *Condition) hasExpired(now time.Time) bool {
	if c.source != KeyTime || c.not || c.unsupported != nil || strings.Contains(c.Operator, "Greater") {
		return false
	}
	return !slices.ContainsFunc(c.Values, func(written string) bool {
		bound, _ := kindDate.parse(written) // compileValues has checked it
		return !bound.time.Before(now.Truncate(time.Second))
	})
}
