package remote

import (
	"encoding/base64"
	"encoding/hex"
	"fmt"
	"net/url"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"meridian/cluster/migrate"
	"meridian/cluster/migrate/journal"
	"meridian/cluster/migrate/rowfile"
	"meridian/crypto"
	"meridian/store/storetest/memdir"
)

func newTestPlaintext(t *testing.T, from, to *fakeRegion) *Plaintext {
	t.Helper()
	mapping, err := ParseMapping(nil)
	if err != nil {
		t.Fatal(err)
	}
	return NewPlaintext(from.region(t), to.region(t), mapping)
}

// The plaintext method decrypts each data key in the source, and encrypts it in the destination with the same context.
// Each bad row fails with its own error code.
func TestPlaintextMethod(t *testing.T) {
	t.Parallel()
	from, to := newFakeRegion(t, "cn-a", 2), newFakeRegion(t, "cn-b", 2)
	long := strings.Repeat("x", maxPlaintext)
	input := strings.Join([]string{
		from.row(t, "data key 1", `{"app":"pay"}`),
		from.row(t, long, ""),
		from.row(t, long+"x", ""), // too long for the destination
		to.row(t, "moved before", ""),
		newFakeRegion(t, "cn-c", 1).row(t, "x", ""), // from a third region
		strings.Replace(from.row(t, "wrong context", `{"a":"b"}`), `"b"`, `"c"`, 1),
		from.row(t, "\x00\xff", ""),
	}, "\n") + "\n"
	dir := memdir.New(t)
	method := newTestPlaintext(t, from, to)
	plan, err := method.Plan(t.Context(), parseLines(input), nil)
	if err != nil || plan.Failing != 1 || plan.Kept != 1 {
		t.Fatalf("Plan returned %+v, %v; want one failing and one kept row", plan, err)
	}
	if len(plan.Groups) != 1 || plan.Groups[0].Problem != "" {
		t.Errorf("the plan's groups are %+v, want one without a problem", plan.Groups)
	}
	if from.calls["Decrypt"] != 1 || to.calls["Encrypt"] != 1 {
		t.Errorf("the plan made the calls %v and %v, want one Decrypt and one Encrypt", from.calls, to.calls)
	}
	last, err := migrate.Run(t.Context(), testConfig(t, dir, []byte(input), method))
	if err != nil || last.Counts != (journal.Counts{Moved: 3, Kept: 1, Failed: 3}) {
		t.Fatalf("Run returned %+v, %v; want 3 moved rows, 1 kept and 3 failed",
			last, err)
	}
	_, history, err := journal.Read(filepath.Join(dir, "journal"))
	if err != nil {
		t.Fatal(err)
	}
	// Each failure is given as its row number and its code.
	for i, want := range []string{"3 InvalidParameter", "5 " + rowfile.CodeRegion, "6 InvalidParameter"} {
		if f := history.Failures[i]; fmt.Sprint(f.Row, " ", f.Code) != want {
			t.Errorf("failure %d: %+v, want %s", i, f, want)
		}
	}
	file, err := os.Open(filepath.Join(dir, "out"))
	if err != nil {
		t.Fatal(err)
	}
	defer file.Close()
	rows := rowfile.NewJSONLines(file, rowfile.DefaultColumns)
	// The plaintext of each output row, or "" for a row that failed.
	for i, want := range []string{"data key 1", long, "", "moved before", "", "", "\x00\xff"} {
		row, err := rows.Next()
		if err != nil {
			t.Fatal(err)
		}
		blob, err := crypto.ParseBlob(row.Blob)
		if err != nil {
			t.Fatal(err)
		}
		if want == "" {
			continue
		}
		if got, err := blob.Open(nil, to.xaes, row.Context); err != nil || string(got) != want {
			t.Errorf("row %d opens as %q, %v; want %v and no error", i, got, err, want)
		}
	}
	if to.calls["Decrypt"]+from.calls["Encrypt"]+from.calls["ExportDataKey"] != 0 {
		t.Errorf("the regions got the calls %v and %v; "+
			"want no Decrypt in the destination, and no Encrypt or ExportDataKey in the source", from.calls, to.calls)
	}
}

