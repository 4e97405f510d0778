package seal

import (
	"bytes"
	"crypto/rand"
	"crypto/sha256"
	"encoding/base64"
	"encoding/hex"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"os"
	"path/filepath"
	"strings"

	"meridian/crypto"
	"meridian/store/bounded"
	"meridian/store/durable"
	"meridian/store/textfile"
)

// A root key file has three lines of text, and any number of comment lines that start with #:
//
//	meridian-root-key: 1
//	id: 32 hexadecimal digits, the fingerprint of the key
//	key: 32 bytes in standard Base64
//
// The fingerprint distinguishes a wrong file from a corrupt one, and identifies the file that wrapped a keyring.
const (
	keyFileVersion   = "1"
	maxKeyFileBytes  = 4096
	fingerprintBytes = 16

	keyFileComment = `# Root key of a Meridian region. Whoever reads this file together with the region's data can read every key of the
# region; whoever loses it has lost them all. Keep it away from the data and its backups, and keep a copy offline.
`

	// nodeKeyMark identifies the file of a node key, because a keyring does not remember the node keys that it has had.
	nodeKeyMark    = "# Node key of a Meridian node."
	nodeKeyComment = nodeKeyMark + ` Whoever reads this file together with the node's data can read every
# key of the region. The node replaces it at every rotation, so it needs no backup and cannot be a recovery key.
`
)

// FileError describes a problem with a root key file and how to fix it.
type FileError struct {
	Path    string
	Problem string
	Fix     string // the remedy; may be empty
	Err     error  // the underlying error, if any
}

// Error implements error.
func (e *FileError) Error() string {
	text := "root key file " + e.Path + ": " + e.Problem
	if e.Err != nil && e.Err != fs.ErrNotExist { // Problem already says that the file does not exist
		text += ": " + e.Err.Error()
	}
	if e.Fix != "" {
		text += "; " + e.Fix
	}
	return text
}

// Unwrap returns the cause.
func (e *FileError) Unwrap() error { return e.Err }

// GenerateFile generates a root key and writes it atomically to a new file with mode 0600. It never overwrites an
// existing file. Problems with the file are reported as a [*FileError]. Any other error comes from syncing the
// directory, and the file then exists.
func GenerateFile(path string) error {
	key := make(crypto.Secret, crypto.KeyBytes)
	defer key.Wipe()
	rand.Read(key)
	text := formatKeyFile(keyFileComment, key)
	defer text.Wipe()
	return writeNewFile(path, text)
}

// fingerprint returns the id of a root key. The hash reveals nothing, because the key has 256 random bits.
func fingerprint(key []byte) string {
	h := sha256.New()
	h.Write([]byte("meridian/root-key/fingerprint/1"))
	h.Write(key)
	return hex.EncodeToString(h.Sum(nil)[:fingerprintBytes])
}

// formatKeyFile returns the content of a key file, which the caller must wipe.
func formatKeyFile(comment string, key []byte) crypto.Secret {
	// Allocate more than the file needs, because growing the slice would leave copies of the key in memory.
	text := make(crypto.Secret, 0, 1024)
	text = append(text, comment...)
	text = fmt.Appendf(text, "meridian-root-key: %s\nid: %s\nkey: ", keyFileVersion, fingerprint(key))
	text = base64.StdEncoding.AppendEncode(text, key)
	return append(text, '\n')
}

// replaceKeyFile writes a key file atomically. It first removes the temporary files of interrupted writes, because a
// key in such a file would outlast its replacement, and would still open the KEKs of its time.
func replaceKeyFile(path string, text []byte) error {
	if err := durable.RemoveTempFilesOf(path); err != nil {
		return err
	}
	return durable.WriteFile(path, text, 0o600)
}

// parseKeyFile parses the content of a root key file. On failure it returns the Problem and the Fix for a FileError.
func parseKeyFile(text []byte) (key crypto.Secret, problem, fix string) {
	const foreign = "not a root key file"
	const useOther = "copy the region's root.key here"
	const restore = "restore it from a copy; a new key cannot unseal an existing region"

	var fields [3][]byte
	names := [3]string{"meridian-root-key: ", "id: ", "key: "}
	n := 0
	for line := range bytes.Lines(text) { // subslices, so the key is not copied
		line = bytes.TrimRight(line, "\r\n")
		if len(line) == 0 || line[0] == '#' {
			continue
		}
		if n == len(fields) {
			return nil, "unexpected text after the key", useOther
		}
		value, ok := bytes.CutPrefix(line, []byte(names[n]))
		if !ok {
			if n == 0 {
				return nil, foreign, useOther
			}
			name := strings.TrimSpace(names[n])
			return nil, fmt.Sprintf("corrupt: the line %q is not in the expected position", name), restore
		}
		fields[n] = value
		n++
	}
	switch {
	case n == 0:
		return nil, foreign, useOther
	case string(fields[0]) != keyFileVersion:
		return nil, "its format version is not " + keyFileVersion + ", which this program reads",
			"use the program that wrote it, or a newer one"
	case n < len(fields):
		return nil, fmt.Sprintf("truncated: the line %q is missing", strings.TrimSpace(names[n])), restore
	}
	key = make(crypto.Secret, base64.StdEncoding.DecodedLen(len(fields[2])))
	size, err := base64.StdEncoding.Strict().Decode(key, fields[2])
	if err != nil || size != crypto.KeyBytes {
		key.Wipe()
		return nil, "corrupt or truncated: the key is not 32 bytes in Base64", restore
	}
	key = key[:size]
	if fingerprint(key) != string(fields[1]) {
		key.Wipe()
		return nil, "corrupt: the key does not match its id", restore
	}
	return key, "", ""
}

