// Package reach is the input of TestReachFindsIndirectUses. It never runs.
package reach

import (
	"errors"
	"fmt"
	"io"
	"os"
	"strings"
)

const format = "name %q in %s"

var normalize = strings.ToLower

type host struct{}

// String is reached only through fmt.
func (host) String() string { return os.TempDir() }

// Close is reached only through an interface.
func (host) Close() error {
	os.Clearenv()
	return errors.New("the text of an error")
}

func Apply(weights map[string]float64, closer io.Closer) error {
	for name, weight := range weights {
		text := fmt.Sprintf(format, normalize(name), host{})
		go fmt.Println(text, weight/3)
	}
	return closer.Close()
}

func Unreached() string { return os.Getenv("UNREACHED") }
