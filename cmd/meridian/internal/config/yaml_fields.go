package config

import (
	"cmp"
	"fmt"
	"reflect"
	"regexp"
	"strings"

	"go.yaml.in/yaml/v3"
)

// ParseYAMLFields is like [ParseYAML] for a struct, but takes field names that differ in case, "-" or "_". It rejects a
// field that is given twice with different values, and calls warn for each unknown field.
func ParseYAMLFields[T any](text []byte, to *T, warn func(error)) error {
	var doc yaml.Node
	if err := ParseYAML(text, &doc); err != nil {
		return err
	}
	m := fieldMatcher{warn: warn, visited: map[typedNode]bool{}}
	if err := m.match(&doc, reflect.TypeFor[T]()); err != nil {
		return err
	}
	if err := doc.Decode(to); err != nil {
		return yamlError(err)
	}
	return nil
}

// fieldMatcher rewrites the keys of a document to the spelling that the decoder expects.
type fieldMatcher struct {
	warn    func(error)
	visited map[typedNode]bool // aliases can repeat a node, and form cycles
}

type typedNode struct {
	node *yaml.Node
	as   reflect.Type
}

// match rewrites all mappings in n, which will be decoded into t. It leaves values of a wrong kind to the decoder.
func (m fieldMatcher) match(n *yaml.Node, t reflect.Type) error {
	n = resolveAlias(n)
	for t.Kind() == reflect.Pointer || t.Kind() == reflect.Slice {
		t = t.Elem()
	}
	if t.Kind() != reflect.Struct || m.visited[typedNode{n, t}] {
		return nil
	}
	m.visited[typedNode{n, t}] = true
	if n.Kind == yaml.MappingNode {
		return m.matchMapping(n, t)
	}
	for _, item := range n.Content {
		if err := m.match(item, t); err != nil {
			return err
		}
	}
	return nil
}

// matchMapping renames the keys of one mapping, and removes repetitions of a field with the same value.
func (m fieldMatcher) matchMapping(n *yaml.Node, t reflect.Type) error {
	var kept []*yaml.Node
	values := map[string]*yaml.Node{}
	for i := 0; i+1 < len(n.Content); i += 2 {
		key := *resolveAlias(n.Content[i])
		value := n.Content[i+1]
		name, valueType := findYAMLField(t, key.Value)
		switch {
		case key.ShortTag() == "!!merge": // "<<" adds the fields of other mappings
			valueType = t
		case valueType == nil:
			m.warn(&YAMLError{key.Line, "ignoring " + describeUnknownField(key.Value)})
			kept = append(kept, &key, value)
			continue
		default:
			key.Value = name
		}
		if err := m.match(value, valueType); err != nil {
			return err
		}
		if first := values[key.Value]; first == nil {
			values[key.Value] = value
			kept = append(kept, &key, value)
		} else if !decodeEqually(first, value, valueType) {
			return &YAMLError{key.Line, key.Value + " is given twice with different values: remove one of them"}
		}
	}
	n.Content = kept
	return nil
}

var separatorRemover = strings.NewReplacer("-", "", "_", "")

// findYAMLField returns the YAML name and the type of the field of struct t that key means, or a nil type.
func findYAMLField(t reflect.Type, key string) (string, reflect.Type) {
	for f := range t.Fields() {
		tag, _, _ := strings.Cut(f.Tag.Get("yaml"), ",")
		name := cmp.Or(tag, strings.ToLower(f.Name))
		isDecoded := f.IsExported() && name != "-"
		if isDecoded && strings.EqualFold(separatorRemover.Replace(name), separatorRemover.Replace(key)) {
			return name, f.Type
		}
	}
	return "", nil
}

// decodeEqually reports whether both nodes hold the same valid value of type t.
func decodeEqually(a, b *yaml.Node, t reflect.Type) bool {
	first := reflect.New(t).Interface()
	second := reflect.New(t).Interface()
	return a.Decode(first) == nil && b.Decode(second) == nil && reflect.DeepEqual(first, second)
}

var fieldNamePattern = regexp.MustCompile(`^[A-Za-z_.-]+\d?$`)

// describeUnknownField quotes a key only if it looks like a name. A missing space, as in {secret:VALUE}, makes a secret
// part of the key.
func describeUnknownField(key string) string {
	if fieldNamePattern.MatchString(key) {
		return fmt.Sprintf("the unknown field %q", key)
	}
	return "an unknown field"
}
