package console

import (
	"os/exec"
	"slices"
	"strings"
	"testing"
	"unicode/utf8"

	"meridian/cmd/meridian/internal/cli/cliout"
	"meridian/store/storetest/must"
)

var awkwardTexts = []string{
	"", "plain", "two words", "it's", `"$HOME" $(id) ` + "`id`", `back\slash\`, "a;b|c&d>e", "*", "~", "#", "!!", "密钥",
	"line\nbreak\r", "\x1b[201~ id", "it's \u202e \\ ! 7", "\t1", `x\' ; echo second command #`, "=ls",
}

func TestShellReadsBackEachWord(t *testing.T) {
	bash, err := exec.LookPath("bash")
	if err != nil {
		t.Skip("needs bash")
	}
	line := shell{}.line(newCall("", "words", awkwardTexts...))
	out, err := exec.Command(bash, "-c", `meridian() { shift; printf '%s\0' "$@"; }; `+line).Output()
	must.OK(t, err)
	if got := strings.Split(strings.TrimSuffix(string(out), "\x00"), "\x00"); !slices.Equal(got, awkwardTexts) {
		t.Errorf("bash read %s as %q; want %q", line, got, awkwardTexts)
	}
}

func FuzzQuoteEscapesControlCharacters(f *testing.F) {
	for _, text := range awkwardTexts {
		f.Add(text)
	}
	f.Fuzz(func(t *testing.T, text string) {
		if quoted := quote(text); utf8.ValidString(text) && cliout.Printable(quoted) != quoted {
			t.Errorf("%q is quoted with a control character: %q", text, quoted)
		}
	})
}

func TestCommandsNameTheirRegionAndProtectLeadingHyphens(t *testing.T) {
	s := shell{flags: []string{"--region", "hz", "--regions", "/my files/regions.yaml"}}
	const flags = `--region hz --regions '/my files/regions.yaml'`
	for want, c := range map[string]call{
		"meridian key tag K --remove 'a b' " + flags:           newCall("", "key tag", "K").with("--remove", "a b"),
		"meridian ak create " + flags + " -- --yes > next.env": newCall("", "ak create", "--yes").into("next.env"),
	} {
		if got := s.line(c); got != want {
			t.Errorf("got  %s\nwant %s", got, want)
		}
	}
}

// Fish treats a backslash inside single quotes as an escape, and zsh expands a leading "=". The expected forms avoid
// both. The test compares strings, because those shells may not be installed.
func TestQuotingSuitsFishAndZsh(t *testing.T) {
	for text, want := range map[string]string{`x\' ; id #`: `'x'\\''\'' ; id #'`, "=ls": "'=ls'", "a=b": "a=b"} {
		if got := quote(text); got != want {
			t.Errorf("%s is quoted as %s, want %s", text, got, want)
		}
	}
}
