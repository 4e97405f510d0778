package signin

import (
	"encoding/json"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"syscall"
	"time"

	"meridian/cluster/api/client"
	"meridian/crypto"
	"meridian/store/bounded"
	"meridian/store/durable"
)

// DirVariable names the directory of sessions. A workload keeps its session only if it is set.
const DirVariable = "MERIDIAN_SESSION_DIR"

// Dir is a directory of sessions.
type Dir string

// Path returns the path of a file in the directory.
func (d Dir) Path(name string) string { return filepath.Join(string(d), name) }

// storedSession is the form of a client.Session in a file.
type storedSession struct {
	AccessKeyID string    `json:"access_key_id"`
	Secret      string    `json:"access_key_secret"`
	Token       string    `json:"security_token"`
	Expires     time.Time `json:"expires"`
}

func newStoredSession(s client.Session) *storedSession {
	return &storedSession{s.AccessKeyID, string(s.Secret), s.Token, s.Expires}
}

func (s *storedSession) session() client.Session {
	return client.Session{
		AccessKeyID: s.AccessKeyID,
		Secret:      crypto.Secret(s.Secret),
		Token:       s.Token,
		Expires:     s.Expires,
	}
}

func (s *storedSession) isComplete() bool {
	return s.AccessKeyID != "" && s.Secret != "" && s.Token != "" && !s.Expires.IsZero()
}

var errDamaged = errors.New("it is damaged")

// read decodes a file of this user into v. Another user's file counts as missing: that user may have planted it, or
// sudo may have kept HOME. The errors never quote the content.
func (d Dir) read(name string, v any) error {
	f, err := os.Open(d.Path(name))
	if errors.Is(err, syscall.ENOTDIR) || errors.Is(err, fs.ErrPermission) && !d.isOwn(name) {
		return fs.ErrNotExist
	}
	if err != nil {
		return err
	}
	defer f.Close()
	info, err := f.Stat()
	switch {
	case err != nil:
		return err
	case !isOwn(info):
		return fs.ErrNotExist
	case info.Mode().Perm()&0o077 != 0:
		return errors.New("other users can access it")
	}
	text, err := bounded.Read(f, name, bounded.MaxConfigBytes)
	defer clear(text)
	if err == nil && json.Unmarshal(text, v) != nil {
		return errDamaged
	}
	return err
}

func (d Dir) isOwn(name string) bool {
	info, err := os.Stat(d.Path(name))
	return err == nil && isOwn(info)
}

func isOwn(info fs.FileInfo) bool { return int(info.Sys().(*syscall.Stat_t).Uid) == os.Geteuid() }

// Create creates the directory, unless it exists.
func (d Dir) Create() error {
	if err := os.MkdirAll(string(d), 0o700); err != nil {
		return fmt.Errorf("cannot create the directory for sessions, which %s can replace: %w", DirVariable, err)
	}
	return nil
}

func (d Dir) write(name string, v any) error {
	text, err := json.Marshal(v)
	if err != nil {
		return err
	}
	defer clear(text)
	if err := d.Create(); err != nil {
		return err
	}
	return durable.WriteSecret(d.Path(name), text)
}
