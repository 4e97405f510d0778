package target

import (
	"os"
	"sync"

	"meridian/store/bounded"
	"meridian/store/textfile"
)

// pipedCAs holds the content of the CA files that can be read only once, such as <(command), by path.
var pipedCAs sync.Map

// readCAFile reads a file of CA certificates. A command needs its CA again for a second region and for printed
// settings, so the content of a pipe is remembered.
func readCAFile(path string) ([]byte, error) {
	if pem, isKnown := pipedCAs.Load(path); isKnown {
		return pem.([]byte), nil
	}
	info, err := os.Stat(path)
	isPipe := err == nil && !info.Mode().IsRegular() // reading reports the error
	pem, err := textfile.ReadFile(path, bounded.MaxConfigBytes)
	if err == nil && isPipe {
		pipedCAs.Store(path, pem)
	}
	return pem, err
}
