package key

import (
	"slices"
	"strings"

	"meridian/cmd/meridian/internal/cli"
	"meridian/crypto"
	"meridian/store/typo"
)

func keySpecNames() (names []string) {
	for _, s := range cli.KeySpecs {
		names = append(names, s.Name)
	}
	return names
}

// word is a choice on the command line and what the API calls it, which is taken
// as well.
type word struct{ typed, api string }

// Choices of several verbs.
var (
	usageWords    = []word{{"encrypt", "ENCRYPT/DECRYPT"}, {"sign", "SIGN/VERIFY"}}
	originWords   = []word{{"kms", "Aliyun_KMS"}, {"external", "EXTERNAL"}}
	wrappingWords = []word{
		{"oaep-sha256", string(crypto.RSAESOAEPSHA256)}, {"oaep-sha1", string(crypto.RSAESOAEPSHA1)}, {"pkcs1", string(crypto.RSAESPKCS1v15)},
	}
)

// choose finds what the API calls a choice; "" stays that.
func choose(flag, text string, words []word) (string, error) {
	if text == "" {
		return "", nil
	}
	for _, w := range words {
		if strings.EqualFold(text, w.typed) || strings.EqualFold(text, w.api) {
			return w.api, nil
		}
	}
	return "", cli.UsageError("%s %q: want %s", flag, text, typo.OrList(typedWords(words)))
}

func typedWords(words []word) (all []string) {
	for _, w := range words {
		all = append(all, w.typed)
	}
	return all
}

// chooseName finds a name of the API whatever its case; "" stays that.
func chooseName(flag, text string, names []string) (string, error) {
	if text == "" {
		return "", nil
	}
	i := slices.IndexFunc(names, func(name string) bool { return strings.EqualFold(text, name) })
	if i < 0 {
		return "", cli.UsageError("%s %q: want %s", flag, text, typo.OrList(names))
	}
	return names[i], nil
}
