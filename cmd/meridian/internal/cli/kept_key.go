package cli

import (
	"encoding/json"
	"errors"
	"fmt"
	"io/fs"
	"net/url"
	"os"
	"path/filepath"

	"github.com/google/renameio/v2"

	"meridian/cmd/meridian/internal/config"
)

// AccessKey is one as files have it.
type AccessKey struct {
	AccessKeyID     string `json:"access_key_id,omitempty"`
	AccessKeySecret string `json:"access_key_secret,omitempty"`
}

// KeptKey is the path of the file with the access key of a trusted region, which never goes into the state.
type KeptKey string

// KeptKeyOf is beside this host's node, or in the user's folder where there is none that they may read.
func KeptKeyOf(home, other string) KeptKey {
	dir := NodeDirs()[0]
	if path, err := HostConfig(); err == nil {
		dir = filepath.Dir(path)
	}
	return KeptKey(filepath.Join(dir, url.PathEscape(home+"_to_"+other)+".access-key"))
}

// Write keeps an access key, mode 0600.
func (k KeptKey) Write(key AccessKey) error {
	text, err := json.Marshal(key)
	if err != nil {
		return err
	}
	if err := os.MkdirAll(filepath.Dir(string(k)), 0o700); err != nil {
		return err
	}
	return renameio.WriteFile(string(k), append(text, '\n'), 0o600, renameio.WithStaticPermissions(0o600))
}

// Exists says that there is a key, or may be.
func (k KeptKey) Exists() bool {
	_, err := os.Lstat(string(k))
	return !errors.Is(err, fs.ErrNotExist)
}

func (k KeptKey) read() (key AccessKey, err error) {
	text, err := config.SecretRef("file://" + k).Read(nil)
	if err != nil {
		return key, err
	}
	if err := json.Unmarshal(text, &key); err != nil {
		return key, fmt.Errorf("%s: %s; meridian region trust writes it anew", k, jsonProblem(err))
	}
	return key, nil
}
