package aws

import (
	"fmt"
	"strings"

	"meridian/cluster/api/internal/wire"
	"meridian/crypto"
	"meridian/crypto/strictjson"
)

// passContext makes an encryption context, if there is one, a parameter of the action.
func (x *Exchange) passContext(name string) {
	text, found := x.take(name, strictjson.Object)
	if !found {
		return
	}
	if len(text) > crypto.MaxContextBytes {
		text = compactContext(text)
	}
	x.set(name, text)
}

// compactContext removes whitespace and needless escapes from a context. The actions limit the length of its text, and
// SDKs escape different characters, so one SDK might otherwise fail to decrypt another's ciphertext. It returns an
// invalid context unchanged, for the action to reject.
func compactContext(text string) string {
	pairs, err := strictjson.ParsePairs(nil, wire.UnsafeBytes(text))
	if err != nil {
		return text
	}
	fields := make([]string, len(pairs))
	for i, pair := range pairs {
		name := shortEscapes.Replace(string(pair.Name))
		value := shortEscapes.Replace(string(pair.Value))
		fields[i] = `"` + name + `":"` + value + `"`
	}
	return "{" + strings.Join(fields, ",") + "}"
}

// shortEscapes escapes only the characters that JSON requires, each in its shortest form.
var shortEscapes = func() *strings.Replacer {
	pairs := []string{`"`, `\"`, `\`, `\\`, "\b", `\b`, "\f", `\f`, "\n", `\n`, "\r", `\r`, "\t", `\t`}
	for c := range ' ' {
		pairs = append(pairs, string(c), fmt.Sprintf(`\u%04x`, c)) // an earlier pair takes precedence
	}
	return strings.NewReplacer(pairs...)
}()
