package cli

import (
	"context"
	"encoding/json"
	"fmt"
	"strings"

	"meridian/cluster/api/protocol"
)

// KeyringReport is the response to DescribeKeyring, in the form in which commands print it.
type KeyringReport struct {
	Keyring protocol.Keyring  `json:"keyring"`
	Key     *protocol.KeyFate `json:"key,omitempty"` // nil unless a key was asked for
	ResponseInfo
}

// DescribeKeyring fetches the keyring of the session's region and, unless keyID is empty, that key's deletion status.
// Under --explain-api, it returns ErrExplained.
func (s *Session) DescribeKeyring(ctx context.Context, keyID string) (*KeyringReport, error) {
	params := map[string]string{}
	if keyID != "" {
		params["KeyId"] = keyID
	}
	var body struct{ Keyring, Key string }
	resp, err := s.CallMeridian(ctx, protocol.ActionDescribeKeyring, params, &body)
	if err != nil {
		return nil, err
	}
	if s.Explain {
		return nil, ErrExplained
	}
	report := &KeyringReport{ResponseInfo: NewResponseInfo(resp)}
	err = json.Unmarshal([]byte(body.Keyring), &report.Keyring)
	if err == nil && keyID != "" {
		err = json.Unmarshal([]byte(body.Key), &report.Key)
	}
	if err != nil {
		return nil, fmt.Errorf("the response to DescribeKeyring is malformed: %w", err)
	}
	return report, nil
}

// RotationText describes in one line the current step of a keyring rotation, and anything that blocks it.
func RotationText(r *protocol.KeyringRotation) string {
	parts := []string{string(r.Step)}
	switch r.Step {
	case protocol.StepReplaceNodeKeys:
		parts[0] = "step 1 of 3: replacing the node keys"
	case protocol.StepRewrap:
		parts[0] = "step 2 of 3: rewrapping the secrets"
	case protocol.StepReplaceNodeKeysAgain:
		parts[0] = "step 3 of 3: replacing the node keys again"
	}
	if len(r.WaitingFor) > 0 {
		parts = append(parts, "waiting for "+strings.Join(r.WaitingFor, ", "))
	}
	if r.Damaged > 0 {
		parts = append(parts, fmt.Sprintf("damaged secrets: %d (%s)", r.Damaged, strings.Join(r.Names, ", ")))
	}
	if r.Error != "" {
		parts = append(parts, "the leader's last attempt failed: "+r.Error)
	}
	return strings.Join(parts, "; ")
}
