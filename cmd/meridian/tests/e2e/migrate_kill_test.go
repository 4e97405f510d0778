//go:build e2e

package e2e

import (
	"bufio"
	"bytes"
	"encoding/json"
	"errors"
	"fmt"
	"math/rand/v2"
	"os"
	"os/exec"
	"path/filepath"
	"syscall"
	"testing"
	"time"

	"meridian/cmd/meridian/internal/target"
	"meridian/cmd/meridian/tests/harness"
	"meridian/store/storetest/must"
)

// The migration client is killed repeatedly, and so is one node of each region. The output must still have each row
// once and in order, and each row must decrypt to its original data key in the destination.
func TestKilledMigrationMovesEveryRowOnce(t *testing.T) {
	const rows = 300
	d := startDev(t, "--regions", "2", "--nodes", "3")
	ready := d.ready()
	from, to := d.client(ready.Regions[0]), d.client(ready.Regions[1])
	dir := t.TempDir()
	output := filepath.Join(dir, "moved.jsonl")
	var text bytes.Buffer
	wants := make([]string, rows)
	for i := range rows {
		var generated struct{ CiphertextBlob, Plaintext string }
		context := fmt.Sprintf(`{"row":"%d"}`, i)
		params := map[string]string{"KeyId": "alias/demo", "EncryptionContext": context}
		_, err := from.Call(t.Context(), "GenerateDataKey", params, &generated)
		must.OK(t, err)
		wants[i] = generated.Plaintext
		fmt.Fprintf(&text, `{"id":%d,"ciphertext":"%s","context":%s}`+"\n", i, generated.CiphertextBlob, context)
	}
	var created struct{ KeyMetadata struct{ KeyId string } }
	_, err := to.Call(t.Context(), "CreateKey", map[string]string{"KeySpec": "RSA_2048", "KeyUsage": "ENCRYPT/DECRYPT"}, &created)
	must.OK(t, err)

	random := rand.New(rand.NewPCG(uint64(time.Now().UnixNano()), 0))
	victims := []target.ReadyNode{ready.Regions[0].Nodes[random.IntN(3)], ready.Regions[1].Nodes[random.IntN(3)]}
	const kills = 8
	for start := 0; ; start++ {
		c := exec.Command(harness.Binary, "migrate", "run", "-", "--out", output, "--regions", d.readyFile,
			"--parallel", "4", "--output", "json",
			"--from", ready.Regions[0].ID, "--to", ready.Regions[1].ID, "--transport-key", created.KeyMetadata.KeyId)
		var printed bytes.Buffer
		c.Stdout = &printed
		c.Stderr = &printed
		rows, err := c.StdinPipe()
		must.OK(t, err)
		must.OK(t, c.Start())
		if start < kills {
			// The input stays open, so that the client cannot finish before it is killed.
			given := text.Bytes()[:random.IntN(text.Len())]
			// Ignore the error of this write, which only means that the client was killed.
			go func() { _, _ = rows.Write(given) }()
			time.Sleep(time.Duration(50+random.IntN(400)) * time.Millisecond)
			must.OK(t, c.Process.Kill())
			if start < len(victims) {
				must.OK(t, syscall.Kill(victims[start].PID, syscall.SIGKILL))
			}
		} else {
			_, err := rows.Write(text.Bytes())
			must.OK(t, errors.Join(err, rows.Close()))
		}
		if err = c.Wait(); err == nil {
			break
		}
		var exit *exec.ExitError
		if start == kills || !errors.As(err, &exit) || exit.ExitCode() != -1 {
			t.Fatalf("run %d ended with %v: %s; want the first %d runs to be killed, and the next to succeed",
				start, err, printed.String(), kills)
		}
	}
	file, err := os.Open(output)
	must.OK(t, err)
	defer file.Close()
	lines := bufio.NewScanner(file)
	lines.Buffer(nil, 1<<20)
	i := 0
	for ; lines.Scan(); i++ {
		var row struct {
			ID         int
			Ciphertext string
			Context    json.RawMessage
			Status     string
		}
		must.OK(t, json.Unmarshal(lines.Bytes(), &row))
		if i >= rows || row.ID != i || row.Status != "moved" {
			t.Fatalf("row %d of %d is %s, want that id and the status moved", i, rows, lines.Text())
		}
		var decrypted struct{ Plaintext string }
		params := map[string]string{"CiphertextBlob": row.Ciphertext, "EncryptionContext": string(row.Context)}
		_, err := to.Call(t.Context(), "Decrypt", params, &decrypted)
		must.OK(t, err)
		if decrypted.Plaintext != wants[i] {
			t.Errorf("row %d decrypts to the wrong data key", i)
		}
	}
	must.OK(t, lines.Err())
	if i != rows {
		t.Errorf("%d rows, want %d", i, rows)
	}
}
