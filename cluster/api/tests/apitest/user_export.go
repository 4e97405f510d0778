package apitest

import (
	"fmt"
	"strings"
	"testing"
	"time"

	"meridian/cluster/api"
	"meridian/cluster/protocol/rows"
)

const (
	FarRegion, FarAccount = "cn-shanghai-self", "6543210987654321"
	FarARN                = "acs:kms:" + FarRegion + ":" + FarAccount + ":"
)

// UserTransfer is two regions with different accounts. Users are exported from the region in the field "here", and
// imported into the one in the field "there".
type UserTransfer struct {
	Here, There *Harness
	Key         Params // the parameters of ExportUser that name the destination region and its public key
}

func NewUserTransfer(t testing.TB) *UserTransfer {
	j := &UserTransfer{Here: NewHarness(t, api.Limits{}), There: NewHarnessOf(t, api.Limits{}, FarRegion, FarAccount)}
	j.Key = j.Here.Pin(t, j.There)
	return j
}

// Pin makes this region trust the given region's transport key, the public key under which exports to that region are
// encrypted. It returns the parameters of ExportUser for that destination.
func (h *Harness) Pin(t testing.TB, other *Harness) Params {
	other.OK(t, "RotateTransportKey", nil)
	k := other.OK(t, "GetTransportKey", nil)
	h.OK(t, "TrustRegion", Params{"Region": other.ID, "Fingerprint": k.Text("Fingerprint"),
		"Endpoints": "https://far:9410"})
	return Params{
		"To":                  other.ID,
		"TransportKey":        k.Text("PublicKey"),
		"TransportKeyVersion": fmt.Sprint(k.Number("TransportKeyVersion")),
	}
}

// Export exports the user u, and returns the parameters with which the destination region can call ImportUser.
func (j *UserTransfer) Export(t testing.TB, u *Harness, more ...string) Params {
	t.Helper()
	j.Here.Clock.Advance(time.Millisecond)
	exported := j.Here.OK(t, "ExportUser", With(With(j.Key, "UserName", u.User), more...))
	return j.Bundle(Unb64(t, exported.Text("Parcel")))
}

// Bundle returns the parameters of ImportUser for an encrypted export.
func (j *UserTransfer) Bundle(message []byte) Params {
	return Params{
		"From":                j.Here.ID,
		"TransportKeyVersion": j.Key["TransportKeyVersion"],
		"Apply":               "true",
		RowsParam:             string(rows.AppendMessage(nil, message)),
	}
}

// Carry exports and imports a user, and requires that the import's response contains the given strings.
func (j *UserTransfer) Carry(t *testing.T, u *Harness, words ...string) {
	t.Helper()
	Says(t, j.There.OK(t, "ImportUser", j.Export(t, u)), words...)
}

// Says requires that a response contains each of the given strings.
func Says(t *testing.T, r Reply, words ...string) {
	t.Helper()
	for _, w := range words {
		if !strings.Contains(r.Raw, w) {
			t.Errorf("got %s, want it to contain %q", r.Raw, w)
		}
	}
}

// KeyCalled creates a key with the given aliases, and returns its id.
func (h *Harness) KeyCalled(t testing.TB, aliases ...string) string {
	id := h.NewKey(t)
	for _, alias := range aliases {
		h.OK(t, "CreateAlias", Params{"AliasName": alias, "KeyId": id})
	}
	return id
}

// Sealing returns the parameters of an Encrypt call with the key.
func Sealing(key string, more ...string) Params {
	return With(Params{"KeyId": key, "Plaintext": B64("x")}, more...)
}

const NoChanges = `"Changes":{"Change":[]}`

// CarryWorkload exports the user of a workload, and imports it into the other region. The import's response must
// contain each of the given strings.
func (j *UserTransfer) CarryWorkload(t *testing.T, w *WorkloadClient, words ...string) {
	t.Helper()
	user := w.region.Root()
	user.User = w.User
	j.Carry(t, user, words...)
}
