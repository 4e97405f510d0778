package target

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

	"meridian/cluster/base/outfile"
	"meridian/cmd/meridian/internal/cli/clierr"
	"meridian/crypto"
	"meridian/store/bounded"
	"meridian/store/textfile"
)

// ReadyFile describes running regions: their endpoints, CAs and access keys. "meridian dev" writes one for scripts
// (--ready-file), and one to the user's runtime directory, where client commands find it. The latter is called the dev
// file.
type ReadyFile struct {
	PID     int           `json:"pid,omitempty" hint:"true"` // the regions' "meridian dev" process, or 0 if unknown
	Regions []ReadyRegion `json:"regions"`

	isDev bool // this is the dev file of the running dev instance
}

// Alive reports whether the process that wrote the file is still running. It returns true if the file has no PID.
func (f *ReadyFile) Alive() bool {
	return f.PID == 0 || syscall.Kill(f.PID, 0) != syscall.ESRCH
}

// ErrDevDied means that the dev file exists but its process does not.
var ErrDevDied = clierr.Fail(clierr.ExitUnavailable, errors.New(
	"the dev instance exited without removing its ready file; start it again with: meridian dev"))

// ReadyRegion is one region of a ReadyFile. Endpoints (https://host:port) and HTTPEndpoints (http://host:port) are in
// the order of Nodes. A regions file has the same fields, in YAML.
type ReadyRegion struct {
	ID              string      `json:"id"`
	Account         string      `json:"account"`
	Endpoints       []string    `json:"endpoints"`
	HTTPEndpoints   []string    `json:"http_endpoints" yaml:"http_endpoints"` // empty without a plain listener
	CAFile          string      `json:"ca_file" yaml:"ca_file"`               // absolute path of a PEM file
	AccessKeyID     string      `json:"access_key_id" yaml:"access_key_id"`
	AccessKeySecret string      `json:"access_key_secret" yaml:"access_key_secret"`
	Nodes           []ReadyNode `json:"nodes"`

	// Partner is set if the region is paired, and its access key works in the partner too.
	Partner *PartnerRegion `json:"partner,omitempty"`

	// HostName, unless empty, stands for all nodes, and for the partner's too if it is shared. SDKs take one endpoint,
	// so they get this name in place of the first node's.
	HostName         string `json:"-" yaml:"-"`
	IsHostNameShared bool   `json:"-" yaml:"-"`

	// These fields are present if the entry is a RegionDescriptor.
	CA           string `json:"ca,omitempty"`
	TransportKey string `json:"transport_key,omitempty" yaml:"transport_key"`
}

// OpsURLs returns the URLs of the ops listeners that the region's description lists.
func (r *ReadyRegion) OpsURLs() (urls []string) {
	for _, n := range r.Nodes {
		if n.Ops != "" {
			urls = append(urls, n.Ops)
		}
	}
	return urls
}

// ReadyNode is one server process of a ReadyRegion.
type ReadyNode struct {
	ID       string `json:"id"`
	Endpoint string `json:"endpoint"` // https://host:port
	Ops      string `json:"ops"`      // http://host:port of health and metrics
	PID      int    `json:"pid"`
	Data     string `json:"data"` // absolute path of the data directory
}

// DevFileVariable is the environment variable that overrides the path of the dev file. It selects a second dev
// instance, or one that runs a command.
const DevFileVariable = "MERIDIAN_DEV_FILE"

// devFile returns the path of the dev file that this process uses.
func devFile() string {
	if path := Getenv(DevFileVariable); path != "" {
		return path
	}
	return SharedDevFile()
}

// SharedDevFile returns the default path of this user's dev file: $XDG_RUNTIME_DIR/meridian/dev.json, or else
// meridian-<uid>/dev.json in the temporary directory.
func SharedDevFile() string {
	if dir := Getenv("XDG_RUNTIME_DIR"); filepath.IsAbs(dir) {
		return filepath.Join(dir, "meridian", "dev.json")
	}
	return filepath.Join(os.TempDir(), "meridian-"+strconv.Itoa(os.Getuid()), "dev.json")
}

