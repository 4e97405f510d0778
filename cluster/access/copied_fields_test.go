package access

import (
	"encoding/base64"
	"strings"
	"testing"
	"time"

	"google.golang.org/protobuf/proto"

	"meridian/cluster/access/oidc"
	"meridian/store/storepb"
	"meridian/store/storetest/fields"
)

// A trust's earlier sessions have been ended. A new session must be valid, and must carry all that limits it.
func TestNewSessionHasEveryField(t *testing.T) {
	trust := &Identity{
		Principal: *fields.Filled[Principal](), AccessKeyID: "trust", Secret: []byte("secret"), Active: true,
		trust: &trustIdentity{
			Trust:    &storepb.Trust{IssuerId: "issuer", Subject: "job", MaxSessionSeconds: 900, SessionsEndedMs: 1},
			issuer:   &storepb.Issuer{Name: "ci", NameClaim: "email"},
			isActive: true,
			grants:   []storepb.Grant{storepb.Grant_GRANT_OPERATE},
		},
	}
	request := &ExchangeRequest{Token: &oidc.Token{Subject: "job"}, Duration: time.Hour, Now: time.Unix(1000, 0)}
	id, err := newSession(trust, request, "name")
	if err != nil {
		t.Fatal(err)
	}
	fields.WantAllSet(t, id, "MinSignature", "Previous", "Session.IsRevoked")
	fields.WantSame(t, trust.Principal, id.Principal)
	if id.Session.IsRevoked {
		t.Error("the new session is revoked, want it valid")
	}
	if len(id.Session.grants) == 0 {
		t.Error("the session has no grants, want those of its user")
	}

	encoded, err := base64.RawURLEncoding.DecodeString(strings.TrimPrefix(id.Session.Token, sessionTokenPrefix))
	if err != nil {
		t.Fatal(err)
	}
	inToken := new(storepb.Session)
	if err := proto.Unmarshal(encoded, inToken); err != nil {
		t.Fatal(err)
	}
	fields.WantAllSet(t, inToken)
}
