package target

import (
	"reflect"
	"testing"

	"meridian/cluster/api/client"
	"meridian/cmd/meridian/internal/signin"
	"meridian/store/storetest/fields"
)

// A command that falls back to the partner must call it as the same user, with the same options.
func TestPartnerTargetKeepsEveryFieldButTheRegion(t *testing.T) {
	own := fields.Filled[Target]()
	other := own.PartnerTarget()
	fields.WantSame(t, own, other, "Config.Region", "Config.Endpoints", "Config.CA", "Config.MinIndex",
		"Partner", "Named", "Known", "File", "CAFile", "ExcludesPartner")
	fields.WantAllSet(t, other.Partner, "CA")
}

func TestCopiedCredentialsAreComplete(t *testing.T) {
	own := &Target{
		Config:    client.Config{AccessKeyID: "id", Secret: []byte("secret"), Workload: new(client.Workload)},
		KeySource: "source", Login: new(signin.Settings), LoginName: "login", isKeyNamed: true, hostCaller: hostCaller{region: "r"},
	}
	other := new(Target)
	other.CopyCredentials(own)
	if !reflect.DeepEqual(other, own) {
		t.Errorf("the copy is %+v, want %+v", other, own)
	}

	own.Session = func() (client.Session, error) { return client.Session{}, nil }
	other.CopyCredentials(own)
	if other.Session == nil {
		t.Error("the copy has no session, want that of the original")
	}
}
