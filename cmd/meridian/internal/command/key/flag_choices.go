package key

import (
	"strings"

	"meridian/cmd/meridian/internal/cli/clierr"
	"meridian/crypto"
	"meridian/store/typo"
)

// flagChoice is one value of an enumerated flag, together with the API's name for it. The flag accepts both.
type flagChoice struct{ flagValue, apiValue string }

// The values of --usage, --origin and --wrapping.
var (
	usageChoices = []flagChoice{
		{"encrypt", crypto.UsageEncrypt},
		{"sign", crypto.UsageSign},
		{"mac", crypto.UsageMAC},
		{"key-agreement", crypto.UsageKeyAgreement},
		{"encapsulate", crypto.UsageEncapsulate},
	}
	originChoices   = []flagChoice{{"kms", "Aliyun_KMS"}, {"external", "EXTERNAL"}}
	wrappingChoices = []flagChoice{
		{"oaep-sha256", string(crypto.RSAESOAEPSHA256)},
		{"oaep-sha1", string(crypto.RSAESOAEPSHA1)},
		{"pkcs1", string(crypto.RSAESPKCS1v15)},
		{"aes-sha256", string(crypto.RSAAESKeyWrapSHA256)},
		{"aes-sha1", string(crypto.RSAAESKeyWrapSHA1)},
	}
)

// parseChoice returns the API's name for a flag's value, ignoring case. An empty value yields "" without an error.
func parseChoice(flag, text string, choices []flagChoice) (string, error) {
	if text == "" {
		return "", nil
	}
	for _, choice := range choices {
		if strings.EqualFold(text, choice.flagValue) || strings.EqualFold(text, choice.apiValue) {
			return choice.apiValue, nil
		}
	}
	return "", clierr.UsageError("%s %q: expected %s", flag, text, typo.OrList(flagValues(choices)))
}

func flagValues(choices []flagChoice) (all []string) {
	for _, choice := range choices {
		all = append(all, choice.flagValue)
	}
	return all
}
