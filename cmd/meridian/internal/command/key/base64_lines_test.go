package key

import (
	"encoding/base64"
	"testing"

	"meridian/cmd/meridian/internal/cli/clitest"
)

func TestEveryBase64InputMayBeInLines(t *testing.T) {
	clitest.WantBase64InLines(t, "material", 32, func(text []byte, _ string) ([]byte, error) {
		return (&materialFlags{format: "base64"}).decode(text)
	})
	clitest.WantBase64InLines(t, "wrapped material", wrappedBytes, func(_ []byte, path string) ([]byte, error) {
		return readWrapped(path)
	})
	clitest.WantBase64InLines(t, "import token", 200, func(_ []byte, path string) ([]byte, error) {
		token, err := readToken(path)
		if err != nil {
			return nil, err
		}
		return base64.StdEncoding.DecodeString(token)
	})
}
