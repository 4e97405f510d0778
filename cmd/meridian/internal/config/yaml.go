package config

import (
	"bytes"
	"errors"
	"fmt"
	"io"
	"regexp"
	"strings"

	"go.yaml.in/yaml/v3"
)

// YAMLError says what is wrong with a text, and in which line. It quotes nothing of it, which may be a secret.
type YAMLError struct {
	Line int
	Text string
}

func (e *YAMLError) Error() string { return fmt.Sprintf("line %d: %s", e.Line, e.Text) }

// ParseYAML reads a text that is one document, YAML or JSON. What stands in a second one would be passed over: it is refused.
// Errors are [*YAMLError].
func ParseYAML(text []byte, to any) error {
	d := yaml.NewDecoder(bytes.NewReader(text))
	if err := d.Decode(to); err == io.EOF {
		return nil // an empty file says nothing
	} else if err != nil {
		return yamlError(err)
	}
	var next yaml.Node
	switch err := d.Decode(&next); {
	case err == io.EOF:
		return nil
	case err != nil:
		return yamlError(err)
	}
	return &YAMLError{next.Line, "a second document begins, behind a line of ---: put all into one"}
}

var yamlLine = regexp.MustCompile(`^(?:yaml: )?line (\d+): `)

// yamlError puts the line of an error of the parser into its place.
func yamlError(err error) *YAMLError {
	text := err.Error()
	line := 1
	var kinds *yaml.TypeError
	if errors.As(err, &kinds) {
		text = kinds.Errors[0]
	}
	if m := yamlLine.FindStringSubmatch(text); m != nil {
		_, _ = fmt.Sscan(m[1], &line) // digits, by the expression
		text = text[len(m[0]):]
	}
	if kinds != nil {
		return &YAMLError{line, "want " + wantedKind(text)}
	}
	return &YAMLError{line, "not YAML: " + withoutQuotes(strings.TrimPrefix(text, "yaml: "))}
}

// wantedKind is what belongs where the parser found something else, by the Go type that it names last.
func wantedKind(text string) string {
	switch _, kind, _ := strings.Cut(text, " into "); {
	case strings.HasPrefix(kind, "[]"):
		return "a list here"
	case kind == "string":
		return "a text here"
	case strings.HasPrefix(kind, "int"):
		return "a number here"
	}
	return "names with values here"
}

// withoutQuotes cuts what a parser quotes of the file, which may be a secret that
// was written into it. Single characters, such as a missing ',', stay.
func withoutQuotes(text string) string {
	for i := 0; i < len(text); i++ {
		quote := text[i]
		if quote != '\'' && quote != '"' && quote != '`' {
			continue
		}
		if i+2 < len(text) && text[i+2] == quote {
			i += 2
			continue
		}
		// The last one that fits: what is quoted may have quotes itself.
		end := strings.LastIndexByte(text, quote)
		if end == i {
			return text[:i] + "…"
		}
		return text[:i] + "…" + text[end+1:]
	}
	return text
}
