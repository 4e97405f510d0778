package cli

import (
	"testing"
	"time"

	"meridian/store"
)

func TestPurgeDateIsTheEndOfTheStoresUndeleteWindow(t *testing.T) {
	deleted := time.Date(2027, 1, 30, 23, 59, 0, 0, time.UTC)
	want := deleted.Add(store.UndeleteWindow).Format(time.DateOnly)
	if got := PurgeDate(deleted.Format(time.RFC3339)); got != want {
		t.Errorf("PurgeDate = %s, want %s", got, want)
	}
}
