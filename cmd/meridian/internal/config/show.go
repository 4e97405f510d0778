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

	"go.yaml.in/yaml/v3"
)

// WriteDefaults writes every key with its default and what it is for, as YAML.
func WriteDefaults(w io.Writer) error {
	d := Defaults()
	return writeYAML(w, &d, schema(), "", func(f *field) string { return f.help })
}

// Write writes the configuration as YAML; with origins, where each value came
// from stands beside it. Secrets are references and shown as such.
func (l *Loaded) Write(w io.Writer, origins bool) error {
	return writeYAML(w, &l.Config, schema(), "", func(f *field) string {
		if !origins {
			return ""
		}
		return l.Origin(f.path)
	})
}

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
		text, err := yamlText(f.in(c), f.kind)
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

// yamlText is a value on one line, as the file would hold it.
func yamlText(v reflect.Value, k kind) (string, error) {
	text, err := yaml.Marshal(inline(v, k))
	return strings.TrimSpace(string(text)), err
}

func inline(v reflect.Value, k kind) *yaml.Node {
	list := &yaml.Node{Kind: yaml.SequenceNode, Style: yaml.FlowStyle}
	switch k {
	case kindInt:
		return &yaml.Node{Kind: yaml.ScalarNode, Value: strconv.FormatInt(v.Int(), 10)}
	case kindDuration:
		return &yaml.Node{Kind: yaml.ScalarNode, Value: durationText(time.Duration(v.Int()))}
	case kindSize:
		return &yaml.Node{Kind: yaml.ScalarNode, Value: Size(v.Int()).String()}
	case kindTexts:
		for _, text := range v.Interface().([]string) {
			list.Content = append(list.Content, quoted(text))
		}
	case kindSections:
		for i := range v.Len() {
			item := &yaml.Node{Kind: yaml.MappingNode}
			for _, f := range schemaOf(v.Type().Elem(), "") {
				item.Content = append(item.Content, quoted(f.name), inline(v.Index(i).FieldByIndex(f.index), f.kind))
			}
			list.Content = append(list.Content, item)
		}
	case kindNamed:
		list.Kind = yaml.MappingNode
		texts := v.Interface().(map[string]string)
		for _, name := range slices.Sorted(maps.Keys(texts)) {
			list.Content = append(list.Content, quoted(name), quoted(texts[name]))
		}
	default:
		return quoted(v.String())
	}
	return list
}

// quoted is a text, in quotes where YAML needs them: it would read as something
// else, or break a flow list.
func quoted(text string) *yaml.Node {
	n := &yaml.Node{Kind: yaml.ScalarNode, Value: text, Style: yaml.DoubleQuotedStyle}
	if text != "" && !strings.ContainsAny(text, ",[]{}#:") {
		_ = n.Encode(text) // never fails on a text
	}
	return n
}

// durationText drops the zero units of time.Duration's own form: 2m, not 2m0s.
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
