package config

import (
	"fmt"
	"path/filepath"
	"reflect"
	"slices"
	"strconv"
	"strings"

	"go.yaml.in/yaml/v4"
)

// layer parses one source of settings (the file, one environment variable or one --set) into typed values. It records
// the location of each value and all parse errors.
type layer struct {
	dir      string                // the base of relative paths
	where    func(line int) string // formats a location for messages
	values   map[*field]any        // of the same types as the fields of Config
	origins  map[string]string     // the location of each value, by dotted path
	unparsed map[string]bool       // paths that the source tried to set, but that failed to parse
	problems Problems
}

func newLayer(dir string, where func(line int) string) *layer {
	return &layer{
		dir:      dir,
		where:    where,
		values:   map[*field]any{},
		origins:  map[string]string{},
		unparsed: map[string]bool{},
	}
}

func (r *layer) fail(line int, format string, args ...any) {
	r.problems = append(r.problems, newProblem(r.where(line), fmt.Sprintf(format, args...)))
}

// readDocument parses a whole YAML file.
func (r *layer) readDocument(text []byte) {
	if err := checkLargeConfig(text); err != nil {
		r.failSyntax(err)
		return
	}
	doc, err := parseYAML(text)
	if err != nil {
		r.failSyntax(err)
		return
	}
	if len(doc.Content) == 0 {
		return // an empty file sets nothing
	}
	r.readSection(doc.Content[0], schema(), "", r.readValue)
	if len(r.problems) == 0 {
		return
	}
	if cause := findUnusualSpace(text); cause != nil {
		r.problems = slices.Insert(r.problems, 0, newProblem(r.where(cause.Line), cause.Text))
	}
}

// readSection parses a YAML mapping whose keys must be among fields. It descends into subsections and calls readValue
// for every other key. path locates the mapping in messages and may contain list indexes.
func (r *layer) readSection(
	n *yaml.Node, fields []*field, path string, readValue func(f *field, line int, n *yaml.Node),
) {
	n = resolveAlias(n)
	if isNull(n) {
		return
	}
	if n.Kind != yaml.MappingNode {
		walkLeaves(fields, func(f *field) { r.unparsed[f.path] = true })
		r.fail(n.Line, "%s must contain nested keys, such as %q", describePath(path), fields[0].name)
		return
	}
	seen := map[string]int{}
	for i := 0; i+1 < len(n.Content) && !r.problems.isOverLimit(); i += 2 {
		key := n.Content[i]
		content := n.Content[i+1]
		keyPath := joinPath(path, key.Value)
		if first, twice := seen[key.Value]; twice {
			r.fail(key.Line, "%q is set twice, first on line %d", keyPath, first)
			continue
		}
		seen[key.Value] = key.Line
		f := fieldNamed(fields, key.Value)
		switch {
		case f == nil:
			near := nearestKey(keyPath)
			r.unparsed[near] = true
			advice := suggestion(near, fields)
			if strings.Contains(key.Value, ".") {
				advice = nestingAdvice(keyPath, near, advice)
			}
			r.fail(key.Line, "unknown key %q%s", keyPath, advice)
		case f.kind == kindSection:
			r.readSection(content, f.fields, keyPath, readValue)
		default:
			readValue(f, key.Line, content)
		}
	}
}

// suggestion returns the end of the message about an unknown key: the nearest key if there is one, and otherwise the
// keys that are valid at this level.
func suggestion(near string, siblings []*field) string {
	if near != "" {
		return fmt.Sprintf(", did you mean %q?", near)
	}
	names := make([]string, len(siblings))
	for i, f := range siblings {
		names[i] = f.name
	}
	return "; valid keys here are " + strings.Join(names, ", ")
}

// nestingAdvice returns the end of the message about a key with dots: the nested form of the setting that it means. If
// no setting is near, the advice is a general rule, followed by fallback.
func nestingAdvice(path, near, fallback string) string {
	const rule = ": write nested keys instead of dots"
	walkLeaves(schema(), func(f *field) {
		if f.kind == kindStringMap && strings.HasPrefix(path, f.path+".") {
			near = path // the rest names an entry
		}
	})
	if near == "" {
		return rule + fallback
	}
	return fmt.Sprintf("%s, as in %q", rule, nestedForm(near, schema()))
}

// nestedForm writes the dotted path of a setting among fields as YAML on one line.
func nestedForm(path string, fields []*field) string {
	name, rest, isNested := strings.Cut(path, ".")
	f := fieldNamed(fields, name)
	switch {
	case !isNested, f == nil:
		return path + ": ..."
	case f.kind == kindSectionList:
		return name + ": [{ " + nestedForm(rest, f.fields) + " }]"
	}
	return name + ": { " + nestedForm(rest, f.fields) + " }"
}

