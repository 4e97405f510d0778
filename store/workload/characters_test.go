package workload

import (
	"crypto/sha256"
	"fmt"
	"strings"
	"testing"
	"unicode"
	"unicode/utf8"
)

// The hashes in this file come from the standard libraries of Go 1.26 and 1.27. Never change them: if a new version of
// Go or of golang.org/x/text fails a test, add the characters that differ to characters.go.

func wantHash(t *testing.T, name, text, want string) {
	t.Helper()
	got := fmt.Sprintf("%x", sha256.Sum256([]byte(text)))
	if got != want {
		t.Errorf("with Unicode %s, the hash of %s is %s, want %s", unicode.Version, name, got, want)
	}
}

// All nodes must accept the same characters and convert them to the same lower case, whichever Go version built them.
// New input may use only the characters that Go 1.26 knows. Text that is already stored may also use those of Go 1.27.
// The test checks a hash of each of the two sets.
func TestAcceptedCharactersAndTheirLowerCaseAreFixed(t *testing.T) {
	var inNewText, inStoredText []rune
	for r := range unicode.MaxRune + 1 {
		if !utf8.ValidRune(r) || CheckSubject(string(r)) != nil {
			continue
		}
		inStoredText = append(inStoredText, r, toLower(r))
		if !IsNewerCharacter(r) {
			inNewText = append(inNewText, r, toLower(r))
		}
	}
	const (
		ofGo126 = "193b803b6a91730a3a92f9f3c30ec9de33ba2146bddad52bdd776cc1bae8ee3b"
		ofGo127 = "26f8f967ec5b39cffdabd6aa007d06108fe12b9dc356ada99e0ff2e70089148f"
	)
	wantHash(t, "the characters of new text", string(inNewText), ofGo126)
	wantHash(t, "the characters of stored text", string(inStoredText), ofGo127)
}

// After EscapeNewerCharacters, the %q form of every character is the same as in Go 1.26, whichever version of Go runs.
func TestQuotingMatchesGo126(t *testing.T) {
	var all []rune
	for r := range unicode.MaxRune + 1 {
		all = append(all, r)
	}
	quoted := EscapeNewerCharacters(fmt.Sprintf("%q", string(all)+"\xff"))
	wantHash(t, "all quoted characters", quoted, "93af650dfe6bb0ba6094b2479ea52c206559b2b19cf078cc374674a68599051f")
}

// No white space character other than the plain space counts as printable. So validation that calls strings.TrimSpace
// on printable text gives the same result with every version of Go.
func TestOnlyPrintableWhiteSpaceIsTheSpace(t *testing.T) {
	for r := range unicode.MaxRune + 1 {
		if r != ' ' && strings.TrimSpace(string(r)) == "" && isPrintable(string(r)) {
			t.Errorf("%U is white space and is printable", r)
		}
	}
}

// A record that blocks a person's sign-in (a lock-out) has an id that is derived from the name in lower case. Every
// build must compute the same id as Go 1.27, even for capital letters that Go 1.26 does not know.
func TestLockOutIDOfNewerCapitalsMatchesGo127(t *testing.T) {
	const want = "issuer/935173a98dd33d781ae89e916bca8344"
	if got := LockOutID("issuer", "A\uA7CB\U00010D50"); got != want {
		t.Errorf("the id is %s, want %s", got, want)
	}
}
