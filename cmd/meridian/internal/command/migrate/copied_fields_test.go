package migrate

import (
	"testing"

	"meridian/cluster/migrate/journal"
	"meridian/store/storetest/fields"
)

func TestViewHasEveryCountOfARun(t *testing.T) {
	header := fields.Filled[journal.Header]()
	last := fields.Filled[journal.Checkpoint]()
	view := newRunView("journal", *header, *last, journal.History{})
	fields.WantSame(t, header, view)
	fields.WantSame(t, last, view, "Output") // the checkpoint has its size, and the view its name
	fields.WantSame(t, last.Counts, view)
}
