package signin

import (
	"testing"

	"meridian/cluster/api/client"
	"meridian/store/storetest/fields"
)

func TestStoredSessionKeepsEveryField(t *testing.T) {
	session := fields.Filled[client.Session]()
	fields.WantSame(t, session, newStoredSession(*session).session())
}
