package config

import (
	"bytes"
	"errors"
	"fmt"
	"io"
	"strings"

	"go.yaml.in/yaml/v4"
)

// YAMLError describes a mistake in a YAML text and gives its line. It never quotes the text, which may contain a
// secret.
type YAMLError struct {
	Line int
	Text string
}

func (e *YAMLError) Error() string { return fmt.Sprintf("line %d: %s", e.Line, e.Text) }

// parseYAML parses a single YAML or JSON document. An empty text yields a node without content. A second document is
// an error, because it would otherwise be ignored silently.
func parseYAML(text []byte) (*yaml.Node, *YAMLError) {
	d := yaml.NewDecoder(bytes.NewReader(text))
	var doc, next yaml.Node
	err := d.Decode(&doc)
	if err == nil {
		err = d.Decode(&next)
	}
	switch {
	case err == io.EOF:
		return &doc, nil
	case err != nil:
		return nil, yamlError(err).withSpaceHint(text)
	}
	return nil, &YAMLError{next.Line, "a second YAML document begins after ---: merge the documents into one"}
}

// yamlError converts an error of the parser to a YAMLError, without the input that it quotes.
func yamlError(err error) *YAMLError {
	if mismatches, ok := errors.AsType[*yaml.LoadErrors](err); ok {
		first := mismatches.Errors[0]
		return &YAMLError{first.Mark.Line, "expected " + wantedKind(first.Message)}
	}
	invalid, ok := errors.AsType[*yaml.LoadError](err)
	if !ok {
		return &YAMLError{1, "invalid YAML: " + redactQuoted(err.Error())}
	}
	text := "invalid YAML: " + redactQuoted(invalid.Message)
	// The parser notices a bracket or quote that is not closed only on a later line.
	if invalid.ContextMsg != "" && invalid.ContextMark.Line != invalid.Mark.Line {
		text += fmt.Sprintf(" %s that begins on line %d", invalid.ContextMsg, invalid.ContextMark.Line)
	}
	return &YAMLError{max(invalid.Mark.Line, 1), text}
}

// wantedKind describes the expected kind of value, given the parser's message "cannot construct ... into TYPE".
func wantedKind(text string) string {
	switch _, kind, _ := strings.Cut(text, " into "); {
	case strings.HasPrefix(kind, "[]"):
		return "a list here"
	case kind == "string":
		return "a string here"
	case strings.HasPrefix(kind, "int"):
		return "a number here"
	}
	return "a mapping here"
}

// redactQuoted replaces the input that a parser message quotes with an ellipsis, since it may be a secret. Quoted
// single characters, such as a missing ',', are kept.
func redactQuoted(text string) string {
	for i := 0; i < len(text); i++ {
		quote := text[i]
		if quote != '\'' && quote != '"' && quote != '`' {
			continue
		}
		if word, _, _ := strings.Cut(text[i:], " "); len(word) == 3 && word[2] == quote {
			i += 2
			continue
		}
		// Cut up to the last matching quote, because the quoted input may itself contain quotes.
		end := strings.LastIndexByte(text, quote)
		if end == i {
			return text[:i] + "…"
		}
		return text[:i] + "…" + text[end+1:]
	}
	return text
}
