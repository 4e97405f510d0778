package migrate

import (
	"cmp"
	"fmt"
	"io"
	"slices"

	"meridian/cluster/migrate/rowfile"
	"meridian/crypto"
)

// Count is how many blobs name one version of a key.
type Count struct {
	Region  string `json:"region"`
	Key     string `json:"key"`
	Version string `json:"version"`
	Blobs   int64  `json:"blobs"`
}

// Census counts blobs by what their headers name. It asks nobody and opens nothing, and so believes the headers.
type Census struct {
	Rows     int64   `json:"rows"`
	NotBlobs int64   `json:"not_blobs"` // rows that cannot be read, or hold no blob of Meridian
	Counts   []Count `json:"counts"`    // by region, key and version
	// Unreadable are those of NotBlobs that nobody can tell anything about, and Fault is why the first of them cannot be read.
	Unreadable int64  `json:"unreadable,omitempty"`
	Fault      string `json:"fault,omitempty"`

	counts map[Count]int64
}

// Add counts the rows of a file.
func (c *Census) Add(rows rowfile.Format) error {
	if c.counts == nil {
		c.counts = map[Count]int64{}
	}
	before := c.Rows
	absent := int64(0)
	why := ""
	for {
		row, err := rows.Next()
		if err == io.EOF {
			break
		}
		if err != nil {
			return err
		}
		c.count(row)
		if row.Absent {
			absent = absent + 1
			why = row.Fault.Reason
		}
	}
	if absent > 0 && absent == c.Rows-before { // some rows may lack a ciphertext; where all do, it has another name
		c.Unreadable += absent
		c.Fault = cmp.Or(c.Fault, "every row of a file: "+why+"; --col-ciphertext names the member")
	}
	c.list()
	return nil
}

func (c *Census) count(row *rowfile.Row) {
	if row.Skip { // it has no value at all
		return
	}
	c.Rows++
	if row.Fault != nil && row.Blob == nil && !row.Empty {
		c.Unreadable++
		if c.Unreadable == 1 {
			c.Fault = fmt.Sprintf("row %d: %s", row.Number, row.Fault.Reason)
		}
	}
	blob, err := crypto.ParseBlob(row.Blob)
	if err != nil {
		c.NotBlobs++
		return
	}
	c.counts[Count{Region: blob.Region, Key: blob.KeyID.String(), Version: blob.VersionID.String()}]++
}

// list puts the counts in their order.
func (c *Census) list() {
	c.Counts = make([]Count, 0, len(c.counts))
	for what, blobs := range c.counts {
		what.Blobs = blobs
		c.Counts = append(c.Counts, what)
	}
	slices.SortFunc(c.Counts, func(a, b Count) int {
		return cmp.Or(cmp.Compare(a.Region, b.Region), cmp.Compare(a.Key, b.Key), cmp.Compare(a.Version, b.Version))
	})
}
