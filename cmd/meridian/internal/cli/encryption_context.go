package cli

import (
	"encoding/json"
	"strings"
	"unicode/utf8"

	"meridian/cmd/meridian/internal/cli/clierr"
	"meridian/crypto"
)

// ContextJSON validates an encryption context given as NAME=VALUE pairs, and returns it as the API takes it. It
// returns "" if pairs is empty.
func ContextJSON(pairs []string) (string, error) {
	if len(pairs) == 0 {
		return "", nil
	}
	context := map[string]string{}
	for _, pair := range pairs {
		key, value, ok := strings.Cut(pair, "=")
		if !ok || key == "" {
			return "", clierr.UsageError("context %q: expected NAME=VALUE", pair)
		}
		if !utf8.ValidString(pair) {
			return "", clierr.UsageError("context %q is not valid UTF-8", pair)
		}
		if _, duplicate := context[key]; duplicate {
			return "", clierr.UsageError("context: %q is given twice", key)
		}
		context[key] = value
	}
	text, err := json.Marshal(context)
	if err != nil {
		return "", err
	}
	if _, err := crypto.ParseContext(text); err != nil {
		return "", clierr.UsageError("context: %w", err)
	}
	return string(text), nil
}

// ParseContext is like ContextJSON, but returns the parsed context.
func ParseContext(pairs []string) (crypto.Context, error) {
	text, err := ContextJSON(pairs)
	if err != nil {
		return crypto.Context{}, err
	}
	return crypto.ParseContext([]byte(text))
}
