//go:build e2e

package e2e

import (
	"compress/gzip"
	"os"
	"regexp"
	"strings"
)

// rowsForm is a file of rows, and what a run makes of it.
type rowsForm struct {
	place string // the file's name, or - for standard input, and flags
	// text is input and output in one: ‹this› stands in the input alone, «this» in the output alone, and all else is the same byte
	// for byte. Each name of rowKeys is a data key of its own, and SOURCE the key that it came from.
	text            string
	saved           func(string) string // how the input is encoded, if it is
	skipped, failed int64
	reason          string // why rows fail
}

const payContext, shopContext = `{"app":"pay"}`, `{"app":"shop"}`

// rowKeys say in which context a data key is sealed, and under which key and context it has to end.
var rowKeys = map[string]struct{ context, key, newContext string }{
	"<key>":         {"", demoKey, ""},
	"<pay>":         {payContext, demoKey, payContext},
	"<pay:other>":   {payContext, otherKey, payContext},
	"<pay:shop>":    {payContext, demoKey, shopContext},
	"<pay:nothing>": {payContext, demoKey, ""},
}

// The ends of lines, with what a run adds to them.
const (
	csvHead, csvMoved = "«,from,status»\n", "«,SOURCE,moved»\n"
	tsvHead, tsvMoved = "«\tfrom\tstatus»\n", "«\tSOURCE\tmoved»\n"
	jsonMoved         = `«,"from":"SOURCE","status":"moved"»}` + "\n"
)

const (
	payInCSV   = `"{""app"":""pay""}"`
	sampleCSV  = "id,ciphertext,note" + csvHead + "1,<key>,支付" + csvMoved + "2,<key>, b " + csvMoved
	sampleTSV  = "id\tciphertext\tnote" + tsvHead + "1\t<key>\t支付" + tsvMoved + "2\t<key>\ta,b;c" + tsvMoved
	sampleJSON = `{"id":1,"ciphertext":"<key>","note":"支付"` + jsonMoved + `{ "id": 2, "n": 1.50, "ciphertext": "<key>"` + jsonMoved
)

var quotingForms = map[string]rowsForm{
	"ditto marks":              {place: "k.tsv", text: sampleTSV + "3\t<key>\t\"" + tsvMoved + "4\t<key>\tx" + tsvMoved + "5\t<key>\t\"" + tsvMoved},
	"ditto marks side by side": {place: "k.tsv", text: "a\tb\tciphertext" + tsvHead + "\"\t\"\t<key>" + tsvMoved + "\"\tx\t<key>" + tsvMoved},
	"inches and lines in TSV":  {place: "k.tsv", text: sampleTSV + "3\t<key>\t5\" disk" + tsvMoved + "4\t<key>\t\"a\nb\"" + tsvMoved},
	"quotes and lines in CSV":  {place: "k.csv", text: sampleCSV + `"3","<key>","a, ""b""` + "\nc\"" + csvMoved},
	"a quotation over rows of TSV": {
		place: "k.tsv", text: sampleTSV + "3\tAAAA\t\"a\n4\t<key>\tb\"" + tsvMoved, failed: 1, reason: "a quoted value has no closing quote",
	},
	"an open quote in CSV": {
		place: "k.csv", text: sampleCSV + "3,AAAA,\"a\n4,<key>,b" + csvMoved, failed: 1, reason: "a quoted value has no closing quote",
	},
}

var nameForms = map[string]rowsForm{
	"capitals in CSV": {place: "k.csv", text: "ID,CIPHERTEXT,Context,TO" + csvHead + "1,<pay:other>," + payInCSV + ",alias/other" + csvMoved},
	"blanks in TSV":   {place: "k.tsv", text: " id\tciphertext \t context\t To " + tsvHead + "1\t<pay:other>\t" + payContext + "\talias/other" + tsvMoved},
	"both in JSON":    {place: "k.jsonl", text: `{"CIPHERTEXT":"<pay:other>"," context":{"app":"pay"},"To":"alias/other"` + jsonMoved},
	"the exact one":   {place: "k.csv", text: "TO,ciphertext,context,to" + csvHead + "Bonn,<pay:other>," + payInCSV + ",alias/other" + csvMoved},
	"none, or twice":  {place: "k.csv", text: ",x,ciphertext,x," + csvHead + "0,a,<key>,b," + csvMoved},
	"of flags": {
		place: "k.csv --col-ciphertext dek --col-context aad --col-to target",
		text:  "DEK,Aad, target" + csvHead + "<pay:other>," + payInCSV + ",alias/other" + csvMoved,
	},
	"of a flag, behind a mark": {place: "- --col-context aad", text: `{"ciphertext":"<pay>","aad":{"app":"pay"}` + jsonMoved + sampleJSON, saved: withMark},
	"of a flag, far down": {
		place: "k.jsonl --col-context aad",
		text:  sampleJSON + "‹" + strings.Repeat("\n", 200_000) + `›{"ciphertext":"<pay>","aad":{"app":"pay"}` + jsonMoved,
	},
	"that no row has": {place: "k.jsonl", text: `{"dek":"AAAA"«,"from":"","status":"failed"»}` + "\n", failed: 1, reason: "the row has no"},
}

