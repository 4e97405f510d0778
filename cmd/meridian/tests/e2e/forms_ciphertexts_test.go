//go:build e2e

package e2e

import (
	"bytes"
	"encoding/base64"
	"encoding/csv"
	"encoding/hex"
	"encoding/json"
	"fmt"
	"maps"
	"slices"
	"strings"

	"meridian/cluster/migrate/rowfile"
	"meridian/cmd/meridian/tests/harness"
)

// ciphertextForm encodes a ciphertext in one of the ways in which users store it.
type ciphertextForm func(blob []byte) string

// ciphertextForms are the encodings in which databases, editors and shells store a ciphertext.
var ciphertextForms = map[string]ciphertextForm{
	"standard":    base64Of,
	"line end":    func(b []byte) string { return base64Of(b) + "\n" },
	"blanks":      func(b []byte) string { return base64Of(b) + "  " },
	"no padding":  base64.RawStdEncoding.EncodeToString,
	"URL":         base64.URLEncoding.EncodeToString,
	"lines of 64": inLinesOf(64),
	"lines of 76": inLinesOf(76),
	"PostgreSQL":  func(b []byte) string { return `\x` + hex.EncodeToString(b) },
	"MySQL":       func(b []byte) string { return "0x" + strings.ToUpper(hex.EncodeToString(b)) },
}

// doubleForms encode the API's Base64 a second time. Only a migration accepts them.
var doubleForms = map[string]ciphertextForm{
	"oss2":            func(b []byte) string { return base64Of([]byte(base64Of(b))) },
	"piped to base64": func(b []byte) string { return inLinesOf(76)([]byte(base64Of(b)+"\n")) + "\n" },
	"text in bytea":   func(b []byte) string { return `\x` + hex.EncodeToString([]byte(base64Of(b))) },
}

// rowForms are all the encodings that a ciphertext can have in a row of a migration's input.
var rowForms = func() map[string]ciphertextForm {
	forms := maps.Clone(ciphertextForms)
	maps.Copy(forms, doubleForms)
	return forms
}()

// ciphertextFiles are further encodings, which are possible only if a ciphertext is stored in a file of its own.
var ciphertextFiles = map[string]ciphertextForm{
	"bytes":         func(b []byte) string { return string(b) },
	"with a BOM":    func(b []byte) string { return withBOM(base64Of(b)) },
	"UTF-16":        func(b []byte) string { return inUTF16(base64Of(b) + "\r\n") },
	"hex in UTF-16": func(b []byte) string { return inUTF16("0x" + hex.EncodeToString(b)) },
}

func inLinesOf(width int) ciphertextForm {
	return func(b []byte) string {
		return string(bytes.Join(slices.Collect(slices.Chunk([]byte(base64Of(b)), width)), []byte("\n")))
	}
}

// checkCiphertextForms tries every encoding of a ciphertext. It runs the commands that read a single ciphertext, and
// migrates a directory of files, JSON Lines, CSV and TSV.
func checkCiphertextForms(u user) {
	all := maps.Clone(ciphertextForms)
	maps.Copy(all, ciphertextFiles)
	u.subtest("alone", each(all, user.usesCiphertext))
	u.subtest("encoded twice", func(u user) { u.movesDirOf(doubleForms) })
	u.subtest("directory", func(u user) { u.movesDirOf(all) })
	u.subtest("JSON lines", user.movesCiphertextsInJSON)
	u.subtest("columns", each(map[string]rune{"CSV": ',', "TSV": '\t'}, user.movesCiphertextsInColumn))
}

// usesCiphertext passes a ciphertext in the given encoding to each command that reads a single ciphertext. It first
// uses the longest possible ciphertext, to show that the commands' size limits leave room for the encoding.
func (u user) usesCiphertext(form ciphertextForm) {
	long := bytes.Repeat([]byte{0xfb}, 4096)
	params := map[string]string{"KeyId": demoKey, "Plaintext": base64Of(long)}
	u.stdin = form(harness.Must[wrappedDataKey](u, u.from.client, "Encrypt", params).CiphertextBlob)
	u.decryptAndReencrypt(string(long), base64Of(long))
	k := u.dataKey("")
	u.stdin = form(k.CiphertextBlob)
	u.write("public", u.publicKeys()["PEM"])
	u.wantExportOf(u.mustRun("datakey export $FROM --raw --to-public public", 0, ""), k.Plaintext)
}

// decryptAndReencrypt runs two commands on the ciphertext in u.stdin. The command "decrypt" must print wantPrinted. The
// command "reencrypt" runs once within the region and once to the other region, and the API must decrypt both results
// to wantFromAPI.
func (u user) decryptAndReencrypt(wantPrinted, wantFromAPI string) {
	if got := u.mustRun("decrypt $FROM", 0, ""); got != wantPrinted {
		u.Errorf("decrypt writes %.50q, want %.50q", got, wantPrinted)
	}
	u.wantDecrypts(u.from, u.mustRun("reencrypt alias/other $FROM", 0, ""), otherKey, "", wantFromAPI)
	u.wantDecrypts(u.to, u.mustRun("reencrypt alias/other $FROM --to-region "+u.to.ID, 0, ""), otherKey, "", wantFromAPI)
}

