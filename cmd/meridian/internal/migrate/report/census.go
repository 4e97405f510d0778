package report

import (
	"cmp"
	"fmt"
	"io"
	"maps"
	"slices"
	"strings"

	"meridian/cmd/meridian/internal/migrate/rowfile"
	"meridian/crypto"
)

// Count is the number of blobs whose header names one version of a key.
type Count struct {
	Region  string `json:"region"` // the region that made the blobs; for a replicated key, several with commas
	Key     string `json:"key"`
	Version string `json:"version"`
	Blobs   int64  `json:"blobs"`
}

// Census counts blobs by the key version in their headers. It calls no region and decrypts nothing, so it trusts the
// headers.
type Census struct {
	Rows     int64   `json:"rows"`
	NotBlobs int64   `json:"not_blobs"` // rows that are unreadable or hold no Meridian blob
	Counts   []Count `json:"counts"`    // sorted by region, key and version
	// Unreadable is the part of NotBlobs that could not be parsed, and so might hold a blob of any key. FirstError says
	// why the first such row is unreadable.
	Unreadable int64  `json:"unreadable,omitempty"`
	FirstError string `json:"fault,omitempty"`

	counts map[keyVersion]map[string]int64 // by region
}

// keyVersion identifies a version of a key in all regions that hold it.
type keyVersion struct {
	key     crypto.KeyID
	version crypto.VersionID
}

// Add counts the rows of a file, except those marked Skip, and updates Counts. If every row lacks the ciphertext field,
// they all count as unreadable. After an error the census is incomplete.
func (c *Census) Add(rows rowfile.Format) error {
	if c.counts == nil {
		c.counts = map[keyVersion]map[string]int64{}
	}
	before := c.Rows
	absent := int64(0)
	reason := ""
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
			reason = row.Err.Reason
		}
	}
	if absent > 0 && absent == c.Rows-before { // a file without any ciphertext must use another field name
		c.Unreadable += absent
		c.FirstError = cmp.Or(c.FirstError, "every row of a file: "+reason+"; name the field with --col-ciphertext")
	}
	c.sortCounts()
	return nil
}

// count adds a row to the census: under its ciphertext's region, key and version, or under NotBlobs if it has no
// Meridian ciphertext. An unreadable row is also counted in Unreadable, and a row with Skip set is ignored.
func (c *Census) count(row *rowfile.Row) {
	if row.Skip { // the row has no value at all
		return
	}
	c.Rows++
	if row.Err != nil && row.Blob == nil && !row.Empty {
		c.Unreadable++
		if c.Unreadable == 1 {
			c.FirstError = fmt.Sprintf("row %d: %s", row.Number, row.Err.Reason)
		}
	}
	blob, err := crypto.ParseBlob(row.Blob)
	if err != nil {
		c.NotBlobs++
		return
	}
	id := keyVersion{blob.KeyID, blob.VersionID}
	if c.counts[id] == nil {
		c.counts[id] = map[string]int64{}
	}
	c.counts[id][blob.Region]++
}

// sortCounts rebuilds Counts from the map of counters.
func (c *Census) sortCounts() {
	c.Counts = make([]Count, 0, len(c.counts))
	for id, byRegion := range c.counts {
		regions := strings.Join(slices.Sorted(maps.Keys(byRegion)), ",")
		count := Count{Region: regions, Key: id.key.String(), Version: id.version.String()}
		for _, blobs := range byRegion {
			count.Blobs += blobs
		}
		c.Counts = append(c.Counts, count)
	}
	slices.SortFunc(c.Counts, func(a, b Count) int {
		return cmp.Or(cmp.Compare(a.Region, b.Region), cmp.Compare(a.Key, b.Key), cmp.Compare(a.Version, b.Version))
	})
}