// StartingDevFile returns the path of the file that a dev instance keeps while it starts. It has the format of a dev
// file. The servers are ready before alias/demo exists, so a health check must not ask them yet.
func StartingDevFile() string { return SharedDevFile() + ".starting" }

// ReadDevFile reads the dev file of the running dev instance. The error matches fs.ErrNotExist if there is no file, and
// is ErrDevDied if the file's process has exited. A file or directory that another user could have written is rejected,
// because it could direct signed requests to an attacker.
func ReadDevFile() (*ReadyFile, error) {
	f, err := ReadPrivateFile(devFile())
	if err != nil {
		return nil, err
	}
	if !f.Alive() {
		return nil, ErrDevDied
	}
	f.isDev = true
	return f, nil
}

// isKeptIn reports whether dir is the dev instance's own directory: that of --persist, as in the container image, or
// XDG_RUNTIME_DIR, which holds its dev file.
func (f *ReadyFile) isKeptIn(dir string) bool {
	want, err := os.Stat(dir)
	if err != nil {
		return false
	}
	persisted := filepath.Dir(filepath.Dir(f.Regions[0].CAFile)) // each region has a subdirectory
	return slices.ContainsFunc([]string{persisted, Getenv("XDG_RUNTIME_DIR")}, func(path string) bool {
		own, err := os.Stat(path)
		return err == nil && os.SameFile(own, want)
	})
}

// ReadPrivateFile reads a ready file after checking that the file and its directory are accessible only to this user. A
// file without regions is an error.
func ReadPrivateFile(path string) (*ReadyFile, error) {
	for _, p := range []string{filepath.Dir(path), path} {
		if err := checkPrivate(p); err != nil {
			return nil, err
		}
	}
	text, err := textfile.ReadFileIndented(path, bounded.MaxConfigBytes)
	if err != nil {
		return nil, err
	}
	var f ReadyFile
	if err := json.Unmarshal(text, &f); err != nil {
		return nil, fmt.Errorf("%s: %w", path, err)
	}
	if len(f.Regions) == 0 {
		return nil, fmt.Errorf("%s: the file lists no regions", path)
	}
	return &f, nil
}

// Write writes the file with mode 0600.
func (f *ReadyFile) Write(path string) error {
	text, err := json.MarshalIndent(f, "", "  ")
	if err != nil {
		return err
	}
	return outfile.WriteSecret(path, append(text, '\n'))
}

// WriteDevFile writes f as a dev file. It creates the directory if necessary, and fails unless that is private.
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

// checkPrivate returns an error unless path belongs to this user, is not a symbolic link, and gives no permissions to
// anyone else.
func checkPrivate(path string) error {
	info, err := os.Lstat(path)
	if err != nil {
		return err
	}
	if info.Mode()&fs.ModeSymlink != 0 {
		return fmt.Errorf("%s is rejected because it is a symbolic link", path)
	}
	if st, ok := info.Sys().(*syscall.Stat_t); ok && int(st.Uid) != os.Getuid() {
		return fmt.Errorf("%s is rejected because it belongs to another user", path)
	}
	if !crypto.IsPrivateFile(info) {
		return fmt.Errorf(
			"%s is accessible to other users (mode %04o); make it private: chmod go= %s", path, info.Mode().Perm(), path)
	}
	return nil
}

// RemoveDevFile removes the dev file at path if it still describes f's instance. A dev instance that started later may
// have replaced it.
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

// SameProcesses reports whether both files describe the same regions with the same data directories.
func (f *ReadyFile) SameProcesses(other *ReadyFile) bool {
	return slices.EqualFunc(f.Regions, other.Regions, func(r, o ReadyRegion) bool {
		return r.ID == o.ID && slices.EqualFunc(r.Nodes, o.Nodes, func(n, m ReadyNode) bool { return n.Data == m.Data })
	})
}