// readFile checks a root key file's type, permissions and owner, and returns the key in it.
func readFile(path string) (*Key, error) {
	f, err := openPrivate(path)
	if err != nil {
		return nil, err
	}
	defer f.Close()
	return readKey(path, f)
}

// openPrivate opens a key file after checking its type, permissions and owner.
func openPrivate(path string) (*os.File, error) {
	// An os.Root follows symbolic links only while they stay inside the directory.
	root, err := os.OpenRoot(filepath.Dir(path))
	if err != nil {
		return nil, &FileError{Path: path, Problem: "cannot open its directory", Err: err}
	}
	defer root.Close()
	name := filepath.Base(path)

	// Check the file before opening it, because opening a named pipe would block until it has a writer.
	info, err := root.Stat(name)
	switch {
	case errors.Is(err, fs.ErrNotExist):
		return nil, &FileError{
			Path:    path,
			Problem: "does not exist",
			Fix: "copy the region's root.key here; generate one (meridian seal keygen " + path +
				") only on the first machine of a new region",
			Err: fs.ErrNotExist,
		}
	case err != nil:
		return nil, &FileError{
			Path:    path,
			Problem: "cannot be reached within its directory",
			Fix:     "a symbolic link must not point outside the directory",
			Err:     err,
		}
	}
	if err := checkFile(path, info); err != nil {
		return nil, err
	}
	f, err := root.Open(name)
	if err != nil {
		return nil, &FileError{Path: path, Problem: "cannot be opened", Err: err}
	}
	if info, err = f.Stat(); err != nil {
		err = &FileError{Path: path, Problem: "cannot read its metadata", Err: err}
	} else {
		err = checkFile(path, info)
	}
	if err != nil {
		_ = f.Close() // it was only opened for reading
		return nil, err
	}
	return f, nil
}

// readKey reads and parses the content of a root key file. path is used only in errors.
func readKey(path string, f io.Reader) (*Key, error) {
	text, err := textfile.Read(f, "it", maxKeyFileBytes)
	defer clear(text)
	if errors.Is(err, bounded.ErrTooLong) {
		problem := fmt.Sprintf("longer than %d bytes: not a root key file", maxKeyFileBytes)
		return nil, &FileError{Path: path, Problem: problem}
	}
	if err != nil {
		return nil, &FileError{Path: path, Problem: "cannot be read", Err: err}
	}
	raw, problem, fix := parseKeyFile(text)
	if problem != "" {
		return nil, &FileError{Path: path, Problem: problem, Fix: fix}
	}
	key, err := newKey(raw, nil)
	if err != nil {
		return nil, err
	}
	key.isNodeKey = bytes.Contains(text, []byte(nodeKeyMark))
	return key, nil
}

// checkFile rejects a file that is not regular, is accessible to other users, or is owned by another user other than
// root.
func checkFile(path string, info fs.FileInfo) error {
	if !info.Mode().IsRegular() {
		return &FileError{Path: path, Problem: "not a regular file"}
	}
	if !crypto.IsPrivateFile(info) && !crypto.IsSystemdCredential(path, info) {
		return &FileError{
			Path:    path,
			Problem: fmt.Sprintf("accessible to users other than its owner (mode %04o)", info.Mode().Perm()),
			Fix:     "run `chmod 0600 " + path + "`, and generate a new key if another user may have read it",
		}
	}
	if uid, foreign := foreignOwner(info); foreign {
		return &FileError{
			Path:    path,
			Problem: fmt.Sprintf("owned by another user (uid %d), who can access it", uid),
			Fix: fmt.Sprintf(
				"it must be owned by the user of this process (uid %d) or by root. If the other user runs the "+
					"node, keep the key: that user must also own the node's data, and run this command",
				os.Geteuid()),
		}
	}
	return nil
}

// writeNewFile atomically and durably creates a file with mode 0600. It fails if path exists.
func writeNewFile(path string, text []byte) (err error) {
	fail := func(problem, fix string, err error) error {
		return &FileError{Path: path, Problem: problem, Fix: fix, Err: err}
	}
	if _, err := os.Lstat(path); err == nil {
		return fail("already exists",
			"it is never overwritten: choose another path, or move the file if no region needs it", fs.ErrExist)
	}
	dir := filepath.Dir(path)
	f, err := os.CreateTemp(dir, ".root-key-*") // mode 0600
	if err != nil {
		return fail("cannot be written", "its directory must exist and be writable", err)
	}
	defer os.Remove(f.Name())
	defer f.Close()
	if err := f.Chmod(0o600); err != nil {
		return fail("cannot be given mode 0600", "", err)
	}
	if _, err := f.Write(text); err != nil {
		return fail("cannot be written", "", err)
	}
	if err := durable.Sync(f); err != nil {
		return fail("cannot be written to disk", "", err)
	}
	// Unlike a rename, a link fails if another process has created the file in the meantime.
	if err := os.Link(f.Name(), path); err != nil {
		if errors.Is(err, fs.ErrExist) {
			return fail("already exists",
				"it is never overwritten: choose another path, or move the file if no region needs it", fs.ErrExist)
		}
		return fail("cannot be linked into place", "the file system must support hard links", err)
	}
	return durable.SyncDir(dir)
}
