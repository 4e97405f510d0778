package config

import (
	"cmp"
	"fmt"
	"reflect"
	"regexp"
	"strings"
	"unicode/utf8"

	"go.yaml.in/yaml/v4"

	"meridian/store/textfile"
)

// ParseYAMLFields decodes a single YAML or JSON document into a struct, whose field names may differ in case, blanks,
// "-" or "_". It rejects a field that is given twice with different values, and calls warn for the first unknown
// fields. An empty text leaves to unchanged. All errors are of type [*YAMLError].
func ParseYAMLFields[T any](text []byte, to *T, warn func(error)) error {
	doc, err := parseYAML(text)
	if err != nil {
		return err
	}
	if err := decodeFields(doc, to, warn); err != nil {
		return err.withSpaceHint(text)
	}
	return nil
}

// NodeID returns node.id from the first document of any YAML text, or "" if it has none.
func NodeID(text []byte) (string, error) {
	var doc yaml.Node
	if err := yaml.Unmarshal(text, &doc); err != nil {
		return "", yamlError(err)
	}
	var file struct{ Node struct{ ID string } }
	if err := decodeFields(&doc, &file, func(error) {}); err != nil {
		return file.Node.ID, err
	}
	return file.Node.ID, nil
}

// decodeFields is [ParseYAMLFields] for a parsed document.
func decodeFields[T any](doc *yaml.Node, to *T, warn func(error)) *YAMLError {
	if len(doc.Content) == 0 {
		return nil
	}
	m := fieldMatcher{warn: warn, copies: map[typedNode]*yaml.Node{}, fields: map[reflect.Type]yamlFields{}}
	matched, err := m.match(doc.Content[0], reflect.TypeFor[T]())
	if err != nil {
		return err
	}
	if err := matched.Decode(to); err != nil {
		return yamlError(err)
	}
	return nil
}

// fieldMatcher copies the parts of a document that the decoder needs, with the keys spelled as the decoder expects.
// The decoder compares all pairs of a mapping's keys, so it would take minutes for a large file of another kind.
type fieldMatcher struct {
	warn    func(error)
	unknown int                      // the number of unknown fields so far
	copies  map[typedNode]*yaml.Node // aliases can repeat a node, and form cycles
	fields  map[reflect.Type]yamlFields
}

type typedNode struct {
	node *yaml.Node
	as   reflect.Type
}

// match returns the copy of n that will be decoded into t. A value of a wrong kind loses its content, and is left for
// the decoder to reject.
func (m *fieldMatcher) match(n *yaml.Node, t reflect.Type) (_ *yaml.Node, err *YAMLError) {
	if n.Kind == yaml.ScalarNode {
		return n, nil
	}
	if t.Kind() == reflect.Pointer {
		t = t.Elem()
	}
	if known := m.copies[typedNode{n, t}]; known != nil {
		return known, nil
	}
	matched := *n
	matched.Content = nil
	if n.Anchor != "" {
		m.copies[typedNode{n, t}] = &matched
	}
	switch {
	case n.Kind == yaml.AliasNode:
		matched.Alias, err = m.match(n.Alias, t)
	case n.Kind != yamlKind(t):
	case n.Kind == yaml.MappingNode:
		matched.Content, err = m.matchMapping(n, t)
	default:
		matched.Content, err = m.matchItems(n, t.Elem())
	}
	return &matched, err
}

// yamlKind returns the kind of node that can be decoded into t.
func yamlKind(t reflect.Type) yaml.Kind {
	switch t.Kind() {
	case reflect.Pointer:
		return yamlKind(t.Elem())
	case reflect.Struct:
		return yaml.MappingNode
	case reflect.Slice:
		return yaml.SequenceNode
	}
	return yaml.ScalarNode
}

// matchItems returns the items of a list, up to the first of a wrong kind. Only the first error is reported.
func (m *fieldMatcher) matchItems(n *yaml.Node, t reflect.Type) (kept []*yaml.Node, _ *YAMLError) {
	for _, item := range n.Content {
		matched, err := m.match(item, t)
		if err != nil {
			return nil, err
		}
		kept = append(kept, matched)
		if value := resolveAlias(item); value.Kind != yamlKind(t) && !isNull(value) {
			break
		}
	}
	return kept, nil
}

