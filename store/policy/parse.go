package policy

import (
	"encoding/json"
	"errors"
	"fmt"
	"maps"
	"slices"
	"strings"
	"unicode/utf8"
)

const (
	maxSidChars = 128
	// MaxSearched bounds the bytes that follow a * in all values of StringLike and StringNotLike of a policy. Each may be compared with
	// each byte of a context, and whoever owns a key writes both.
	MaxSearched = 512
)

// Parse reads a policy for users. Errors are parts of a sentence, for its author. A policy that is not stored yet also
// has to pass [Catalog.Validate].
func Parse(name, document string) (*Policy, error) { return parse(name, document, false) }

// ParseKey reads the policy of a key, which is for nobody until Bind.
func ParseKey(document string) (*Policy, error) { return parse("", document, true) }

type object map[string]json.RawMessage

// parse refuses a text of which another reader could make another policy: encoding/json takes the last of two members, and names in any case.
func parse(name, document string, ofKey bool) (*Policy, error) {
	statements, err := statementsOf(document)
	if err != nil {
		return nil, err
	}
	p := &Policy{Name: name, Statements: make([]Statement, len(statements))}
	for i, raw := range statements {
		if err := p.Statements[i].read(raw, ofKey); err != nil {
			return nil, fmt.Errorf("statement %d: %w", i+1, err)
		}
	}
	if p.searched() > MaxSearched {
		return nil, fmt.Errorf("more than %d bytes follow a * in its values of StringLike and StringNotLike", MaxSearched)
	}
	return p, nil
}

func statementsOf(document string) (statements []json.RawMessage, _ error) {
	var top object
	var version string
	err := json.Unmarshal([]byte(document), &top)
	if syntax, ok := errors.AsType[*json.SyntaxError](err); ok {
		return nil, fmt.Errorf("it is not the JSON text of a policy, in line %d", 1+strings.Count(document[:syntax.Offset], "\n"))
	}
	members := json.NewDecoder(strings.NewReader(document))
	members.UseNumber() // one that is too large is another fault
	switch {
	case err != nil:
		return nil, errors.New("it is not the JSON text of a policy")
	case !membersDiffer(members):
		return nil, errors.New("a member is given twice")
	case !top.hasOnly("Version", "Statement"):
		return nil, errors.New("only Version and Statement belong in it")
	case json.Unmarshal(top["Version"], &version) != nil || version != "1":
		return nil, errors.New(`its Version must be "1"`)
	case top["Statement"] != nil && json.Unmarshal(top["Statement"], &statements) != nil:
		return nil, errors.New("its Statement must be a list of statements")
	case len(statements) == 0:
		return nil, errors.New("it has no Statement")
	}
	return statements, nil
}

func (o object) hasOnly(names ...string) bool {
	for name := range o {
		if !slices.Contains(names, name) {
			return false
		}
	}
	return true
}

// membersDiffer reports whether no object in the next value of d, on any level, has two members of one name.
func membersDiffer(d *json.Decoder) bool {
	token, err := d.Token()
	if err != nil {
		return false
	}
	open, nested := token.(json.Delim)
	if !nested {
		return true
	}
	seen := make(map[json.Token]bool)
	for d.More() {
		if open == '{' {
			name, err := d.Token()
			if err != nil || seen[name] {
				return false
			}
			seen[name] = true
		}
		if !membersDiffer(d) {
			return false
		}
	}
	_, err = d.Token() // the end of it
	return err == nil
}

func (s *Statement) read(raw json.RawMessage, ofKey bool) (err error) {
	var o, principal object
	var effect string
	switch {
	case json.Unmarshal(raw, &o) != nil:
		return errors.New("it must be an object")
	case !o.hasOnly("Sid", "Effect", "Principal", "Action", "NotAction", "Resource", "NotResource", "Condition"):
		return errors.New("only Sid, Effect, Principal, Action, NotAction, Resource, NotResource and Condition belong in it")
	case json.Unmarshal(o["Effect"], &effect) != nil || effect != "Allow" && effect != "Deny":
		return errors.New("its Effect must be Allow or Deny")
	case !ofKey && o["Principal"] != nil:
		return errors.New("a Principal belongs in the policy of a key only")
	case ofKey && (json.Unmarshal(o["Principal"], &principal) != nil || len(principal) != 1 || texts(principal["RAM"]) == nil):
		return errors.New(`its Principal must be {"RAM":[...]}`)
	}
	*s = Statement{Text: string(raw), Deny: effect == "Deny", Principals: texts(principal["RAM"]), everybody: !ofKey}
	anyText := ofKey && !s.Deny // as the first release took it
	s.actions, err = o.patterns("Action", anyText)
	if err != nil {
		return err
	}
	s.resources, err = o.patterns("Resource", anyText)
	if err != nil {
		return err
	}
	s.Conditions, err = conditions(o["Condition"], s.Deny)
	if err != nil {
		return err
	}
	s.computeSum()
	return checkSid(o["Sid"])
}

