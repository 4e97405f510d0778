package protocol

import "testing"

func TestIsWrite(t *testing.T) {
	// IsWrite gets only a name. So actions of the same name in different API versions, such as ListTagResources, must
	// be of the same kind.
	for _, action := range Actions() {
		if got, want := IsWrite(action.Name), action.Kind == KindWrite; got != want {
			t.Errorf("IsWrite(%s) of version %s = %v, want %v", action.Name, action.Version, got, want)
		}
	}
	if !IsWrite("DescribeSomethingNew") {
		t.Error("an unknown action must not be retried")
	}
}
