package cliout

import (
	"bytes"
	"encoding/json"
	"fmt"
	"io"
	"regexp"
	"strings"

	"go.yaml.in/yaml/v4"
)

// writeYAML writes v as YAML, with the field names and field order of its JSON encoding. Parsers of YAML 1.1 and of
// YAML 1.2 read the values of that JSON from it.
func writeYAML(w io.Writer, v any) error {
	text, err := json.Marshal(v)
	if err != nil {
		return err
	}
	defer clear(text)
	d := json.NewDecoder(bytes.NewReader(text)) // the YAML parser rejects some characters that JSON allows
	d.UseNumber()
	node, err := nextYAMLNode(d)
	if err != nil {
		return err
	}
	var b bytes.Buffer
	defer func() { clear(b.Bytes()) }()
	e, err := yaml.NewDumper(&b, yaml.WithV3Defaults(), yaml.WithIndent(2), yaml.WithLineWidth(-1))
	if err != nil {
		return err
	}
	if err := e.Dump(node); err != nil {
		return err
	}
	if err := e.Close(); err != nil {
		return err
	}
	// Control characters are all within double quotes, where YAML has the escapes of JSON.
	_, err = JSONWriter(w).Write(b.Bytes())
	return err
}

// nextYAMLNode converts the next JSON value of d.
func nextYAMLNode(d *json.Decoder) (*yaml.Node, error) {
	token, err := d.Token()
	if err != nil {
		return nil, err
	}
	n := &yaml.Node{Kind: yaml.ScalarNode}
	switch token := token.(type) {
	case nil:
		n.Value = "null"
	case string:
		n.Tag = "!!str"
		n.Value = token
		if needsYAMLQuotes(token) {
			n.Style = yaml.DoubleQuotedStyle
		}
	case json.Number:
		n.Value = token.String()
		if !strings.Contains(n.Value, ".") {
			n.Value = strings.Replace(n.Value, "e", ".0e", 1) // in YAML 1.1, 1e-7 is a string
		}
	case json.Delim:
		n.Kind = yaml.SequenceNode
		if token == '{' {
			n.Kind = yaml.MappingNode
		}
		for d.More() {
			item, err := nextYAMLNode(d)
			if err != nil {
				return nil, err
			}
			n.Content = append(n.Content, item)
		}
		_, err = d.Token() // the closing delimiter
	default:
		n.Value = fmt.Sprint(token)
	}
	return n, err
}

// yaml11Value matches the texts that YAML 1.1 may read as another type than a string (see yaml.org/type). The encoder
// quotes only those of YAML 1.2.
var yaml11Value = regexp.MustCompile(`(?i)^(y|n|yes|no|on|off|=|<<` +
	`|[-+]?0[box][0-9a-f_]+` +
	`|[-+]?[0-9.][0-9_:.]*(e[-+]?[0-9]+)?` +
	`|[0-9]{4}-[0-9][0-9]?-[0-9][0-9]?([t ].*)?)$`)

// needsYAMLQuotes reports whether a string must be written in double quotes.
func needsYAMLQuotes(text string) bool {
	// The encoder writes several lines as a block, which can lose or misplace the blank space at its edges.
	hasBlankEdge := strings.TrimSpace(text) != strings.TrimSuffix(text, "\n") || text == "\n"
	if hasBlankEdge && strings.Contains(text, "\n") {
		return true
	}
	hasControl := strings.ContainsFunc(text, func(r rune) bool { return r != '\n' && isControl(r) })
	return hasControl || yaml11Value.MatchString(text)
}