func checkSid(raw json.RawMessage) error {
	var sid string
	control := func(r rune) bool {
		return r < ' ' && !strings.ContainsRune("\t\r\n", r) || r == 0x7f || r == 0xfffe || r == 0xffff
	}
	if raw != nil && json.Unmarshal(raw, &sid) != nil || strings.ContainsFunc(sid, control) || utf8.RuneCountInString(sid) > maxSidChars {
		return fmt.Errorf("its Sid must be a text of at most %d characters, without control characters", maxSidChars)
	}
	return nil
}

// patterns reads Action or Resource. What could never match is refused, for in a Deny or a Not form it would give more than it says.
func (o object) patterns(member string, anyText bool) (ps patterns, _ error) {
	raw := o[member]
	isAction := member == "Action"
	ps.not = o["Not"+member] != nil
	if ps.not == (raw != nil) {
		return ps, fmt.Errorf("it must have either %s or Not%[1]s", member)
	} else if ps.not {
		raw = o["Not"+member]
		member = "Not" + member
		anyText = false
	}
	for _, text := range texts(raw) {
		switch {
		case anyText || text[0] == '*':
		case isAction && (!strings.ContainsAny(text, ":*") || strings.ContainsAny(text, " ,")):
			return ps, fmt.Errorf("%s %.64q is none such as kms:Decrypt", member, text)
		case !isAction && !strings.HasPrefix(text, "acs:"):
			return ps, fmt.Errorf("%s %.64q is no ARN such as acs:kms:*:*:key/KEYID", member, text)
		}
		if rest, ok := strings.CutPrefix(text, "acs:ram::"); ok { // a user is written so as a principal
			text = "acs:ram:*:" + rest
		}
		ps.any = append(ps.any, newPattern(text, isAction))
	}
	if ps.any == nil {
		return ps, fmt.Errorf("%s must be a text or a list of texts", member)
	}
	return ps, nil
}

// oneOrMany returns the items of a list, or else the value itself.
func oneOrMany(raw json.RawMessage) (items []json.RawMessage) {
	if json.Unmarshal(raw, &items) != nil {
		return []json.RawMessage{raw}
	}
	return items
}

// texts returns nil unless there are only texts, and none is empty.
func texts(raw json.RawMessage) (all []string) {
	for _, item := range oneOrMany(raw) {
		var text string
		if json.Unmarshal(item, &text) != nil || text == "" {
			return nil
		}
		all = append(all, text)
	}
	return all
}

// scalars returns nil unless there are only texts, numbers and booleans.
func scalars(raw json.RawMessage) (all []string) {
	for _, item := range oneOrMany(raw) {
		text := string(item)
		if strings.ContainsAny(text[:1], "[{n") || text[0] == '"' && json.Unmarshal(item, &text) != nil {
			return nil
		}
		all = append(all, text)
	}
	return all
}

func conditions(raw json.RawMessage, inDeny bool) (all []Condition, _ error) {
	errForm := errors.New(`its Condition must be {"OPERATOR":{"KEY":[VALUE,...]}}`)
	var byOperator map[string]object
	if raw != nil && json.Unmarshal(raw, &byOperator) != nil {
		return nil, errForm
	}
	for _, op := range slices.Sorted(maps.Keys(byOperator)) {
		if len(byOperator[op]) == 0 {
			return nil, errForm
		}
		for _, key := range slices.Sorted(maps.Keys(byOperator[op])) {
			values := scalars(byOperator[op][key])
			if values == nil {
				return nil, errForm
			}
			all = append(all, newCondition(op, key, values, inDeny))
		}
	}
	return all, nil
}

func (p *Policy) searched() (bytes int) {
	for _, s := range p.Statements {
		for _, c := range s.Conditions {
			for _, v := range c.Values {
				if _, after, _ := strings.Cut(v, "*"); strings.HasSuffix(c.Operator, "Like") {
					bytes += len(after)
				}
			}
		}
	}
	return bytes
}