// Encrypt also accepts a plaintext that is text instead of Base64. A migration by the plaintext method (decrypt, then
// encrypt) must preserve such text exactly, even if it resembles Base64. The standard method, which exports data keys
// under a public key, cannot move these rows. Its plan must recommend --allow-plaintext for each of them.
func TestTextPlaintextsNeedThePlaintextMethod(t *testing.T) {
	from, to := newFakeRegion(t, "cn-a", 1), newFakeRegion(t, "cn-b", 1)
	texts := []string{"unseal key 1", "YWJj\nYWJj", "YWJj\n", "käse \"&\" <brot>\t", "YWJ", "a-_b"}
	var input strings.Builder
	for _, text := range texts {
		blob, err := from.sealAs([]byte(text), crypto.Context{}, true)
		if err != nil {
			t.Fatal(err)
		}
		fmt.Fprintf(&input, `{"ciphertext":"%s"}`+"\n", base64.StdEncoding.EncodeToString(blob))
	}
	input.WriteString(from.row(t, "data key", "") + "\n")
	standard, err := newTestStandard(t, from, to).Plan(t.Context(), parseLines(input.String()), nil)
	if err != nil || standard.Failing != int64(len(texts)) {
		t.Fatalf("the standard method's plan is %+v, %v; want %d failing rows", standard, err, len(texts))
	}
	if len(standard.Groups) != 1 || standard.Groups[0].Problem != "" {
		t.Fatalf("the standard method's groups are %+v, want one without a problem", standard.Groups)
	}
	for i, f := range standard.Failures {
		if f.Row != int64(i+1) || f.Code != rowfile.CodeText || !strings.Contains(f.Reason, "--allow-plaintext") {
			t.Errorf(`the failure is %+v; want row %v with CodeText, and advice to use --allow-plaintext`,
				f, int64(i+1))
		}
	}
	method, dir := newTestPlaintext(t, from, to), memdir.New(t)
	if plan, err := method.Plan(t.Context(), parseLines(input.String()), nil); err != nil || plan.Failing != 0 {
		t.Errorf("the plan: %+v, %v; want Failing = 0 and no error", plan, err)
	}
	last, err := migrate.Run(t.Context(), testConfig(t, dir, []byte(input.String()), method))
	if err != nil || last.Counts.Moved != int64(len(texts)+1) {
		t.Fatalf("Run returned %+v, %v; want Counts.Moved = %v and no error", last, err, int64(len(texts)+1))
	}
	file, err := os.Open(filepath.Join(dir, "out"))
	if err != nil {
		t.Fatal(err)
	}
	defer file.Close()
	rows := rowfile.NewJSONLines(file, rowfile.DefaultColumns)
	for i, want := range append(texts, "data key") {
		row, err := rows.Next()
		if err != nil {
			t.Fatal(err)
		}
		blob, err := crypto.ParseBlob(row.Blob)
		if err != nil {
			t.Fatal(err)
		}
		if got, err := blob.Open(nil, to.xaes, row.Context); err != nil || string(got) != want || blob.Text != (i < len(texts)) {
			t.Errorf("row %d opens as %q, a text: %v, %v; want %q", i+1, got, blob.Text, err, want)
		}
	}
}

// Even if the destination echoes the plaintext in an error, it appears in no error message, journal or output.
func TestEchoedPlaintextIsRedacted(t *testing.T) {
	t.Parallel()
	const secret = "planted-data-key-0123456789"
	encoded := base64.StdEncoding.EncodeToString([]byte(secret))
	asSent := func(text string) string {
		return " " + text + " server string to sign is:" + text + " " + url.QueryEscape(text) + " " +
			strings.TrimRight(text, "=") + " " + hex.EncodeToString([]byte(secret))
	}
	for _, response := range []struct {
		status int
		code   string
		ends   bool // the response stops the run, instead of failing only the row
	}{
		{400, "InvalidParameter", false},
		{403, "AccessDeniedError", false},
		{403, "SignatureDoesNotMatch", true},
		{418, "Other", true},
		{400, "Bad." + encoded, false},
	} {
		from, to := newFakeRegion(t, "cn-a", 1), newFakeRegion(t, "cn-b", 1)
		to.echoes = asSent
		to.reject = func(action string, _ int, _ map[string]string) (int, string) {
			if action == "Encrypt" {
				return response.status, response.code
			}
			return 0, ""
		}
		dir := memdir.New(t)
		last, err := migrate.Run(t.Context(), testConfig(t, dir, []byte(from.row(t, secret, "")+"\n"), newTestPlaintext(t, from, to)))
		if (err != nil) != response.ends || !response.ends && last.Counts.Failed != 1 {
			t.Errorf("%v: Run returned %+v, %v; "+
				"want an error if the response ends the run, and otherwise one failed row", response, last, err)
		}
		said := fmt.Sprintf("%v %+v %#v", err, err, err)
		for _, name := range []string{"journal", "out"} {
			text, err := os.ReadFile(filepath.Join(dir, name))
			if err != nil {
				t.Fatal(err)
			}
			said += string(text)
		}
		for _, form := range []string{secret, strings.TrimRight(encoded, "="), url.QueryEscape(encoded), hex.EncodeToString([]byte(secret))} {
			if strings.Contains(said, form) {
				t.Errorf("%v: the plaintext is repeated: %s", response, said)
			}
		}
		if known := !strings.Contains(response.code, encoded); !response.ends && known != strings.Contains(said, response.code) {
			t.Errorf("%v: want the code to be shown: %t; got %s", response, known, said)
		}
	}
	from, to := newFakeRegion(t, "cn-a", 1), newFakeRegion(t, "cn-b", 1)
	// A successful response to Decrypt that has no plaintext stops the run.
	from.reject = func(action string, _ int, _ map[string]string) (int, string) {
		if action == "Decrypt" {
			return 200, "x" // a response without a plaintext
		}
		return 0, ""
	}
	cfg := testConfig(t, memdir.New(t), []byte(from.row(t, secret, "")+"\n"), newTestPlaintext(t, from, to))
	if _, err := migrate.Run(t.Context(), cfg); err == nil || !strings.Contains(err.Error(), "no plaintext") {
		t.Errorf(`a response without a plaintext: %v; want an error that contains "no plaintext"`, err)
	}
}
