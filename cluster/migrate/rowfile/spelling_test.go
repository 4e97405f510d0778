package rowfile

import (
	"fmt"
	"strings"
	"testing"
)

// readNamed reads one row, in CSV and in JSON, that has a ciphertext and these columns. Each value is its column's name.
func readNamed(columns Columns, names ...string) (rows map[string]*Row, errs map[string]error) {
	line := strings.Join(names, ",")
	object := `{"Cipher Text":"AAAA"`
	for _, name := range names {
		object += fmt.Sprintf(",%q:%q", name, name)
	}
	rows = map[string]*Row{}
	errs = map[string]error{}
	for kind, input := range map[string]string{"CSV": "cipher_text," + line + "\nAAAA," + line, "JSON": object + "}"} {
		format, err := DetectFormat(strings.NewReader(input), columns)
		if err == nil {
			rows[kind], err = format.Next()
		}
		if err == nil && rows[kind].Err != nil {
			err = rows[kind].Err
		}
		errs[kind] = err
	}
	return rows, errs
}

func TestNamesMatchInAnySpellingAndAnExactNameWins(t *testing.T) {
	columns := Columns{Blob: "ciphertext", ID: "newkey", To: "new_key", Required: []string{"new_key"}}
	for want, names := range map[string][]string{
		"New Key": {"newkey", "New Key"},
		"newKey":  {"newKey", "newkey"},
		"NEW-KEY": {"newkey", "NEW-KEY"},
		"new_key": {"newkey", "newKey", "new_key", "New Key"},
	} {
		rows, errs := readNamed(columns, names...)
		for kind, err := range errs {
			if err != nil {
				t.Errorf("%s with %q: %v", kind, names, err)
			} else if got := rows[kind].To; got != want {
				t.Errorf("%s with %q: read the column %q, want %q", kind, names, got, want)
			}
		}
	}
}

func TestTwoInexactNamesAreAmbiguous(t *testing.T) {
	_, errs := readNamed(Columns{Blob: "ciphertext", To: "new_key"}, "newKey", "New Key")
	for kind, err := range errs {
		if err == nil || !strings.Contains(err.Error(), "appears twice") {
			t.Errorf("%s: got %v, want an error that the name appears twice", kind, err)
		}
	}
}
