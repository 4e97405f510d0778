package config

import (
	"fmt"
	"io"
	"maps"
	"reflect"
	"slices"
	"strconv"
	"strings"
	"time"

	"go.yaml.in/yaml/v4"
)

// WriteDefaults writes every setting with its default value and help text, as YAML. It marks the settings that status
// compares between nodes.
func WriteDefaults(w io.Writer) error {
	d := Defaults()
	return writeYAML(w, &d, schema(), "", func(f *field) string {
		if slices.Contains(comparedPaths, f.path) {
			return f.help + " [must agree]"
		}
		return f.help
	})
}

// Write writes the whole configuration as YAML. If origins is set, a comment on each line says where the value came
// from. Secrets appear only as references.
func (l *Loaded) Write(w io.Writer, origins bool) error {
	return writeYAML(w, &l.Config, schema(), "", func(f *field) string {
		if !origins {
			return ""
		}
		return l.Origin(f.path)
	})
}

// writeYAML writes the given fields of c, one value per line, each followed by its comment if that is not empty.
func writeYAML(w io.Writer, c *Config, fields []*field, indent string, comment func(*field) string) error {
	for _, f := range fields {
		if f.kind == kindSection {
			if _, err := fmt.Fprintf(w, "%s%s:\n", indent, f.name); err != nil {
				return err
			}
			if err := writeYAML(w, c, f.fields, indent+"  ", comment); err != nil {
				return err
			}
			continue
		}
		text, err := yamlText(f.valueIn(c), f.kind)
		if err != nil {
			return err
		}
		line := indent + f.name + ": " + text
		if note := comment(f); note != "" {
			line = fmt.Sprintf("%-40s # %s", line, note)
		}
		if _, err := fmt.Fprintln(w, line); err != nil {
			return err
		}
	}
	return nil
}

// yamlText formats a value as a single line of YAML.
func yamlText(v reflect.Value, k fieldKind) (string, error) {
	text, err := yaml.Marshal(flowNode(v, k))
	return strings.TrimSpace(string(text)), err
}

// flowNode converts a value to a YAML node in flow style, which fits on one line.
func flowNode(v reflect.Value, k fieldKind) *yaml.Node {
	list := &yaml.Node{Kind: yaml.SequenceNode, Style: yaml.FlowStyle}
	switch k {
	case kindInt:
		return &yaml.Node{Kind: yaml.ScalarNode, Value: strconv.FormatInt(v.Int(), 10)}
	case kindBool:
		return &yaml.Node{Kind: yaml.ScalarNode, Value: strconv.FormatBool(v.Bool())}
	case kindDuration:
		return &yaml.Node{Kind: yaml.ScalarNode, Value: durationText(time.Duration(v.Int()))}
	case kindSize:
		return &yaml.Node{Kind: yaml.ScalarNode, Value: Size(v.Int()).String()}
	case kindStringList:
		for _, text := range v.Interface().([]string) {
			list.Content = append(list.Content, stringNode(text))
		}
	case kindSectionList:
		for i := range v.Len() {
			item := &yaml.Node{Kind: yaml.MappingNode}
			for _, f := range schemaOf(v.Type().Elem(), "") {
				value := flowNode(v.Index(i).FieldByIndex(f.index), f.kind)
				item.Content = append(item.Content, stringNode(f.name), value)
			}
			list.Content = append(list.Content, item)
		}
	case kindStringMap:
		list.Kind = yaml.MappingNode
		texts := v.Interface().(map[string]string)
		for _, name := range slices.Sorted(maps.Keys(texts)) {
			list.Content = append(list.Content, stringNode(name), stringNode(texts[name]))
		}
	default:
		return stringNode(v.String())
	}
	return list
}

// stringNode returns a YAML node for text. The text is quoted if it would otherwise parse as another type or break a
// flow list.
func stringNode(text string) *yaml.Node {
	n := &yaml.Node{Kind: yaml.ScalarNode, Value: text, Style: yaml.DoubleQuotedStyle}
	if text != "" && !strings.ContainsAny(text, ",[]{}#:=<\n") {
		_ = n.Encode(text) // encoding a string cannot fail
	}
	return n
}

// durationText formats a duration without trailing zero units (2m, not 2m0s), and in days if it is a whole number of
// more than 30 days.
func durationText(d time.Duration) string {
	if day := 24 * time.Hour; d > 30*day && d%day == 0 {
		return fmt.Sprintf("%dd", d/day)
	}
	text := d.String()
	if rest, ok := strings.CutSuffix(text, "m0s"); ok {
		text = rest + "m"
	}
	if rest, ok := strings.CutSuffix(text, "h0m"); ok {
		text = rest + "h"
	}
	return text
}
