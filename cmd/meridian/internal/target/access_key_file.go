package target

import (
	"encoding/json"
	"errors"
	"fmt"
	"io/fs"
	"net/url"
	"os"
	"path/filepath"
	"strings"
	"syscall"

	"meridian/cmd/meridian/internal/config"
	"meridian/cmd/meridian/internal/kms"
	"meridian/store/durable"
)

// StoredAccessKey is the content of an AccessKeyFile. Releases before 0.3.0 set neither User nor Root.
type StoredAccessKey struct {
	kms.Credentials
	User string `json:"user,omitempty"` // the name of the user that the access key belongs to
	Root bool   `json:"root,omitempty"` // it is the region's root access key
}

// AccessKeyFile is the path of the local file that holds the access key for a trusted region. Such access keys are
// never stored in the replicated state.
type AccessKeyFile string

// AccessKeyFileFor returns the file for the access key with which region home calls region other. The file is next to
// the configuration of this host's node, or in the first of NodeDirs if no configuration is readable.
func AccessKeyFileFor(home, other string) AccessKeyFile {
	return AccessKeyFile(filepath.Join(accessKeyDir(), url.PathEscape(home+"_to_"+other)+accessKeySuffix))
}

const accessKeySuffix = ".access-key"

func accessKeyDir() string {
	if path, err := HostConfig(); err == nil {
		return filepath.Dir(path)
	}
	return NodeDirs()[0]
}

// RegionsWithStoredKeys returns the regions for which this host has an access key file of region home, whether or not
// home still trusts them. It returns none if this user may not list the directory.
func RegionsWithStoredKeys(home string) ([]string, error) {
	entries, err := os.ReadDir(accessKeyDir())
	if errors.Is(err, fs.ErrNotExist) || errors.Is(err, fs.ErrPermission) || errors.Is(err, syscall.ENOTDIR) {
		return nil, nil
	}
	var regions []string
	for _, entry := range entries {
		rest, hasPrefix := strings.CutPrefix(entry.Name(), home+"_to_")
		other, hasSuffix := strings.CutSuffix(rest, accessKeySuffix)
		if hasPrefix && hasSuffix {
			regions = append(regions, other)
		}
	}
	return regions, err
}

// Write stores an access key atomically, with mode 0600. It creates the directory if necessary.
func (k AccessKeyFile) Write(key StoredAccessKey) error {
	text, err := json.Marshal(key)
	if err != nil {
		return err
	}
	if err := durable.MkdirAll(filepath.Dir(string(k)), 0o700); err != nil {
		return err
	}
	return durable.WriteSecret(string(k), append(text, '\n'))
}

// Exists reports whether the file exists. It also returns true if that cannot be determined.
func (k AccessKeyFile) Exists() bool {
	_, err := os.Lstat(string(k))
	return !errors.Is(err, fs.ErrNotExist)
}

// Read returns the stored access key. The error matches fs.ErrNotExist if there is none.
func (k AccessKeyFile) Read() (key StoredAccessKey, err error) {
	text, err := config.SecretRef("file://" + k).Read(nil)
	if err != nil {
		return key, err
	}
	if err := json.Unmarshal(text, &key); err != nil {
		return key, fmt.Errorf("%s: %s; to rewrite the file, run this with a HOST in that region: %s",
			k, jsonProblem(err), CreateUserCommand)
	}
	return key, nil
}