// matchMapping returns the known fields of a mapping with their keys renamed, and without repetitions of a field with
// the same value.
func (m *fieldMatcher) matchMapping(n *yaml.Node, t reflect.Type) (kept []*yaml.Node, _ *YAMLError) {
	if m.fields[t] == nil {
		m.fields[t] = yamlFieldsOf(t)
	}
	values := map[string]*yaml.Node{}
	for i := 0; i+1 < len(n.Content); i += 2 {
		written := resolveAlias(n.Content[i])
		f, isKnown := m.fields[t][textfile.FoldName(written.Value)]
		isMerge := written.ShortTag() == "!!merge" // "<<" adds the fields of other mappings
		valueType := f.valueType
		switch {
		case isMerge && n.Content[i+1].Kind == yaml.SequenceNode:
			valueType = reflect.SliceOf(t)
		case isMerge:
			valueType = t
		case !isKnown:
			m.warnOfUnknown(written)
			continue
		case (written.Value != f.name || f.isHint) && !hasType(n.Content[i+1], valueType):
			// Earlier releases ignored these fields, so a file may use their names for something else.
			m.warn(&YAMLError{written.Line, "ignoring the field " + f.name + ", whose value has another type"})
			continue
		}
		key := *written
		key.Value = cmp.Or(f.name, key.Value)
		value, err := m.match(n.Content[i+1], valueType)
		if err != nil {
			return nil, err
		}
		first := values[key.Value]
		if first == nil {
			values[key.Value] = value
			kept = append(kept, &key, value)
		} else if resolveAlias(first) != resolveAlias(value) && !decodeEqually(first, value, valueType) {
			return nil, &YAMLError{key.Line, key.Value + " is given twice with different values: remove one of them"}
		}
	}
	return kept, nil
}

// hasType reports whether n is of the kind of t, and for a scalar whether it is a valid value of t.
func hasType(n *yaml.Node, t reflect.Type) bool {
	n = resolveAlias(n)
	if n.Kind == yaml.ScalarNode {
		return n.Decode(reflect.New(t).Interface()) == nil
	}
	return n.Kind == yamlKind(t)
}

// maxFieldWarnings limits the unknown fields that are reported one by one.
const maxFieldWarnings = 20

func (m *fieldMatcher) warnOfUnknown(key *yaml.Node) {
	m.unknown++
	switch {
	case m.unknown <= maxFieldWarnings:
		m.warn(&YAMLError{key.Line, "ignoring " + describeUnknownField(key.Value)})
	case m.unknown == maxFieldWarnings+1:
		m.warn(&YAMLError{key.Line, "ignoring more unknown fields, which are not listed"})
	}
}

// yamlFields holds the fields of a struct by their normalized names.
type yamlFields map[string]yamlField

type yamlField struct {
	name      string // as the decoder expects it
	valueType reflect.Type
	isHint    bool // it has the tag hint, so an invalid value gets only a warning
}

func yamlFieldsOf(t reflect.Type) yamlFields {
	fields := yamlFields{}
	for f := range t.Fields() {
		tag, _, _ := strings.Cut(f.Tag.Get("yaml"), ",")
		name := cmp.Or(tag, strings.ToLower(f.Name))
		if f.IsExported() && name != "-" {
			fields[textfile.FoldName(name)] = yamlField{name, f.Type, f.Tag.Get("hint") != ""}
		}
	}
	return fields
}

// decodeEqually reports whether both nodes hold the same valid value of type t.
func decodeEqually(a, b *yaml.Node, t reflect.Type) bool {
	first := reflect.New(t).Interface()
	second := reflect.New(t).Interface()
	return a.Decode(first) == nil && b.Decode(second) == nil && reflect.DeepEqual(first, second)
}

var fieldNamePattern = regexp.MustCompile(`^[A-Za-z_.-]{1,64}\d?$`)

// describeUnknownField quotes a key only if it looks like a name. A missing space, as in {secret:VALUE}, makes a secret
// part of the key.
func describeUnknownField(key string) string {
	if fieldNamePattern.MatchString(key) {
		return fmt.Sprintf("the unknown field %q", key)
	}
	if at := strings.IndexFunc(key, isUnusualSpace); at >= 0 {
		r, _ := utf8.DecodeRuneInString(key[at:])
		return "an unknown field whose name contains " + describeSpace(r)
	}
	return "an unknown field"
}
