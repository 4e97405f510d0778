//go:build databases

package e2e

import (
	"bufio"
	"bytes"
	"encoding/base64"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"testing"
	"time"

	"meridian/cmd/meridian/internal/loadgen"
	"meridian/cmd/meridian/tests/harness"
	"meridian/store/storetest/must"
)

// writeVaultRows has Vault encrypt secrets of 32 bytes under a key. It writes the ciphertexts to a JSON Lines file, and
// returns its path.
func writeVaultRows(b *testing.B, v *vaultServer, key string, rows int) string {
	b.Helper()
	file, err := os.Create(filepath.Join(b.TempDir(), "rows.jsonl"))
	must.OK(b, err)
	defer file.Close()
	w := bufio.NewWriter(file)
	for first := 0; first < rows; first += 1000 {
		items := make([]vaultItem, min(1000, rows-first))
		for i := range items {
			items[i].Plaintext = secretOf(first + i)
			if key == "derived" {
				items[i].Context = fmt.Appendf(nil, "tenant-%d", (first+i)%1000)
			}
		}
		for i, ciphertext := range v.encrypt(key, items) {
			context := base64.StdEncoding.EncodeToString(items[i].Context)
			fmt.Fprintf(w, "{\"id\":\"%d\",\"ciphertext\":%q,\"context\":%q}\n", first+i, ciphertext, context)
		}
	}
	must.OK(b, w.Flush())
	return file.Name()
}

// BenchmarkMoveIn migrates a file of ciphertexts from Vault to Meridian. The flag -tables.rows sets the number of rows.
// Run it with -benchtime 5x.
//
// The metric cpu/vault is the median of a ratio: the CPU time of the client and Meridian together, divided by that of
// Vault. The benchmark also reports the client's memory for ten times as many rows. Vault's audit log is on only in the
// "audited" cases, and Meridian's is always on.
func BenchmarkMoveIn(b *testing.B) {
	d := startDev(b)
	region := d.ready().Regions[0]
	cpu := func(pid int) time.Duration {
		used, err := loadgen.ProcessCPUTime(pid)
		must.OK(b, err)
		return used
	}
	for _, tc := range []struct {
		name, key string
		audits    bool
	}{{"plain/audited", "plain", true}, {"derived/audited", "derived", true}, {"plain", "plain", false}, {"derived", "derived", false}} {
		b.Run(tc.name, func(b *testing.B) {
			v := startVault(b)
			v.post("transit/keys/"+tc.key, fmt.Sprintf(`{"derived":%t}`, tc.key == "derived"))
			v.logIn()
			rows := writeVaultRows(b, v, tc.key, *tableRows)
			tenfold := writeVaultRows(b, v, tc.key, 10**tableRows)
			if tc.audits {
				v.post("sys/audit/file", fmt.Sprintf(`{"type":"file","options":{"file_path":%q}}`, b.TempDir()+"/audit.log"))
			}
			m := &tableMigration{t: b, server: &databaseServer{t: b}}
			run := func(input string) cost {
				c := exec.CommandContext(b.Context(), harness.Binary, "migrate", "run", input, "--out", b.TempDir()+"/moved.jsonl",
					"--from", "vault:transit/"+tc.key, "--to", region.ID, "--regions", d.readyFile, "--allow-plaintext",
					"--map", "* => alias/demo", "--output", "json")
				c.Stdout = &bytes.Buffer{}
				c.Stderr = &bytes.Buffer{}
				return m.measure(c)
			}
			var ratios []float64
			for b.Loop() {
				vault := -cpu(v.pid)
				ours := -cpu(region.Nodes[0].PID)
				ours += run(rows).cpu
				ours += cpu(region.Nodes[0].PID)
				vault += cpu(v.pid)
				ratios = append(ratios, ours.Seconds()/vault.Seconds())
			}
			slices.Sort(ratios)
			b.ReportMetric(ratios[len(ratios)/2], "cpu/vault")
			b.ReportMetric(run(tenfold).megabytes, "tenfold-MB")
		})
	}
}
