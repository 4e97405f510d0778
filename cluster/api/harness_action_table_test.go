package api

import (
	"encoding/json"
	"errors"
	"os"
	"slices"
	"strconv"
	"strings"
	"testing"
	"time"

	"meridian/cluster/api/actions"
	"meridian/cluster/protocol"
)

// These names, limits and messages duplicate the product's on purpose, so that the tests fail if the product's change.
const (
	usageEncrypt, usageSign = "ENCRYPT/DECRYPT", "SIGN/VERIFY"
	maxVersions, maxTags    = 50, 20
	tagRows, tagScan        = 200, 1000
	digestBytes             = 32
	importTokenBytes        = 32
	importTokenTime         = 24 * time.Hour
	maxImportTokens         = 10_000
	maxTrustedRegions       = 32
	maxTrustedEndpoints     = 4096
	maxTrustedCA            = 16 << 10
	errBase64               = "it must be standard Base64 with padding and without line breaks"
	notDecrypted            = "CiphertextBlob does not decrypt: it is corrupt, or was encrypted with a different key, version or algorithm."
)

// documents holds the response fields and key states that testdata/actions.json documents.
type documents struct {
	Actions []documentedAction
	States  []map[string]any `json:"state_matrix"`
}

type documentedAction struct {
	Name     string
	Later    bool // the action is not implemented
	Response []struct{ Path, Type, Note string }
}

// readDocuments reads testdata/actions.json, and leaves out the actions that are not implemented.
func readDocuments(tb testing.TB) (d documents) {
	tb.Helper()
	data, err := os.ReadFile("testdata/actions.json")
	if err := errors.Join(err, json.Unmarshal(data, &d)); err != nil {
		tb.Fatal(err)
	}
	d.Actions = slices.DeleteFunc(d.Actions, func(a documentedAction) bool { return a.Later })
	return d
}

// allActions returns every action that needs a signature, from all API versions. If two versions have an action of the
// same name, the second action is called NAME@VERSION.
func allActions() []actions.Action {
	all := slices.DeleteFunc(actionTable.All(), func(a actions.Action) bool {
		return a.Name == protocol.ActionAssumeRoleWithOIDC
	})
	for i, a := range all {
		if entry(a.Name).Version != a.Version {
			all[i].Name += "@" + a.Version
		}
	}
	return all
}

// entry looks up an action in the action table, by NAME or NAME@VERSION. It returns nil for an unknown action.
func entry(action string) *actions.Action {
	name, named, _ := strings.Cut(action, "@")
	for _, version := range []string{named, protocol.KMSVersion, protocol.RAMVersion, protocol.STSVersion, protocol.MeridianVersion} {
		if a, _ := actionTable.Lookup(version, name); a != nil {
			return a
		}
	}
	return nil
}

func nameOf(action string) string { return strings.Split(action, "@")[0] }

func versionOf(action string) string {
	if a := entry(action); a != nil {
		return a.Version
	}
	return protocol.KMSVersion
}

func decimal(n int64) string { return strconv.FormatInt(n, 10) }

// kmsActions lists the actions of the KMS API.
var kmsActions = actionTable.OfVersion(protocol.KMSVersion)
