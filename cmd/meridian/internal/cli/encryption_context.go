package cli

import (
	"encoding/json"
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

// joinedPairsAnnotation holds a value of a context flag that has the form a=b,c=d.
const joinedPairsAnnotation = "meridian-joined-pairs"

// CheckNewContext rejects a=b,c=d in a flag whose context binds a new ciphertext or a permission. That is one pair
// here, but two for the AWS CLI. Commands that only read must accept it, because existing ciphertexts may have it.
func CheckNewContext(flag *pflag.Flag) error {
	joined := flag.Annotations[joinedPairsAnnotation]
	if joined == nil {
		return nil
	}
	var separate []string
	for _, pair := range splitAtCommas(joined[0]) {
		separate = append(separate, "--"+flag.Name+" "+QuoteContextPair(pair))
	}
	return clierr.UsageError("a comma does not separate the pairs of --%s. For several pairs, pass %s. "+
		"For one value with commas, pass --%[1]s %[3]s", flag.Name, strings.Join(separate, " "), QuoteContextPair(joined[0]))
}

// QuoteContextPair returns NAME=VALUE as a word for a shell, in JSON if CheckNewContext would reject it otherwise.
func QuoteContextPair(pair string) string {
	if len(splitAtCommas(pair)) == 1 {
		return cliout.ShellQuote(pair)
	}
	name, value, _ := strings.Cut(pair, "=")
	object, _ := json.Marshal(map[string]string{name: value}) // strings cannot fail
	return cliout.ShellQuote(string(object))
}

// splitAtCommas splits text at each comma that is followed by NAME=VALUE.
func splitAtCommas(text string) (pairs []string) {
	for i, part := range strings.Split(text, ",") {
		if trimmed := strings.TrimSpace(part); i == 0 || IsPair(trimmed) {
			pairs = append(pairs, trimmed)
		} else {
			pairs[len(pairs)-1] += "," + part
		}
	}
	return pairs
}
