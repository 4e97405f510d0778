package actions

import (
	"fmt"
	"testing"

	"meridian/cluster/node"
	"meridian/cluster/node/nodeerr"
	"meridian/cluster/protocol"
	"meridian/crypto"
)

func TestAPIErrorExplainsAFullDiskAndAnUnapprovedAlgorithm(t *testing.T) {
	full := &node.DiskFullError{Node: "n1"}
	for name, test := range map[string]struct {
		err           error
		code, message string
	}{
		"nearly full disk": {
			full,
			protocol.CodeServiceUnavailableTemporary,
			"This node is temporarily unavailable: the disk of node n1 is nearly full, so this node rejects writes.",
		},
		"no space even for a revocation": {
			fmt.Errorf("%w: %w", full, nodeerr.ErrNoSpaceToRevoke),
			protocol.CodeServiceUnavailableTemporary,
			"This node is temporarily unavailable: the disk of node n1 is full, and the space for revocations is " +
				"used up, so this change was not made; free up space there.",
		},
		"unapproved algorithm": {
			fmt.Errorf("SM4: %w", crypto.ErrNotApproved),
			protocol.CodeUnsupportedOperation,
			"CreateKey is not possible here: SM4: crypto: not approved in FIPS 140-only mode.",
		},
	} {
		t.Run(name, func(t *testing.T) {
			got := ToAPIError(new(Service).testCall("CreateKey", "root"), test.err)
			if got.Code != test.code {
				t.Errorf("the code is %s, want %s", got.Code, test.code)
			}
			if got.Message != test.message {
				t.Errorf("the message is %q, want %q", got.Message, test.message)
			}
		})
	}
}
