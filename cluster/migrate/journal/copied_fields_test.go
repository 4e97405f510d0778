package journal

import (
	"testing"

	"meridian/store/storetest/fields"
)

func TestSumsHaveEveryField(t *testing.T) {
	var counts Counts
	counts.Add(*fields.Filled[Counts]())
	fields.WantSame(t, fields.Filled[Counts](), counts)

	var traffic Traffic
	traffic.add(*fields.Filled[Traffic]())
	fields.WantSame(t, fields.Filled[Traffic](), traffic, "Region") // only traffic of the same region is added
}
