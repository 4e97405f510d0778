package migrate

import (
	"strings"
	"testing"

	"github.com/spf13/cobra"
)

// An empty --col flag says that the rows have no such field, so "to" is the application's own.
func TestEmptyColumnFlagRequiresNoField(t *testing.T) {
	for _, flag := range []string{"col-id", "col-context", "col-context-to", "col-to", "col-source-key"} {
		f := newSourceFlags()
		c := &cobra.Command{}
		f.addTo(c)
		if err := c.ParseFlags([]string{"--col-to=", "--" + flag + "="}); err != nil {
			t.Fatal(err)
		}
		rows, err := f.parse(stdStream, strings.NewReader(`{"to":"Bob","":"Alice","ciphertext":"AAAA"}`))
		if err != nil {
			t.Fatalf("--%s: %v", flag, err)
		}
		row, err := rows.Next()
		if err != nil {
			t.Fatal(err)
		}
		if row.Err != nil || row.To != "" || row.ID != "" {
			t.Errorf("--%s: got the key %q, the id %q and the error %v, want none", flag, row.To, row.ID, row.Err)
		}
	}
}
