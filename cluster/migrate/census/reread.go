package census

// TableReads is what a census has counted in one table, which a search may read several times.
type TableReads struct {
	rows, unknown int64 // the most of any read
}

// BeginRead counts the values of one read of a table apart, until end is called. For each column and key version, the
// read with the most blobs then counts. So no blob counts twice, and a version that any read has found stays.
func (c *Census) BeginRead(earlier *TableReads) (end func()) {
	c.begin("", nil)
	before := *c
	c.counts = map[keyVersion]*Count{}
	return func() {
		for id, n := range c.counts {
			if old := before.counts[id]; old == nil || old.Blobs <= n.Blobs {
				before.counts[id] = n
			}
		}
		c.counts = before.counts
		rows := c.Rows - before.Rows
		unknown := c.Unknown - before.Unknown
		c.Rows -= min(rows, earlier.rows)
		if unknown <= earlier.unknown {
			c.Unknown = before.Unknown
			c.Unreadable = before.Unreadable
			c.FirstUnknown = before.FirstUnknown
			c.Kinds = before.Kinds
		}
		earlier.rows = max(earlier.rows, rows)
		earlier.unknown = max(earlier.unknown, unknown)
	}
}
