//go:build unix

package seal

import (
	"errors"
	"io/fs"
	"os"
	"path/filepath"
	"strings"
	"sync"
	"syscall"
	"testing"

	"meridian/crypto"
	"meridian/crypto/fuzztest"
)

// goldenFile holds the key 00 01 02 ... 1f.
const goldenFile = "testdata/root.key"

func readGolden(t testing.TB) string {
	t.Helper()
	text, err := os.ReadFile(goldenFile)
	if err != nil {
		t.Fatal(err)
	}
	return string(text)
}

// writeKeyFile writes text to a file with mode 0600 in a new directory, and returns its path.
func writeKeyFile(t *testing.T, text string) string {
	t.Helper()
	path := filepath.Join(t.TempDir(), "root.key")
	if err := os.WriteFile(path, []byte(text), 0o600); err != nil {
		t.Fatal(err)
	}
	return path
}

// The format of a key file must not change. Writing the known key reproduces the golden file, and opening that file
// gives a provider that unwraps what was encrypted with the known key.
func TestGoldenKeyFile(t *testing.T) {
	key := make([]byte, crypto.KeyBytes)
	for i := range key {
		key[i] = byte(i)
	}
	text := readGolden(t)
	if got := string(formatKeyFile(keyFileComment, key)); got != text {
		t.Errorf("the key is written as\n%swant\n%s", got, text)
	}
	p := mustOpen(t, writeKeyFile(t, text))
	xaes, err := crypto.NewXAES(key)
	if err != nil {
		t.Fatal(err)
	}
	id := mustWrapID(t, p)
	w := Wrapped{"file", id, xaes.Seal([]byte{1}, []byte("keyring"), fileAAD(id, []byte("aad")))}
	if got, err := p.Unwrap(t.Context(), w, []byte("aad")); err != nil || string(got) != "keyring" {
		t.Errorf("the key in the file is not the expected one: %v", err)
	}
	// Comments, blank lines and Windows line endings are accepted.
	mustOpen(t, writeKeyFile(t, "\n# mine\n"+strings.ReplaceAll(text, "\n", "\r\n")+"\n# end"))
}

func TestGenerateFile(t *testing.T) {
	dir := t.TempDir()
	path := filepath.Join(dir, "root.key")
	if err := GenerateFile(path); err != nil {
		t.Fatal(err)
	}
	info, err := os.Stat(path)
	if err != nil || info.Mode() != 0o600 {
		t.Errorf("the file has the mode %v, %v; want 0600", info.Mode(), err)
	}
	t.Run("never overwrites a file", func(t *testing.T) {
		before, _ := os.ReadFile(path)
		var fileErr *FileError
		err := GenerateFile(path)
		if !errors.As(err, &fileErr) || !errors.Is(err, fs.ErrExist) || !strings.Contains(err.Error(), "never overwritten") {
			t.Errorf(`got %v, want a FileError with fs.ErrExist that says "never overwritten"`, err)
		}
		if after, _ := os.ReadFile(path); string(after) != string(before) {
			t.Error("the existing file changed")
		}
	})
	t.Run("does not follow a dangling link", func(t *testing.T) {
		dangling := filepath.Join(dir, "dangling")
		if err := os.Symlink(filepath.Join(dir, "nowhere"), dangling); err != nil {
			t.Fatal(err)
		}
		if err := GenerateFile(dangling); !errors.Is(err, fs.ErrExist) {
			t.Errorf("got %v, want fs.ErrExist", err)
		}
	})
	t.Run("needs an existing directory", func(t *testing.T) {
		if err := GenerateFile(filepath.Join(dir, "none", "root.key")); !errors.Is(err, fs.ErrNotExist) {
			t.Errorf("got %v, want fs.ErrNotExist", err)
		}
	})
	t.Run("generates a new key each time", func(t *testing.T) {
		other := filepath.Join(dir, "other.key")
		if err := GenerateFile(other); err != nil {
			t.Fatal(err)
		}
		if mustWrapID(t, mustOpen(t, path)) == mustWrapID(t, mustOpen(t, other)) {
			t.Error("two generated files have the same key")
		}
	})
	if names, _ := filepath.Glob(filepath.Join(dir, ".root-key-*")); len(names) != 0 {
		t.Errorf("the temporary files %v remain, want none", names)
	}
}