var ownColumnForms = map[string]rowsForm{
	"status in CSV":            {place: "k.csv", text: "ciphertext,status«,migrate_from,migrate_status»\n<key>,revoked" + csvMoved},
	"both in TSV":              {place: "k.tsv", text: "from\tciphertext\tstatus«\tmigrate_from\tmigrate_status»\nBonn\t<key>\tmoved" + tsvMoved},
	"from in JSON":             {place: "k.jsonl", text: `{"ciphertext":"<key>","from":"Bonn"«,"migrate_from":"SOURCE","migrate_status":"moved"»}` + "\n"},
	"an earlier run's in CSV":  {place: "k.csv", text: "ciphertext,from,status\n<key>,«SOURCE»,‹failed›«moved»\n"},
	"an earlier run's in JSON": {place: "k.jsonl", text: `{"ciphertext":"<key>","from":"«SOURCE»","status":"‹failed›«moved»"}` + "\n"},
}

var contextForms = map[string]rowsForm{
	"JSON": {place: "k.jsonl", text: `{"ciphertext":"<pay>","context":{ "app": "pay" }` + jsonMoved +
		`{"ciphertext":"<pay>","context":"{\"app\":\"pay\"}"` + jsonMoved +
		`{"ciphertext":"<key>","context":""` + jsonMoved +
		`{"ciphertext":"<key>","context":null` + jsonMoved +
		`{"ciphertext":"<key>","context":"{}"` + jsonMoved},
	"new ones in JSON": {place: "k.jsonl", text: `{"ciphertext":"<pay:shop>","context":{"app":"‹pay›«shop»"},"context_to":{"app":"shop"}` + jsonMoved +
		`{"ciphertext":"<pay:shop>","context":"{\"app\":\"‹pay›«shop»\"}","context_to":"{\"app\":\"shop\"}"` + jsonMoved +
		`{"ciphertext":"<pay:nothing>","context":{‹"app":"pay"›},"context_to":{}` + jsonMoved +
		`{"ciphertext":"<pay>","context":{"app":"pay"},"context_to":""` + jsonMoved +
		`{"ciphertext":"<pay>","context":{"app":"pay"},"context_to":null` + jsonMoved},
	"CSV": {place: "k.csv", text: "ciphertext,context" + csvHead + "<pay>," + payInCSV + csvMoved + "<key>," + csvMoved + `<key>,""` + csvMoved + "<key>,null" + csvMoved},
	"TSV": {place: "k.tsv", text: "ciphertext\tcontext\tcontext_to" + tsvHead + "<pay>\t" + payInCSV + "\t" + tsvMoved + "<key>\tnull\tnull" + tsvMoved +
		"<pay:shop>\t{\"app\":\"‹pay›«shop»\"}\t" + shopContext + tsvMoved},
}

var fileForms = map[string]rowsForm{
	"a name in capitals":     {place: "KEYS.CSV.GZ", text: sampleCSV, saved: gzipped},
	"Excel in Europe":        {place: "k.csv", text: strings.NewReplacer(",", ";", "\n", "\r\n").Replace(sampleCSV), saved: withMark},
	"Excel's Unicode text":   {place: "k.txt", text: strings.ReplaceAll(sampleTSV, "\n", "\r\n"), saved: inUTF16},
	"JSON in UTF-16":         {place: "k.json", text: sampleJSON, saved: inUTF16},
	"CSV in .txt":            {place: "k.txt", text: sampleCSV},
	"CSV on standard input":  {place: "-", text: sampleCSV},
	"rows that were emptied": {place: "k.csv", text: sampleCSV + ",,«,,skipped»\n‹\n›3,<key>,c" + csvMoved, skipped: 1},
	"a blank line first":     {place: "k.txt", text: "\n" + sampleCSV, saved: withMark},
	"a title":                {place: "k.csv", text: "Keys of 2026,,\n\n" + sampleCSV},
}

func gzipped(text string) string {
	var packed strings.Builder
	w := gzip.NewWriter(&packed)
	_, _ = w.Write([]byte(text)) // into memory
	_ = w.Close()
	return packed.String()
}

var (
	notOfInput  = regexp.MustCompile(`«[^»]*»|[‹›]`)
	notOfOutput = regexp.MustCompile(`‹[^›]*›|[«»]`)
	rowKeyName  = regexp.MustCompile(`<[a-z:]+>`)
	aCiphertext = regexp.MustCompile(`[A-Za-z0-9+/]{100,}=*`)
)

