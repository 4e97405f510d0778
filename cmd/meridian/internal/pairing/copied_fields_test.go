package pairing

import (
	"testing"

	"meridian/cluster/protocol"
	"meridian/store/storetest/fields"
)

func TestSumHasEveryCount(t *testing.T) {
	counts := fields.Filled[protocol.PairCounts]()
	var sum protocol.PairCounts
	add(&sum, *counts)
	fields.WantSame(t, counts, sum)
}
