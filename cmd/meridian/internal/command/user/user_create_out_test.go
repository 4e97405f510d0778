package user

import (
	"strings"
	"testing"
)

func TestSettingsFileNeedsTheAccessKeyAndItsSecret(t *testing.T) {
	const id, secret = "AWS_ACCESS_KEY_ID", "AWS_SECRET_ACCESS_KEY"
	value := strings.Repeat("s", secretLength)
	plain := id + "=AK\n" + secret + "=" + value + "\n"
	for name, c := range map[string]struct {
		content string
		want    bool
	}{
		"as written":        {plain, true},
		"no final newline":  {strings.TrimSpace(plain), true},
		"BOM and CRLF":      {"\ufeff" + strings.ReplaceAll(plain, "\n", "\r\n"), true},
		"UTF-16":            {"\xff\xfe" + strings.Join(strings.Split(plain, ""), "\x00") + "\x00", true},
		"export and quotes": {"set -a\n  export " + id + `="AK" # ours` + "\n" + secret + "='" + value + "'\n", true},
		"commented out":     {"# " + id + "=AK\n# " + secret + "=" + value + "\n", false},
		"cut secret":        {id + "=AK\n" + secret + "=" + value[1:], false},
		"no secret":         {id + "=AK\n", false},
		"empty secret":      {id + "=AK\n" + secret + `="" # fill in`, false},
		"replaced later":    {plain + id + "=other\n", false},
	} {
		file := settingsFile{content: []byte(c.content)}
		variables, err := file.variables()
		if err != nil {
			t.Fatalf("%s: %v", name, err)
		}
		if got := hasAccessKey(variables, "AK"); got != c.want {
			t.Errorf("%s: hasAccessKey = %t, want %t", name, got, c.want)
		}
	}
}
