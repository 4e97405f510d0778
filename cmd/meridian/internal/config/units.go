package config

import (
	"errors"
	"fmt"
	"math"
	"strconv"
	"strings"
	"time"

	"github.com/xhit/go-str2duration/v2"
)

// Size is a number of bytes.
type Size int64

// Binary units of Size.
const (
	KiB Size = 1 << 10
	MiB Size = 1 << 20
	GiB Size = 1 << 30
	TiB Size = 1 << 40
)

var sizeUnits = []struct {
	suffix string
	bytes  Size
}{
	{"TiB", TiB}, {"GiB", GiB}, {"MiB", MiB}, {"KiB", KiB},
	{"TB", 1e12}, {"GB", 1e9}, {"MB", 1e6}, {"KB", 1e3}, {"kB", 1e3},
	{"B", 1},
}

// String formats the size in the largest binary unit that divides it evenly.
func (s Size) String() string {
	if s == 0 {
		return "0"
	}
	for _, u := range sizeUnits[:4] {
		if s%u.bytes == 0 {
			return strconv.FormatInt(int64(s/u.bytes), 10) + u.suffix
		}
	}
	return strconv.FormatInt(int64(s), 10) + "B"
}

// ParseSize parses a whole number with a unit: B, KiB, MiB, GiB, TiB, or the decimal KB, MB, GB, TB. Zero needs no
// unit.
func ParseSize(text string) (Size, error) {
	if text == "0" {
		return 0, nil
	}
	for _, u := range sizeUnits {
		number, ok := strings.CutSuffix(text, u.suffix)
		if !ok {
			continue
		}
		n, err := strconv.ParseInt(strings.TrimSpace(number), 10, 64)
		switch {
		case err != nil || n < 0:
			return 0, fmt.Errorf("%q is not a size such as 64MiB", text)
		case n > math.MaxInt64/int64(u.bytes):
			return 0, fmt.Errorf("%q is too large", text)
		}
		return Size(n) * u.bytes, nil
	}
	if isNumber(text) {
		return 0, fmt.Errorf("%s needs a unit, such as %sMiB", text, text)
	}
	return 0, fmt.Errorf("%q is not a size such as 64MiB", text)
}

// parseDuration parses a duration such as 500ms, 2m30s or 30d. Zero needs no unit. Negative durations are rejected.
func parseDuration(text string) (time.Duration, error) {
	d, err := str2duration.ParseDuration(text)
	switch {
	case err != nil && isNumber(text):
		return 0, fmt.Errorf("%s needs a unit, such as %ss", text, text)
	case err != nil:
		return 0, fmt.Errorf("%q is not a duration such as 500ms, 2s or 15m", text)
	case d < 0:
		return 0, errors.New("a duration cannot be negative")
	}
	return d, nil
}

// isNumber reports whether text is one or more decimal digits, without a sign or a point.
func isNumber(text string) bool {
	return text != "" && strings.Trim(text, "0123456789") == ""
}
