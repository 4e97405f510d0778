//go:build databases

package e2e

import (
	"bytes"
	"encoding/json"
	"os"
	"os/exec"
	"strings"
	"testing"

	"meridian/cluster/migrate/census"
	"meridian/cmd/meridian/tests/harness"
)

// "key census" finds a ciphertext, such as a Tink or SOPS envelope, inside a larger value of a binary, text or JSON
// column. Large values are read in parts, so the rows have the ciphertext at offsets near the boundaries of those
// parts. Each row must be counted exactly once.
func TestTableCensusSearchesValuesOfAnySize(t *testing.T) {
	eachDatabase(t, func(t *testing.T, s *databaseServer) {
		envelope := func(name string) []byte {
			content, err := os.ReadFile("../../../../cluster/migrate/embedded/testdata/envelopes/" + name)
			s.must(err)
			return content
		}
		columns := "b longblob, t longtext CHARACTER SET utf8mb4, j json"
		if s.kind == "postgres" {
			columns = "b bytea, t text, j jsonb"
		}
		s.exec("CREATE TABLE TABLE_NAME (tenant varchar(9), id int, " + columns + ", PRIMARY KEY (tenant, id))")
		tink := envelope("tink-envelope.bin")
		// A value of up to 64 KiB is read whole, and a larger one in parts of 4 MiB. The offsets place the Tink envelope,
		// in this order: at the start of the value, ending at 64 KiB, ending one byte after that, ending at 4 MiB, and with
		// its header split between two parts.
		offsets := []int{0, 64<<10 - len(tink), 64<<10 - len(tink) + 1, 4<<20 - len(tink), 4<<20 - 20}
		for id, offset := range offsets {
			filler := strings.Repeat("é", offset)
			s.exec("INSERT INTO TABLE_NAME (tenant, id) VALUES ('a', ?)", id)
			s.exec("UPDATE TABLE_NAME SET b = ? WHERE id = ?", append(bytes.Repeat([]byte{0xff}, offset), tink...), id)
			s.exec("UPDATE TABLE_NAME SET t = ? WHERE id = ?", filler+string(envelope("sops-age.yaml")), id)
			s.exec("UPDATE TABLE_NAME SET j = ? WHERE id = ?", `["`+filler+`",`+string(envelope("tink-keyset.json"))+"]", id)
		}
		for _, column := range []string{"b", "t", "j"} {
			out, err := exec.CommandContext(t.Context(), harness.Binary, "key", "census", "--db", s.url(),
				"--table", "app_keys", "--key", "tenant,id", "--column", column, "--vault-context", "tenant",
				"--output", "json").CombinedOutput()
			if err != nil {
				t.Fatalf("column %s: %v\n%s", column, err, out)
			}
			var got census.Census
			s.must(json.Unmarshal(out, &got))
			unknown := int64(0)
			if column == "b" { // after other binary data, an envelope is no evidence
				unknown = int64(len(offsets) - 1)
			}
			if len(got.Counts) != 1 || got.Counts[0].Blobs != int64(len(offsets)) || got.Unknown != unknown {
				t.Errorf("column %s: got %s, want one ciphertext in each row", column, out)
			}
		}
	})
}
