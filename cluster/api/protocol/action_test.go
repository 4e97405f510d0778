package protocol

import "testing"

func TestIsWrite(t *testing.T) {
	// Two API versions have a ListTagResources, and IsWrite goes by the name alone.
	for _, action := range Actions() {
		if got, want := IsWrite(action.Name), action.Kind == KindWrite; got != want {
			t.Errorf("IsWrite(%s) of version %s = %v, want %v", action.Name, action.Version, got, want)
		}
	}
	if !IsWrite("DescribeSomethingNew") {
		t.Error("an unknown action must not be retried")
	}
}