// movesRows takes a file through all verbs.
func (u user) movesRows(f rowsForm) {
	var keys []sealedKey
	input := rowKeyName.ReplaceAllStringFunc(notOfInput.ReplaceAllString(f.text, ""), func(name string) string {
		keys = append(keys, u.dataKey(rowKeys[name].context))
		return base64Of(keys[len(keys)-1].CiphertextBlob)
	})
	if f.saved != nil {
		input = f.saved(input)
	}
	if name := strings.Fields(f.place)[0]; name == "-" {
		u.stdin = input
	} else {
		u.write(name, input)
	}
	u.moves(f.place, "--out moved", outcome{Moved: int64(len(keys)), Skipped: f.skipped, Failed: f.failed}, f.reason)
	u.hasOutput(notOfOutput.ReplaceAllString(f.text, ""), keys)
	if f.place == "-" { // who has piped a file into the run may name it afterwards
		u.write("k.csv", input)
		u.verifies("k.csv --out moved", int64(len(keys)))
	}
}

// hasOutput compares what a run has written with a text, and opens the ciphertexts in it.
func (u user) hasOutput(text string, keys []sealedKey) {
	moved, source := u.read("moved"), u.from.ID+"/"+u.from.keys[demoKey]+"/"+u.dataKey("").KeyVersionId
	got := aCiphertext.ReplaceAllString(strings.ReplaceAll(moved, source, "SOURCE"), "<>")
	if want := rowKeyName.ReplaceAllString(text, "<>"); got != want {
		u.Fatalf("the output is\n%q, want\n%q", got, want)
	}
	names := rowKeyName.FindAllString(text, -1)
	for i, ciphertext := range aCiphertext.FindAllString(moved, -1) {
		want := rowKeys[names[i]]
		u.opens(u.to, ciphertext, want.key, want.newContext, base64Of(keys[i].Plaintext))
	}
}

// contextFiles are what editors and shells leave in FILE.context.
var contextFiles = map[string]struct{ text, means string }{
	"indented":    {"{\n  \"app\": \"pay\"\n}\n", payContext},
	"with a mark": {withMark(payContext + "\r\n"), payContext},
	"UTF-16":      {inUTF16(payContext + "\r\n"), payContext},
	"empty":       {"", ""},
	"a line end":  {"\n", ""},
	"null":        {"null\n", ""},
	"no text":     {"\"\"\n", ""},
}

func contextFilesByVerb(u user) {
	keys, files := map[string]sealedKey{}, map[string]string{}
	for name, context := range contextFiles {
		path := "keys/" + name + ".dek"
		keys[name] = u.dataKey(context.means)
		files[path] = base64Of(keys[name].CiphertextBlob)
		u.write(path, files[path])
		u.write(path+".context", context.text)
	}
	u.moves(keysFolder, "", outcome{Moved: int64(len(files))}, "")
	for name, context := range contextFiles {
		u.opens(u.to, u.read("keys/"+name+".dek"), demoKey, context.means, base64Of(keys[name].Plaintext))
	}
	u.rollsBack(files)
}

// refusedFile is one of which no row is read, and what every verb says of it.
type refusedFile struct{ place, text, says string }

var refusedFiles = map[string]refusedFile{
	"a workbook":            {"k.xlsx", "PK\x03\x04\x14\x00", "Excel workbook"},
	"a zip named CSV":       {"k.csv", "PK\x03\x04\x14\x00", "zip archive"},
	"a JSON array":          {"k.json", `[{"ciphertext":"AAAA"}]`, "jq -c '.[]'"},
	"an array further down": {"k.json", withMark("\n[]\n"), "jq -c '.[]'"},
	"indented JSON":         {"k.json", "{\n  \"ciphertext\": \"AAAA\"\n}\n", "jq -c .\n"},
	"returns alone":         {"k.jsonl", "{}\r{}\r", "carriage return"},
	"no ciphertexts":        {"k.csv", "id,dek\n1,AAAA\n", "found id, dek"},
	"an ambiguous name":     {"k.csv", "ciphertext,To,TO\nAAAA,a,b\n", `"to" appears twice`},
	"a flag of no column":   {"k.tsv --col-to target", "ciphertext\tkey\nAAAA\ta\n", "found ciphertext, key"},
	"a flag of no member":   {"k.jsonl --col-to target", withMark(`{"ciphertext":"AAAA","key":"a"}`), "found ciphertext, key"},
}

func (u user) isRefused(f refusedFile) {
	name := strings.Fields(f.place)[0]
	u.write(name, f.text)
	u.types("key census "+f.place, 7, f.says)
	for _, verb := range []string{retireDemo + "--census", "migrate plan $BOTH", "migrate run $BOTH --out moved", "migrate verify $BOTH --out " + name} {
		u.types(verb+" "+f.place, 2, f.says)
	}
	if left, err := os.ReadDir(u.dir); len(left) != 1 { // a journal would be in the way of the next try
		u.Errorf("left behind: %v, %v; want length 1", left, err)
	}
}
