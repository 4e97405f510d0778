package workload

import (
	"errors"
	"strconv"
	"strings"
	"unicode"
	"unicode/utf8"

	"golang.org/x/text/unicode/rangetable"
)

// Package unicode follows the compiler: Go 1.26 has Unicode 15, and Go 1.27 has Unicode 17. All nodes must apply a
// command alike, so this file fixes the versions.
//
// New text is limited to Unicode 15, and any other character is called newer. Stored text can have the newer characters
// of Unicode 17, because release 0.7.0 accepts them if it is built with Go 1.27. Such text must stay in force, follow to
// a partner and be removable, so this package's Check functions accept it. Code that stores new text must also call
// HasNewerCharacter.
var (
	unicode15 = rangetable.Assigned("15.0.0")
	unicode17 = rangetable.Assigned("17.0.0")
)

// ErrNewerCharacter is the reason to reject new text for which HasNewerCharacter is true.
var ErrNewerCharacter = errors.New("it has a character that is not in Unicode 15.0")

// IsNewerCharacter reports whether Unicode 15 lacks r.
func IsNewerCharacter(r rune) bool { return !unicode.Is(unicode15, r) }

// HasNewerCharacter reports whether text has a character that Unicode 15 lacks.
func HasNewerCharacter(text string) bool { return strings.ContainsFunc(text, IsNewerCharacter) }

// EscapeNewerCharacters escapes the characters that Unicode 15 lacks. It turns the output of %q with any version of Go
// into that of Go 1.26.
func EscapeNewerCharacters(text string) string {
	var escaped strings.Builder
	for _, r := range text {
		if IsNewerCharacter(r) {
			escaped.WriteString(strings.Trim(strconv.QuoteRuneToASCII(r), "'"))
		} else {
			escaped.WriteRune(r)
		}
	}
	return escaped.String()
}

// isPrintable reports whether text is printable in Unicode 17.
func isPrintable(text string) bool {
	return utf8.ValidString(text) && !strings.ContainsFunc(text, isUnprintable)
}

func isUnprintable(r rune) bool {
	if IsNewerCharacter(r) {
		return !unicode.Is(unicode17, r) // all additions up to that version are printable
	}
	return !unicode.IsPrint(r)
}

// toLower returns the lower case of a printable character in Unicode 17. The cases are the capitals that Unicode 15
// lacks.
func toLower(r rune) rune {
	switch {
	case r == 0x1C89, r == 0xA7CC, r == 0xA7CE, r == 0xA7D2, r == 0xA7D4, r == 0xA7DA: // Cyrillic and Latin
		return r + 1
	case r == 0xA7CB: // Latin ram's horn
		return 0x0264
	case r == 0xA7DC: // Latin lambda with stroke
		return 0x019B
	case 0x10D50 <= r && r <= 0x10D65: // Garay
		return r + 32
	case 0x16EA0 <= r && r <= 0x16EB8: // Beria Erfe
		return r + 27
	}
	return unicode.ToLower(r)
}
