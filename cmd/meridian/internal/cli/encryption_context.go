package cli

import (
	"encoding/json"
	"fmt"
	"strings"
	"unicode/utf8"

	"github.com/spf13/pflag"

	"meridian/cmd/meridian/internal/cli/clierr"
	"meridian/cmd/meridian/internal/cli/cliout"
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
			// The text may be a plaintext that followed an unset variable.
			return "", clierr.UsageError("context: expected NAME=VALUE")
		}
		if !utf8.ValidString(pair) {
			return "", clierr.UsageError("context: %q or its value is not valid UTF-8", key)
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

// ambiguityAnnotation holds the reason why a value of a context flag is probably not the single pair that it is read
// as, and what to pass instead.
const ambiguityAnnotation = "meridian-ambiguous-context"

// CheckNewContext rejects an ambiguous value in a flag whose context binds a new ciphertext or a permission, because the
// intended context would not match it. Commands that only read must accept it, because existing ciphertexts may have it.
func CheckNewContext(flag *pflag.Flag) error {
	if ambiguity := flag.Annotations[ambiguityAnnotation]; ambiguity != nil {
		return clierr.UsageError("%s", ambiguity[0])
	}
	return nil
}

// describeAmbiguity returns the text for ambiguityAnnotation, or "" if text is clearly one NAME=VALUE pair.
func describeAmbiguity(flag, text string) string {
	pairs := splitAtCommas(text)
	name, _, hasValue := strings.Cut(text, "=")
	switch {
	case hasValue && strings.ContainsAny(name, `{"`):
		return fmt.Sprintf(`--%s is not valid JSON. Write it like {"NAME":"VALUE"}, or repeat the flag for each pair`, flag)
	case strings.ContainsAny(text, "\r\n"):
		return fmt.Sprintf("--%s has a line break or a carriage return. Remove it, and repeat the flag for each pair. "+
			`For a value with one, pass JSON such as {"NAME":"one\ntwo"}`, flag)
	case len(pairs) == 1:
		return ""
	}
	for i, pair := range pairs { // the AWS CLI reads a=b,c=d as two pairs
		pairs[i] = "--" + flag + " " + QuoteContextPair(pair)
	}
	return fmt.Sprintf("a comma does not separate the pairs of --%s. For several pairs, pass %s. "+
		"For one value with commas, pass --%[1]s %[3]s", flag, strings.Join(pairs, " "), QuoteContextPair(text))
}

// QuoteContextPair returns NAME=VALUE as a word for a shell, in JSON if CheckNewContext would reject it otherwise.
func QuoteContextPair(pair string) string {
	if len(splitAtCommas(pair)) == 1 && !strings.ContainsAny(pair, "{\"\r\n") {
		return cliout.ShellQuote(pair)
	}
	name, value, _ := strings.Cut(pair, "=")
	object, _ := json.Marshal(map[string]string{name: value}) // strings cannot fail
	return cliout.ShellQuote(string(object))
}

// splitAtCommas splits text at each comma that is followed by NAME=VALUE.
func splitAtCommas(text string) (pairs []string) {
	for i, part := range strings.Split(text, ",") {
		if trimmed := strings.TrimSpace(part); i == 0 || isPair(trimmed) {
			pairs = append(pairs, trimmed)
		} else {
			pairs[len(pairs)-1] += "," + part
		}
	}
	return pairs
}
