package cli

import (
	"encoding/json"
	"errors"
	"fmt"
	"io/fs"
	"net/url"
	"os"
	"path/filepath"

	"meridian/cmd/meridian/internal/config"
	"meridian/store/durable"
)

// AccessKey is an access key in the form in which files store it.
type AccessKey struct {
	AccessKeyID     string `json:"access_key_id,omitempty"`
	AccessKeySecret string `json:"access_key_secret,omitempty"`
}

// AccessKeyFile is the path of the local file that holds the access key for a trusted region. Such access keys are
// never stored in the replicated state.
type AccessKeyFile string

// AccessKeyFileFor returns the file for the access key with which region home calls region other. The file is next to
// the configuration of this host's node, or in the first of NodeDirs if no configuration is readable.
func AccessKeyFileFor(home, other string) AccessKeyFile {
	dir := NodeDirs()[0]
	if path, err := HostConfig(); err == nil {
		dir = filepath.Dir(path)
	}
	return AccessKeyFile(filepath.Join(dir, url.PathEscape(home+"_to_"+other)+".access-key"))
}

// Write stores an access key atomically, with mode 0600. It creates the directory if necessary.
func (k AccessKeyFile) Write(key AccessKey) error {
	text, err := json.Marshal(key)
	if err != nil {
		return err
	}
	if err := os.MkdirAll(filepath.Dir(string(k)), 0o700); err != nil {
		return err
	}
	return durable.WriteSecret(string(k), append(text, '\n'))
}

// Exists reports whether the file exists. It also returns true if that cannot be determined.
func (k AccessKeyFile) Exists() bool {
	_, err := os.Lstat(string(k))
	return !errors.Is(err, fs.ErrNotExist)
}

func (k AccessKeyFile) read() (key AccessKey, err error) {
	text, err := config.SecretRef("file://" + k).Read(nil)
	if err != nil {
		return key, err
	}
	if err := json.Unmarshal(text, &key); err != nil {
		return key, fmt.Errorf("%s: %s; run meridian region trust to rewrite the file", k, jsonProblem(err))
	}
	return key, nil
}
