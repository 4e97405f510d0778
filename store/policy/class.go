package policy

import (
	"encoding/binary"
	"fmt"
	"slices"
	"strings"
)

// A Class identifies resources that a [Comparer] cannot tell apart: on all of them, the same statements apply to each
// subject. Classes are comparable only within one Comparer, after its last AddSubject.
type Class struct {
	scopes        string // the indexes of the scopes that match
	isLocal       bool
	before, after string // the statements of the key's policy
}

// Class returns the class of the selected resource. Its cost does not grow with the number of subjects, nor with the
// number of statements that name other resources or tag values.
func (c *Comparer) Class() Class {
	var scopes []byte
	for _, index := range c.candidates.of(&c.resource) {
		if !c.scopeMatches(index) {
			continue
		}
		scopes = binary.AppendUvarint(scopes, uint64(index))
		// A user of the partner reaches a local key only through a statement that names it.
		if c.isLocal && c.scopes[index].statement.resources.namesKey(c.resource.Resource) {
			scopes = append(scopes, 1)
		} else {
			scopes = append(scopes, 0)
		}
	}
	return Class{
		scopes:  string(scopes),
		isLocal: c.isLocal,
		before:  encodeKeyStatements(c.keyBefore),
		after:   encodeKeyStatements(c.keyAfter),
	}
}

// encodeKeyStatements encodes the sum and the users of each statement.
func encodeKeyStatements(statements StatementSet) string {
	var text []byte
	for _, s := range statements {
		text = fmt.Appendf(text, "%x %t %q %q %q\n", s.sum, s.allUsers, s.users, s.exceptedUsers, s.deniedNames)
	}
	return string(text)
}

// A label is a tag of a resource or, without a tag name, the last part of its ARN.
type label struct{ tag, value string }

func nameLabel(arn string) label { return label{value: arn[strings.LastIndexByte(arn, '/')+1:]} }

// scopeIndex finds the scopes that may match a resource, as indexes of Comparer.scopes.
type scopeIndex struct {
	byLabel map[label][]int // the scopes that match only resources with certain labels
	others  []int
}

func (x *scopeIndex) add(index int, s *Statement) {
	labels := s.requiredLabels()
	if len(labels) == 0 {
		x.others = append(x.others, index)
	}
	if x.byLabel == nil {
		x.byLabel = map[label][]int{}
	}
	for _, l := range labels {
		x.byLabel[l] = append(x.byLabel[l], index)
	}
}

// of returns the scopes that may match the request's resource, in order.
func (x *scopeIndex) of(r *Request) []int {
	found := slices.Concat(x.others, x.byLabel[nameLabel(r.Resource)])
	for tag, value := range r.Tags {
		found = append(found, x.byLabel[label{tag, value}]...)
	}
	slices.Sort(found)
	return slices.Compact(found)
}

// requiredLabels returns labels of which a resource needs one to match the statement, or nil if it knows of none.
func (s *Statement) requiredLabels() (labels []label) {
	for i := range s.Conditions {
		c := &s.Conditions[i]
		if c.source != KeyTag || c.Operator != "StringEquals" || c.unsupported != nil {
			continue
		}
		for _, value := range c.Values {
			labels = append(labels, label{c.name, value})
		}
		return labels
	}
	if s.resources.not {
		return nil
	}
	for _, entry := range s.resources.entries {
		name := nameLabel(entry.String())
		if strings.ContainsAny(name.value, "*?") {
			return nil
		}
		labels = append(labels, name)
	}
	return labels
}