func TestOnlyOneConcurrentGenerateFileSucceeds(t *testing.T) {
	path := filepath.Join(t.TempDir(), "root.key")
	var wg sync.WaitGroup
	created := make(chan struct{}, 8)
	for range 8 {
		wg.Go(func() {
			switch err := GenerateFile(path); {
			case err == nil:
				created <- struct{}{}
			case !errors.Is(err, fs.ErrExist):
				t.Errorf("the error is %v; want fs.ErrExist", err)
			}
		})
	}
	wg.Wait()
	if len(created) != 1 {
		t.Errorf("%d of 8 calls created the file, want 1", len(created))
	}
	mustOpen(t, path)
}

func TestOpenFileRejectsMalformedContent(t *testing.T) {
	text := readGolden(t)
	key := text[strings.Index(text, "\nkey: ")+len("\nkey: "):]
	for name, test := range map[string]struct{ text, want string }{
		"empty":               {"", "not a root key file"},
		"another file":        {"-----BEGIN PRIVATE KEY-----\n", "not a root key file"},
		"binary":              {"\x00\x01\x02", "not a root key file"},
		"comments only":       {"# Root key\n", "not a root key file"},
		"another version":     {strings.Replace(text, "root-key: 1", "root-key: 2", 1), "its format version is not 1"},
		"id gone":             {text[:strings.Index(text, "id: ")], `truncated: the line "id:" is missing`},
		"key gone":            {text[:strings.Index(text, "\nkey: ")], `truncated: the line "key:" is missing`},
		"key cut":             {text[:len(text)-9], "not 32 bytes in Base64"},
		"key cut at four":     {text[:len(text)-5], "not 32 bytes in Base64"},
		"key too long":        {strings.TrimSuffix(text, "=\n") + "AAAA\n", "not 32 bytes in Base64"},
		"key changed":         {strings.Replace(text, "AAEC", "AAED", 1), "does not match its id"},
		"id changed":          {strings.Replace(text, "id: ", "id: 0", 1), "does not match its id"},
		"lines exchanged":     {"meridian-root-key: 1\nkey: " + key, `the line "id:" is not in the expected position`},
		"key twice":           {text + "key: " + key, "text after the key"},
		"loose bits":          {strings.Replace(text, "8=\n", "9=\n", 1), "not 32 bytes in Base64"},
		"longer than allowed": {text + strings.Repeat("#\n", 4096), "longer than 4096 bytes: not a root key file"},
	} {
		p, err := OpenFile(writeKeyFile(t, test.text))
		var fileErr *FileError
		if !errors.As(err, &fileErr) || !strings.Contains(err.Error(), test.want) {
			t.Errorf("%s: %v, %v; want %q", name, p, err, test.want)
		}
		if err != nil && strings.Contains(err.Error(), key[:10]) {
			t.Errorf("%s: the error shows the key: %v", name, err)
		}
	}
}

func TestTruncatedKeyFileIsRejected(t *testing.T) {
	text := readGolden(t)
	// Every prefix must be rejected, except the one that lacks only the final newline.
	for n := range len(text) - 1 {
		if _, problem, fix := parseKeyFile([]byte(text[:n])); problem == "" || fix == "" {
			t.Errorf("truncated to %d bytes: got the problem %q and the fix %q, want both", n, problem, fix)
		}
	}
	if _, problem, _ := parseKeyFile([]byte(text[:len(text)-1])); problem != "" {
		t.Errorf("without its last newline: %s", problem)
	}
}

func TestOpenFileRejectsAccessByOtherUsers(t *testing.T) {
	for mode, allowed := range map[fs.FileMode]bool{
		0o600: true, 0o400: true,
		0o640: false, 0o604: false, 0o644: false, 0o664: false, 0o620: false, 0o601: false, 0o777: false,
	} {
		path := writeKeyFile(t, readGolden(t))
		if err := os.Chmod(path, mode); err != nil {
			t.Fatal(err)
		}
		_, err := OpenFile(path)
		if allowed && err != nil {
			t.Errorf("mode %04o: OpenFile returned %v; want no error for this mode", mode, err)
		}
		if !allowed && (err == nil || !strings.Contains(err.Error(), "chmod 0600 "+path)) {
			t.Errorf("mode %04o: got %v, want an error that suggests chmod 0600", mode, err)
		}
	}
}