// wantMoved checks a migrated ciphertext, given as text. It must still have its original encoding, and the destination
// region must decrypt it to the given data key.
func (u user) wantMoved(text string, form ciphertextForm, k wrappedDataKey) {
	u.Helper()
	blob, _, err := rowfile.ParseFile([]byte(text))
	u.check(err)
	if text != form(blob) {
		u.Errorf("%q is not in the form of %q", text, form(k.CiphertextBlob))
	}
	u.wantDecrypts(u.to, base64Of(blob), demoKey, "", base64Of(k.Plaintext))
}

// movesDirOf migrates a directory that has one ciphertext file in each encoding. Each file must keep its encoding, and
// a rollback must restore its bytes.
func (u user) movesDirOf(forms map[string]ciphertextForm) {
	keys, files := map[string]wrappedDataKey{}, map[string]string{}
	for name, form := range forms {
		path := "keys/" + name + ".dek"
		keys[name] = u.dataKey("")
		files[path] = form(keys[name].CiphertextBlob)
		u.write(path, files[path])
	}
	u.migrateAndVerify(keysDirFlags, "", outcome{Moved: int64(len(forms))}, "")
	for name, form := range forms {
		u.wantMoved(u.read("keys/"+name+".dek"), form, keys[name])
	}
	u.rollBackAndCompare(files)
}

// movesColumn migrates a file that has one row for each encoding, with the encoding's name as its id. It returns the
// output, and the data keys by id.
func (u user) movesColumn(header string, row func(id, ciphertext string) string) (string, map[string]wrappedDataKey) {
	keys, rows := map[string]wrappedDataKey{}, []string{header}
	for _, name := range slices.Sorted(maps.Keys(rowForms)) {
		keys[name] = u.dataKey("")
		rows = append(rows, row(name, rowForms[name](keys[name].CiphertextBlob)))
	}
	u.write("rows", strings.Join(rows, ""))
	u.migrateAndVerify("rows", "--out moved", outcome{Moved: int64(len(keys))}, "")
	return u.read("moved"), keys
}

func (u user) movesCiphertextsInJSON() {
	moved, keys := u.movesColumn("", func(id, text string) string { return fmt.Sprintf(`{"id":%q,"ciphertext":%q}`+"\n", id, text) })
	for line := range strings.Lines(moved) {
		var row struct{ ID, Ciphertext string }
		u.check(json.Unmarshal([]byte(line), &row))
		u.wantMoved(row.Ciphertext, rowForms[row.ID], keys[row.ID])
	}
}

func (u user) movesCiphertextsInColumn(separator rune) {
	row := func(id, text string) string { return fmt.Sprintf("%s%c\"%s\"\n", id, separator, text) }
	moved, keys := u.movesColumn(row("id", "ciphertext"), row)
	r := csv.NewReader(strings.NewReader(moved))
	r.Comma = separator
	records, err := r.ReadAll()
	u.check(err)
	for _, record := range records[1:] {
		u.wantMoved(record[1], rowForms[record[0]], keys[record[0]])
	}
}

// textForms are values for the API's parameter Plaintext that are not canonical Base64. A lenient decoder would accept
// some of them.
var textForms = map[string]string{
	"words": "密码 \"<&>\"\t\r\n", "no padding": "YWI", "URL": "_-_-", "in lines": "aGVs\nbG8=", "bits left over": "YWJ=",
}

// checkTextPlaintexts encrypts plaintexts that are not Base64, which the API keeps as text. The commands "decrypt" and
// "reencrypt" must preserve the text exactly. Such a plaintext cannot be exported as a data key, so migrating it must
// fail without --allow-plaintext, and succeed with that flag.
func checkTextPlaintexts(u user) {
	ciphertexts := map[string]string{}
	for name, text := range textForms {
		params := map[string]string{"KeyId": demoKey, "Plaintext": text}
		ciphertexts[text] = harness.Must[harness.CryptResponse](u, u.from.client, "Encrypt", params).CiphertextBlob
		u.write("keys/"+name+".dek", ciphertexts[text])
	}
	u.subtest("alone", each(textForms, func(u user, text string) {
		u.stdin = ciphertexts[text]
		u.decryptAndReencrypt(text, text)
		u.write("public", u.publicKeys()["PEM"])
		u.mustRun("datakey export $FROM --to-public public", 1, "text")
	}))
	n := int64(len(textForms))
	u.wantCensus(keysDirFlags, outcome{Moved: n}, "")
	if plan := runJSON[struct{ Failing int64 }](u, "migrate plan $BOTH "+keysDirFlags, 7, "--allow-plaintext"); plan.Failing != n {
		u.Errorf("the plan predicts %d failures, want %d", plan.Failing, n)
	}
	u.mustRun("migrate run $BOTH --out refused "+keysDirFlags, 7, fmt.Sprintf("moved 0, kept 0, failed %d", n))
	u.mustRun("migrate run $BOTH --allow-plaintext "+keysDirFlags, 0, fmt.Sprintf("moved %d, kept 0, failed 0", n))
	for name, text := range textForms {
		u.wantDecrypts(u.to, u.read("keys/"+name+".dek"), demoKey, "", text)
	}
	u.wantVerified(keysDirFlags, n)
}
