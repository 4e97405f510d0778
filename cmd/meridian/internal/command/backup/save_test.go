package backup

import (
	"bytes"
	"io"
	"net/http"
	"net/http/httptest"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"meridian/cluster/api/client"
	"meridian/cmd/meridian/internal/cli"
	"meridian/cmd/meridian/internal/cli/cliout"
	"meridian/cmd/meridian/internal/target"
)

// serveBackup returns a CLI session whose server sends the given content as a backup. Before it ends the response, the
// server waits until the client has written all of the content to the given temporary file. It then XORs that file's
// last byte with the last argument.
func serveBackup(t *testing.T, content []byte, partial string, flip byte) *cli.Session {
	server := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		w.Header().Set("Content-Type", "application/octet-stream")
		_, _ = w.Write(content) // If this fails, the client gets an error.
		w.(http.Flusher).Flush()
		var written []byte
		for !bytes.Equal(written, content) && r.Context().Err() == nil {
			time.Sleep(time.Millisecond)
			written, _ = os.ReadFile(partial)
		}
		changed := bytes.Clone(content)
		changed[len(changed)-1] ^= flip
		if err := os.WriteFile(partial, changed, 0o600); err != nil {
			t.Error(err)
		}
	}))
	t.Cleanup(server.Close)
	conn, err := client.New(client.Config{Endpoints: []string{server.URL}, AccessKeyID: "id", Secret: []byte("secret")})
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(conn.Close)
	s := &cli.Session{Printer: &cliout.Printer{Out: io.Discard, Err: io.Discard}, Target: &target.Target{}}
	s.Conn = conn
	return s
}

// The function save downloads a backup to a temporary file, and reads that file back before it keeps it. In the case
// "corrupt", a bit of the file flips on disk after it was written. Saving must then fail, and leave no file.
func TestSaveKeepsOnlyAFileThatReadsBackIntact(t *testing.T) {
	content, err := os.ReadFile("../../../../../cluster/backup/testdata/first.backup")
	if err != nil {
		t.Fatal(err)
	}
	for name, flip := range map[string]byte{"intact": 0, "corrupt": 1} {
		t.Run(name, func(t *testing.T) {
			dir := t.TempDir()
			s := serveBackup(t, content, filepath.Join(dir, ".a.backup.partial"), flip)
			errSave := save(t.Context(), s, []string{filepath.Join(dir, "a.backup")})
			files, err := os.ReadDir(dir)
			if err != nil {
				t.Fatal(err)
			}
			if flip == 0 && (errSave != nil || len(files) != 1) {
				t.Errorf("got %v and the files %v; want one backup", errSave, files)
			}
			const want = "nothing was saved: the written file"
			if flip != 0 && (errSave == nil || !strings.Contains(errSave.Error(), want) || len(files) != 0) {
				t.Errorf("got %v and the files %v; want %q, and no file", errSave, files, want)
			}
		})
	}
}
