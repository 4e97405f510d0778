package crypt

import (
	"testing"

	"meridian/cmd/meridian/internal/cli/clitest"
	"meridian/cmd/meridian/internal/cli/dataio"
)

func TestEveryBase64InputMayBeInLines(t *testing.T) {
	clitest.WantBase64InLines(t, "ciphertext", 200, func(text []byte, _ string) ([]byte, error) {
		return dataio.DecodeBlob(text)
	})
	clitest.WantBase64InLines(t, "signature", 256, func(text []byte, _ string) ([]byte, error) {
		return signatureFlag.decode(text)
	})
	clitest.WantBase64InLines(t, "digest", 32, func(_ []byte, path string) ([]byte, error) {
		return (&messageFlags{digestFile: path}).explicitDigest(nil)
	})
}
