package cli

import (
	"encoding/json"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"slices"
	"strconv"
	"syscall"

	"github.com/google/renameio/v2"

	"meridian/store/bounded"
	"meridian/store/textfile"
)

// ReadyFile describes running regions: where they listen, what to trust and
// with which access key to sign. `meridian dev` writes one for scripts
// (--ready-file) and one into the user's runtime folder, where the client
// verbs find it.
type ReadyFile struct {
	PID     int           `json:"pid,omitempty"` // of the meridian dev that keeps the regions; 0: not known
	Regions []ReadyRegion `json:"regions"`

	isDev bool // it is the running dev instance's announcement
}

// Alive says whether the meridian dev that wrote the file still runs, as far as
// that is known.
func (f *ReadyFile) Alive() bool {
	return f.PID == 0 || syscall.Kill(f.PID, 0) != syscall.ESRCH
}

// errDevDied is what a file that outlived its dev instance means.
var errDevDied = Fail(ExitUnavailable, errors.New("the dev instance has died without taking its announcement back; start it again with: meridian dev"))

// ReadyRegion is one region of a ReadyFile. Endpoints and HTTPEndpoints are in
// the order of Nodes. A regions file has the same names, in YAML.
type ReadyRegion struct {
	ID              string      `json:"id"`
	Account         string      `json:"account"`
	Endpoints       []string    `json:"endpoints"`                            // https://host:port
	HTTPEndpoints   []string    `json:"http_endpoints" yaml:"http_endpoints"` // http://host:port, empty when the plain listener is off
	CAFile          string      `json:"ca_file" yaml:"ca_file"`               // absolute path, PEM
	AccessKeyID     string      `json:"access_key_id" yaml:"access_key_id"`
	AccessKeySecret string      `json:"access_key_secret" yaml:"access_key_secret"`
	Nodes           []ReadyNode `json:"nodes"`

	// Of a Description.
	CA           string `json:"ca,omitempty"`
	TransportKey string `json:"transport_key,omitempty" yaml:"transport_key"`
}

// ReadyNode is one server process of a ReadyRegion.
type ReadyNode struct {
	ID       string `json:"id"`
	Endpoint string `json:"endpoint"` // https://host:port
	Ops      string `json:"ops"`      // http://host:port of health and metrics
	PID      int    `json:"pid"`
	Data     string `json:"data"` // absolute path of the data folder
}

// DevFileVariable names the file of a dev instance that is not the announced
// one: of a second, or of one that runs a command.
const DevFileVariable = "MERIDIAN_DEV_FILE"

// devFile is where the dev instance that this process talks to announces
// itself.
func devFile() string {
	if path := os.Getenv(DevFileVariable); path != "" {
		return path
	}
	return SharedDevFile()
}

// SharedDevFile is where the running dev instance of this user announces
// itself: $XDG_RUNTIME_DIR/meridian/dev.json, else meridian-<uid>/dev.json in
// the folder for temporary files.
func SharedDevFile() string {
	if dir := os.Getenv("XDG_RUNTIME_DIR"); filepath.IsAbs(dir) {
		return filepath.Join(dir, "meridian", "dev.json")
	}
	return filepath.Join(os.TempDir(), "meridian-"+strconv.Itoa(os.Getuid()), "dev.json")
}

// ReadDevFile reads the announcement of the running dev instance. The error is
// fs.ErrNotExist when there is none. A file or folder that belongs to somebody
// else is refused: it could send requests, signed, to a stranger.
func ReadDevFile() (*ReadyFile, error) {
	f, err := ReadPrivateFile(devFile())
	if err != nil {
		return nil, err
	}
	if !f.Alive() {
		return nil, errDevDied
	}
	f.isDev = true
	return f, nil
}

// ReadPrivateFile reads a ready file that only this user can have written.
func ReadPrivateFile(path string) (*ReadyFile, error) {
	for _, p := range []string{filepath.Dir(path), path} {
		if err := checkPrivate(p); err != nil {
			return nil, err
		}
	}
	text, err := textfile.ReadFileIndented(path, bounded.Settings)
	if err != nil {
		return nil, err
	}
	var f ReadyFile
	if err := json.Unmarshal(text, &f); err != nil {
		return nil, fmt.Errorf("%s: %w", path, err)
	}
	if len(f.Regions) == 0 {
		return nil, fmt.Errorf("%s: names no region", path)
	}
	return &f, nil
}

// Write puts the file at path, atomically, mode 0600: a reader sees the whole
// of it or none.
func (f *ReadyFile) Write(path string) error {
	text, err := json.MarshalIndent(f, "", "  ")
	if err != nil {
		return err
	}
	return renameio.WriteFile(path, append(text, '\n'), 0o600, renameio.WithStaticPermissions(0o600))
}

// WriteDevFile announces a dev instance at path to client verbs.
func (f *ReadyFile) WriteDevFile(path string) error {
	dir := filepath.Dir(path)
	if err := os.MkdirAll(dir, 0o700); err != nil {
		return err
	}
	if err := checkPrivate(dir); err != nil {
		return err
	}
	return f.Write(path)
}

// checkPrivate says whether path is this user's own, no link, and closed to
// everybody else.
func checkPrivate(path string) error {
	info, err := os.Lstat(path)
	if err != nil {
		return err
	}
	if info.Mode()&fs.ModeSymlink != 0 {
		return fmt.Errorf("%s is a symbolic link; refused", path)
	}
	if st, ok := info.Sys().(*syscall.Stat_t); ok && int(st.Uid) != os.Getuid() {
		return fmt.Errorf("%s belongs to another user; refused", path)
	}
	if perm := info.Mode().Perm(); perm&0o077 != 0 {
		return fmt.Errorf("%s is open to others (mode %04o); make it private: chmod go= %s", path, perm, path)
	}
	return nil
}

// RemoveDevFile takes the announcement at path back, if it is still the one
// given: a dev instance started later may have put its own there.
func (f *ReadyFile) RemoveDevFile(path string) error {
	current, err := ReadPrivateFile(path)
	if errors.Is(err, fs.ErrNotExist) {
		return nil
	}
	if err != nil {
		return err
	}
	if !f.SameProcesses(current) {
		return nil
	}
	return os.Remove(path)
}

// SameProcesses says whether both files describe the same data folders.
func (f *ReadyFile) SameProcesses(other *ReadyFile) bool {
	return slices.EqualFunc(f.Regions, other.Regions, func(r, o ReadyRegion) bool {
		return r.ID == o.ID && slices.EqualFunc(r.Nodes, o.Nodes, func(n, m ReadyNode) bool { return n.Data == m.Data })
	})
}
