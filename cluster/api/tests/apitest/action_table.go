package apitest

import (
	"encoding/json"
	"errors"
	"os"
	"slices"
	"strconv"
	"strings"
	"testing"
	"time"

	"meridian/cluster/api"
	"meridian/cluster/api/actions"
	"meridian/cluster/protocol"
)

// These names, limits and messages duplicate the product's on purpose, so that the tests fail if the product's change.
const (
	UsageEncrypt, UsageSign = "ENCRYPT/DECRYPT", "SIGN/VERIFY"
	MaxVersions, MaxTags    = 50, 20
	TagRows, TagScan        = 200, 1000
	DigestBytes             = 32
	ImportTokenBytes        = 32
	ImportTokenTime         = 24 * time.Hour
	MaxImportTokens         = 10_000
	MaxTrustedRegions       = 32
	MaxTrustedEndpoints     = 4096
	MaxTrustedCA            = 16 << 10
	ErrBase64               = "it must be standard Base64 with padding and without line breaks"
	ProfileQuery            = "profile"
	NotDecrypted            = "CiphertextBlob does not decrypt: it is corrupt, or was encrypted with a different key, version or algorithm."
)

// documents holds the response fields and key states that testdata/actions.json documents.
type documents struct {
	Actions []DocumentedAction
	States  []map[string]any `json:"state_matrix"`
}

type DocumentedAction struct {
	Name     string
	Later    bool // the action is not implemented
	Response []struct{ Path, Type, Note string }
}

// ReadDocuments reads testdata/actions.json, and leaves out the actions that are not implemented.
func ReadDocuments(tb testing.TB) (d documents) {
	tb.Helper()
	data, err := os.ReadFile("../../testdata/actions.json")
	if err := errors.Join(err, json.Unmarshal(data, &d)); err != nil {
		tb.Fatal(err)
	}
	d.Actions = slices.DeleteFunc(d.Actions, func(a DocumentedAction) bool { return a.Later })
	return d
}

// AllActions returns every action that needs a signature, from all API versions. If two versions have an action of the
// same name, the second action is called NAME@VERSION.
func AllActions() []actions.Action {
	all := slices.DeleteFunc(api.Actions().All(), func(a actions.Action) bool {
		return a.Name == protocol.ActionAssumeRoleWithOIDC
	})
	for i, a := range all {
		if Entry(a.Name).Version != a.Version {
			all[i].Name += "@" + a.Version
		}
	}
	return all
}

// Entry looks up an action in the action table, by NAME or NAME@VERSION. It returns nil for an unknown action.
func Entry(action string) *actions.Action {
	name, named, _ := strings.Cut(action, "@")
	for _, version := range []string{named, protocol.KMSVersion, protocol.RAMVersion, protocol.STSVersion, protocol.MeridianVersion} {
		if a, _ := api.Actions().Lookup(version, name); a != nil {
			return a
		}
	}
	return nil
}

func NameOf(action string) string { return strings.Split(action, "@")[0] }

func versionOf(action string) string {
	if a := Entry(action); a != nil {
		return a.Version
	}
	return protocol.KMSVersion
}

func Decimal(n int64) string { return strconv.FormatInt(n, 10) }

// KMSActions lists the actions of the KMS API.
var KMSActions = api.Actions().OfVersion(protocol.KMSVersion)
