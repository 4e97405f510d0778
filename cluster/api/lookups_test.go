package api

import (
	"strings"
	"testing"

	"meridian/cluster/api/actions"
	"meridian/cluster/api/protocol"
)

// Every action that takes a key tells a key, an alias and a version that are not there apart from those that are, and
// an alias where it takes none.
func TestNamesThatAreNotThere(t *testing.T) {
	h := newHarness(t, Limits{})
	const gone = "11111111-2222-4333-8444-555555555555"
	for i := range kmsActions {
		a := &kmsActions[i]
		for _, spec := range a.Params {
			name := a.Name + " " + spec.Name
			ask := func(value, code string) {
				t.Helper()
				p := with(fixtures[a.Name](t, h), spec.Name, value)
				if a.Name == "SetDeletionProtection" { // the ARN would contradict
					p = with(p, "ProtectedResourceArn", "-", spec.Name, value)
				}
				if r := h.fails(t, code, a.Name, p); !strings.Contains(r.message(), value) && code != protocol.CodeUnsupportedAlias && code != protocol.CodeInvalidParameter {
					t.Errorf("%s: message %q does not name %s", name, r.message(), value)
				}
			}
			switch {
			case spec.Type == actions.TypeKeyID && spec.Name != "SourceKeyId" && spec.Name != "ProtectedResourceArn":
				ask(gone, protocol.CodeForbiddenKeyNotFound)
				if spec.Alias {
					ask("alias/not-there", protocol.CodeForbiddenAliasNotFound)
				} else {
					ask("alias/not-there", protocol.CodeUnsupportedAlias)
				}
			case spec.Type == actions.TypeVersionID:
				ask(gone, protocol.CodeForbiddenKeyVersionNotFound)
			case spec.Name == "ResourceId" && spec.Required:
				spec.Name = "ResourceId.1"
				ask(gone, protocol.CodeForbiddenKeyNotFound)
				ask("alias/not-there", protocol.CodeInvalidParameter)
			}
		}
	}
	// A blob may name a key that is gone.
	for _, action := range []string{"Decrypt", "ReEncrypt", "ExportDataKey"} {
		p := with(fixtures[action](t, h), "CiphertextBlob", blobNaming(t, gone), "SourceKeyId", "-", "EncryptionContext", "-")
		h.fails(t, protocol.CodeForbiddenKeyNotFound, action, p)
	}
	p := with(fixtures["ExportDataKey"](t, h), "CiphertextBlob", blobOf(t, "cn-shanghai-self", gone))
	h.fails(t, protocol.CodeInvalidParameterWrongRegion, "ExportDataKey", p)
}
