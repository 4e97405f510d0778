package crypt

import (
	"errors"
	"io"
	"testing"

	"meridian/cluster/api/client"
	"meridian/cluster/protocol"
	"meridian/cmd/meridian/internal/cli"
	"meridian/cmd/meridian/internal/cli/cliout"
	"meridian/cmd/meridian/internal/kms"
	"meridian/crypto"
)

// After a rotation during an outage, the region withholds the newest public key. An older version's signature must still
// verify. Any other signature is not known to be invalid, because the withheld version may have made it.
func TestVerifyTriesTheVersionsBehindAWithheldOne(t *testing.T) {
	s := &cli.Session{Printer: &cliout.Printer{Format: "table", Out: io.Discard, Err: io.Discard}}
	request := verifyRequest{key: "k", scheme: crypto.MLDSA, versions: []string{"new", "old"}}
	withheld := &client.Error{Code: protocol.CodeRejectedUnsupportedOperation}
	for isValid, want := range map[bool]error{true: nil, false: withheld} {
		err := verifySignature(s, request, func(i int) (kms.Verification, kms.ResponseInfo, error) {
			if i == 0 {
				return kms.Verification{}, kms.ResponseInfo{}, withheld
			}
			return kms.Verification{Valid: isValid}, kms.ResponseInfo{}, nil
		})
		if !errors.Is(err, want) {
			t.Errorf("if the old version reports %v: got %v, want %v", isValid, err, want)
		}
	}
}
