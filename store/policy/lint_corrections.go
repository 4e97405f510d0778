package policy

import (
	"fmt"
	"regexp"
	"slices"
	"strings"
	"unicode"

	"meridian/store/typo"
)

// maxTypoDistance is how many edits away from a permission an action counts as a typo.
const maxTypoDistance = 2

var (
	placeholder = regexp.MustCompile(`[$<{%@]|\b(REGION|ACCOUNT|KEYID|USERNAME|POLICYNAME|NAME)\b|(?i:\byour\b|xxxx)`)
	// otherKMSFeature matches the actions of the public KMS for things that Meridian does not have.
	otherKMSFeature = regexp.MustCompile(`(?i)secret|instance|accesspoint|networkrule|clientkey|certificate`)
	// otherResourceType matches the ARNs of such things, and those of RAM's roles and groups.
	otherResourceType = regexp.MustCompile(`^acs:(kms|ram):[^/]*:(secret|keystore|certificate|role|group)`)
)

// isOtherServicesResource reports whether a resource of the statement is meant for a service or resource type that
// Meridian does not have.
func (s *Statement) isOtherServicesResource(resource string) bool {
	parts := strings.SplitN(resource, ":", 3)
	switch {
	case len(parts) < 3 || parts[0] != "acs" || strings.ContainsAny(parts[1], "*?"):
		return false
	case parts[1] == "kms" || parts[1] == "ram":
		return otherResourceType.MatchString(resource)
	}
	isNotForKMS := func(action pattern) bool { return !strings.HasPrefix(strings.ToLower(action.prefix), "kms:") }
	return !isMistypedService(parts[1]) && (s.actions.not || slices.ContainsFunc(s.actions.entries, isNotForKMS))
}

// isMistypedService recognizes "kms" and "ram" with the wrong case or with swapped letters. Names with a different
// letter, such as "cms", are real services.
func isMistypedService(service string) bool {
	letters := string(slices.Sorted(slices.Values([]byte(strings.ToLower(service)))))
	return service != "kms" && service != "ram" && (letters == "kms" || letters == "amr")
}

// textCorrection suggests a fix for invisible characters or an unreplaced placeholder in text. It returns "" if it
// finds neither.
func textCorrection(text string) string {
	invisible := func(r rune) bool { return unicode.IsSpace(r) || !unicode.IsGraphic(r) }
	switch {
	case strings.ContainsFunc(text, invisible):
		return "remove the spaces or invisible characters"
	case placeholder.MatchString(text):
		return "replace the placeholder"
	}
	return ""
}

// actionCorrection explains an entry that matches no permission. It returns "" if the entry is harmless.
func (l *linter) actionCorrection(entry pattern) string {
	s := l.statement
	action := entry.String()
	switch {
	case slices.ContainsFunc(l.Unrestricted, entry.match):
		if s.Deny == s.actions.not {
			return ""
		}
		return "every caller may use it, regardless of policies"
	case slices.ContainsFunc(l.RootOnly, entry.match):
		if s.Deny != s.actions.not {
			return ""
		}
		return "only root may use it, regardless of policies"
	case slices.ContainsFunc(l.AWSOnly, entry.match):
		return removeAWSAction
	case l.Synonyms[strings.ToLower(action)] != nil:
		return "write " + strings.Join(l.Synonyms[strings.ToLower(action)], " and ")
	case textCorrection(action) != "":
		return textCorrection(action)
	}
	service, _, hasService := strings.Cut(strings.ToLower(action), ":")
	if !hasService {
		action = "kms:" + action
	}
	ours := !hasService || service == "kms" || service == "meridian" || isMistypedService(service)
	var names []string
	for _, p := range l.Permissions {
		names = append(names, p.Action)
	}
	nearest, isTypo := typo.Nearest(strings.Trim(action, "*"), names, maxTypoDistance)
	switch {
	case isTypo && (ours || !strings.Contains(nearest, "Tag")): // most services have the same actions for tags
		return "write " + nearest
	case ours && !otherKMSFeature.MatchString(action):
		return "there is no such permission; meridian policy get AdministratorAccess lists them"
	}
	return ""
}

// resourceCorrection explains an entry that matches no resource of the targets.
func (l *linter) resourceCorrection(resource string, targets []target) string {
	if correction := textCorrection(resource); correction != "" {
		return correction
	}
	if adopted := adoptNames(resource, l.Partner, Naming{l.Region, l.Account}); l.Partner.Region != "" && adopted != resource {
		return "it names the partner, " + l.Partner.Region + "; write " + adopted + ", or put a paired policy again"
	}
	parts := strings.SplitN(resource, ":", 5)
	if len(parts) == 5 && parts[1] == "kms" && l.Region != "" && !Matches(parts[2], l.Region) {
		return "this region is " + l.Region
	}
	if len(parts) == 5 && parts[3] != "system" && l.Account != "" && !Matches(parts[3], l.Account) {
		return "this account is " + l.Account
	}
	onKey := filterTargets(targets, target.isOnKey)
	if at := strings.Index(resource, "alias/"); at >= 0 && len(onKey) > 0 {
		return fmt.Sprintf(
			"a request that uses an alias is authorized on the key that the alias points to; write %s, as shown by "+
				"meridian key describe %s",
			onKey[0].template.text, resource[at:])
	}
	return "these actions are authorized on " + listForms(targets)
}

// listForms describes the first few distinct resource forms of the targets, for a correction.
func listForms(targets []target) string {
	const shown = 4
	forms := resourceForms(targets)
	if len(forms) > shown {
		return strings.Join(forms[:shown], ", ") + " and others"
	}
	return strings.Join(forms, " or ")
}