// readValue parses and stores the value of a field that is not a section. line is the line of its key. A null value
// sets nothing, so the value of an earlier layer stays.
func (r *layer) readValue(f *field, line int, n *yaml.Node) {
	n = resolveAlias(n)
	if isNull(n) {
		return // "key:" alone leaves the value as it is
	}
	var v any
	var ok bool
	if f.kind == kindSectionList {
		v, ok = r.readSectionList(f, n)
	} else {
		v, ok = r.readLeaf(f, f.path, n)
	}
	if !ok {
		r.unparsed[f.path] = true
		return
	}
	r.values[f] = v
	r.origins[f.path] = r.where(line)
}

// readSectionList parses a list of mappings into a slice of the field's item type.
func (r *layer) readSectionList(f *field, n *yaml.Node) (any, bool) {
	if n.Kind != yaml.SequenceNode {
		r.fail(n.Line, "%q must be a list", f.path)
		return nil, false
	}
	before := len(r.problems)
	list := reflect.MakeSlice(reflect.SliceOf(f.itemType), 0, len(n.Content))
	for i, content := range n.Content {
		if r.problems.isOverLimit() {
			return nil, false
		}
		item := reflect.New(f.itemType).Elem()
		path := f.path + "[" + strconv.Itoa(i) + "]"
		r.readSection(content, f.fields, path, func(inner *field, _ int, n *yaml.Node) {
			n = resolveAlias(n)
			if isNull(n) {
				return
			}
			if v, ok := r.readLeaf(inner, joinPath(path, inner.name), n); ok {
				item.FieldByIndex(inner.index).Set(reflect.ValueOf(v))
			}
		})
		list = reflect.Append(list, item)
	}
	return list.Interface(), len(r.problems) == before
}

// readLeaf parses a scalar, a list of strings or a map of strings, according to the field's kind.
func (r *layer) readLeaf(f *field, path string, n *yaml.Node) (any, bool) {
	switch f.kind {
	case kindStringList:
		return r.readStringList(path, n)
	case kindStringMap:
		return r.readStringMap(path, n)
	}
	if n.Kind != yaml.ScalarNode {
		r.fail(n.Line, "%q must be a single value", path)
		return nil, false
	}
	v, err := r.parseScalar(f, n.Value)
	if err != nil {
		r.fail(n.Line, "%s: %v", path, err)
		return nil, false
	}
	return v, true
}

// readStringList returns the YAML sequence n as a []string. If n is not a list of scalars, it records a problem and
// returns false.
func (r *layer) readStringList(path string, n *yaml.Node) (any, bool) {
	if n.Kind != yaml.SequenceNode {
		r.fail(n.Line, "%q must be a list", path)
		return nil, false
	}
	list := []string{}
	for _, content := range n.Content {
		content = resolveAlias(content)
		if content.Kind != yaml.ScalarNode {
			r.fail(content.Line, "%q must be a list of strings", path)
			return nil, false
		}
		list = append(list, content.Value)
	}
	return list, true
}

// readStringMap parses a mapping of strings to strings.
func (r *layer) readStringMap(path string, n *yaml.Node) (any, bool) {
	if n.Kind != yaml.MappingNode {
		r.fail(n.Line, "%q must be a map of names to strings", path)
		return nil, false
	}
	texts := map[string]string{}
	for i := 0; i+1 < len(n.Content); i += 2 {
		key := n.Content[i]
		content := resolveAlias(n.Content[i+1])
		if _, twice := texts[key.Value]; twice {
			r.fail(key.Line, "%q names %q twice", path, key.Value)
			return nil, false
		}
		if content.Kind != yaml.ScalarNode {
			r.fail(content.Line, "%q must have a single string for %q", path, key.Value)
			return nil, false
		}
		texts[key.Value] = content.Value
	}
	return texts, true
}

// parseScalar converts text to the field's type. Relative paths are resolved against r.dir.
func (r *layer) parseScalar(f *field, text string) (any, error) {
	switch f.kind {
	case kindInt:
		return parseInt(text)
	case kindBool:
		return parseBool(text)
	case kindSwitch:
		if text == "" && f.path == "export.keys" { // unset is a value of its own, and is shown like this
			return "", nil
		}
		return parseSwitch(text)
	case kindDuration:
		return parseDuration(text)
	case kindSize:
		return ParseSize(text)
	case kindSecret:
		ref, err := parseSecretRef(text)
		return ref.Resolve(r.dir), err
	}
	if f.isPath && text != "" && !filepath.IsAbs(text) {
		return filepath.Join(r.dir, text), CheckPath(text)
	}
	return text, nil
}

// resolveAlias returns the node that a YAML alias (*name) refers to, or n if it is not an alias.
func resolveAlias(n *yaml.Node) *yaml.Node {
	if n.Kind == yaml.AliasNode {
		return n.Alias
	}
	return n
}

func isNull(n *yaml.Node) bool { return n.Kind == yaml.ScalarNode && n.Tag == "!!null" }

// describePath returns a setting's path in quotes for an error message, or "the configuration" for the empty path.
func describePath(path string) string {
	if path == "" {
		return "the configuration"
	}
	return strconv.Quote(path)
}