// ownedBy reports a different owner for a file. The tests need it because only root can call chown.
type ownedBy struct {
	fs.FileInfo
	uid uint32
}

func (o ownedBy) Sys() any {
	stat := *o.FileInfo.Sys().(*syscall.Stat_t)
	stat.Uid = o.uid
	return &stat
}

// A key file must belong to the process's user or to root.
func TestOpenFileRefusesOwners(t *testing.T) {
	path := writeKeyFile(t, readGolden(t))
	info, err := os.Stat(path)
	if err != nil {
		t.Fatal(err)
	}
	me := uint32(os.Geteuid())
	other := me + 1
	for uid, wantErr := range map[uint32]bool{0: false, me: false, other: true} {
		err := checkFile(path, ownedBy{info, uid})
		if wantErr != (err != nil) || wantErr && !strings.Contains(err.Error(), "another user") {
			t.Errorf("owner %d, process user %d: got %v, want rejected = %t", uid, me, err, wantErr)
		}
	}
	if me != 0 {
		return
	}
	if err := os.Chown(path, int(other), -1); err != nil {
		t.Skip("cannot change the file's owner: ", err)
	}
	var fileErr *FileError
	if _, err := OpenFile(path); !errors.As(err, &fileErr) {
		t.Errorf("the file of another user: got %v, want a FileError", err)
	}
}

func TestOpenFileAcceptsOnlyRegularFilesInsideItsDirectory(t *testing.T) {
	dir, elsewhere := t.TempDir(), t.TempDir()
	outside := filepath.Join(elsewhere, "root.key")
	if err := os.WriteFile(outside, []byte(readGolden(t)), 0o600); err != nil {
		t.Fatal(err)
	}
	// As Kubernetes mounts secrets: root.key -> ..data/root.key -> ..2026/root.key.
	if err := os.MkdirAll(filepath.Join(dir, "..2026"), 0o700); err != nil {
		t.Fatal(err)
	}
	if err := os.WriteFile(filepath.Join(dir, "..2026", "root.key"), []byte(readGolden(t)), 0o600); err != nil {
		t.Fatal(err)
	}
	for link, target := range map[string]string{
		"..data": "..2026", "root.key": "..data/root.key", "absolute.key": outside,
		"relative.key": filepath.Join("..", filepath.Base(elsewhere), "root.key"),
		"dangling.key": "none", "loop.key": "loop.key",
	} {
		if err := os.Symlink(target, filepath.Join(dir, link)); err != nil {
			t.Fatal(err)
		}
	}
	if err := syscall.Mkfifo(filepath.Join(dir, "pipe.key"), 0o600); err != nil {
		t.Fatal(err)
	}
	if err := os.Mkdir(filepath.Join(dir, "dir.key"), 0o700); err != nil {
		t.Fatal(err)
	}
	mustOpen(t, filepath.Join(dir, "root.key"))
	for name, want := range map[string]string{
		"absolute.key":  "must not point outside",
		"relative.key":  "must not point outside",
		"dangling.key":  "does not exist",
		"loop.key":      "cannot be reached",
		"pipe.key":      "not a regular file",
		"dir.key":       "not a regular file",
		"none.key":      "meridian seal keygen",
		"none/root.key": "cannot open its directory",
	} {
		path := filepath.Join(dir, name)
		_, err := OpenFile(path)
		var fileErr *FileError
		if !errors.As(err, &fileErr) || !strings.Contains(err.Error(), want) || !strings.Contains(err.Error(), path) {
			t.Errorf("%s: got %v, want a FileError with the path and %q", name, err, want)
		}
	}
}

func FuzzParseKeyFile(f *testing.F) {
	fuzztest.AddSeeds(f)
	f.Add([]byte(readGolden(f)))
	f.Fuzz(func(t *testing.T, text []byte) {
		key, problem, fix := parseKeyFile(text)
		if (key == nil) == (problem == "") || problem != "" && fix == "" {
			t.Fatalf("%q: has a key: %v, problem %q, fix %q; want either a key, or a problem and a fix", text, key != nil, problem, fix)
		}
		if key == nil {
			return
		}
		if again, problem, _ := parseKeyFile(formatKeyFile(keyFileComment, key)); problem != "" || !again.Equal(key) {
			t.Fatalf("%q: the key does not survive formatting and parsing: %s", text, problem)
		}
	})
}
