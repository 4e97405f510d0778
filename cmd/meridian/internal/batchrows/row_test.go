package batchrows

import (
	"bytes"
	"encoding/base64"
	"encoding/json"
	"fmt"
	"io"
	"slices"
	"strings"
	"testing"

	"meridian/cluster/migrate/rowfile"
	"meridian/cluster/protocol"
	"meridian/crypto"
	"meridian/store/textfile"
)

func encryptFormat() *rowFormat {
	return &rowFormat{input: fieldPlaintext, output: fieldCiphertext, keyField: fieldKeyID, key: "alias/default"}
}

func decryptFormat() *rowFormat { return &rowFormat{input: fieldCiphertext, output: fieldPlaintext} }

func reencryptFormat() *rowFormat {
	return &rowFormat{input: fieldCiphertext, output: fieldCiphertext, keyField: fieldTo, key: "alias/default"}
}

// contextWith returns an encryption context in which the name "a" has this value.
func contextWith(t *testing.T, value string) crypto.Context {
	t.Helper()
	context, err := crypto.NewContext([]crypto.Pair{{Name: "a", Value: value}})
	if err != nil {
		t.Fatal(err)
	}
	return context
}

// convertLine decodes the first line of text, gives a valid row the result "new", and returns the row and its output.
// The row is nil if there is no line.
func convertLine(t *testing.T, f *rowFormat, text string) (*row, string) {
	t.Helper()
	object, err := rowfile.NewObjectReader(strings.NewReader(text)).Next()
	if err == io.EOF {
		return nil, ""
	} else if err != nil {
		t.Fatal(err)
	}
	r := f.decode(object)
	r.result = []byte("new")
	line, err := f.appendRow(nil, r)
	if err != nil {
		t.Fatal(err)
	}
	return r, strings.TrimSuffix(string(line), "\n")
}

// The command's result, here "new" (bmV3 in Base64), replaces the row's input field. Other fields are copied unchanged.
//
// If the new ciphertext's encryption context came from the command's default or from the row's "context_to", it is
// written to the row's "context". A row that failed in an earlier command has a batch_error and no input field, and
// passes through unchanged.
func TestRowOutput(t *testing.T) {
	withDefaults := reencryptFormat()
	withDefaults.context = contextWith(t, "flag")
	for _, test := range []struct {
		format   *rowFormat
		in, want string
	}{
		{encryptFormat(), `{ "\u0061" : 1e3 , " Plaintext":"AA==" }`, `{"\u0061" : 1e3,"ciphertext":"bmV3"}`},
		{encryptFormat(), `{"ciphertext":null,"plaintext":"AA==","to":7}`, `{"ciphertext":"bmV3","to":7}`},
		{decryptFormat(), `{"ciphertext":"AAAA","batch_error":{},"key_id":1}`, `{"plaintext":"bmV3","key_id":1}`},
		{reencryptFormat(), `{"ciphertext":"\\x00ff"}`, `{"ciphertext":"\\x6e6577"}`},
		{withDefaults, `{"context":null,"ciphertext":"AAAA"}`, `{"ciphertext":"bmV3","context":{"a":"flag"}}`},
		{withDefaults, `{"context":{},"ciphertext":"AAAA"}`, `{"context":{},"ciphertext":"bmV3"}`},
		{
			withDefaults, `{"ciphertext":"AAAA","context_to":{}}`,
			`{"ciphertext":"bmV3","context_to":{},"context":{}}`,
		},
		{encryptFormat(), `{"ciphertext":"AAAA","batch_error":1}`, `{"ciphertext":"AAAA","batch_error":1}`},
	} {
		if _, got := convertLine(t, test.format, test.in); got != test.want {
			t.Errorf("%s: got %s, want %s", test.in, got, test.want)
		}
	}
}

// If a row has fields for its key's id, version or ARN, they are updated to match the new ciphertext. There are three
// exceptions. A field stays unchanged if it already names the requested key, as by an alias. So does a field with an
// unrelated name, such as old_key_id. And the command decrypt changes none of these fields.
func TestFieldsThatNameTheKeyDescribeTheNewCiphertext(t *testing.T) {
	const key, version = "11111111-1111-1111-1111-111111111111", "22222222-2222-2222-2222-222222222222"
	blob := slices.Concat([]byte{1, byte(crypto.AlgorithmXAES256GCM), 0, 1, 'r'},
		bytes.Repeat([]byte{0x11}, 16), bytes.Repeat([]byte{0x22}, 16), make([]byte, crypto.Overhead+1))
	for _, test := range []struct {
		format      *rowFormat
		field, want string
	}{
		{reencryptFormat(), `"key_id":"alias/old"`, `"key_id":"` + key + `"`},
		{reencryptFormat(), `"KEY_ID" : 7 `, `"KEY_ID" : "` + key + `"`},
		{reencryptFormat(), `"KeyVersionId":"old"`, `"KeyVersionId":"` + version + `"`},
		{reencryptFormat(), `"key_arn":"acs:kms:r:1:key/old"`, `"key_arn":"acs:kms:r:1:key/` + key + `"`},
		{reencryptFormat(), `"key_arn":"old"`, `"key_arn":null`},
		{reencryptFormat(), `"key_id":"alias/default"`, `"key_id":"alias/default"`},
		{reencryptFormat(), `"old_key_id":"old"`, `"old_key_id":"old"`},
		{encryptFormat(), `"key_id":"alias/a"`, `"key_id":"alias/a"`},
		{encryptFormat(), `"key_version_id":"old"`, `"key_version_id":"` + version + `"`},
		{decryptFormat(), `"key_id":"old"`, `"key_id":"old"`},
	} {
		r, _ := convertLine(t, test.format, `{`+test.field+`,"`+test.format.input+`":"AAAA"}`)
		r.result = blob
		line, err := test.format.appendRow(nil, r)
		if err != nil || !strings.HasPrefix(string(line), "{"+test.want+",") {
			t.Errorf("%s: got %s, %v; want %s", test.field, line, err, test.want)
		}
	}
}

// Each input row for the command encrypt is invalid, and contains the plaintext "secret" (c2VjcmV0 in Base64). The row
// must fail with the given reason. Its output must have a batch_error, and must not contain the plaintext.
func TestBadRowsOfEncryptFailWithoutTheirPlaintext(t *testing.T) {
	for line, want := range map[string]string{
		`c2VjcmV0`:                                                        "not valid JSON",
		`"c2VjcmV0"`:                                                      "not a JSON object",
		`{"id":1,"data":"c2VjcmV0"}`:                                      `has no "plaintext"`,
		`{"plaintext":null,"data":"c2VjcmV0"}`:                            `has no "plaintext"`,
		`{"plaintext": "" ,"data":"c2VjcmV0"}`:                            `has no "plaintext"`,
		`{"plaintext":"c2VjcmV0!"}`:                                       "not valid Base64",
		`{"plaintext":"c2Vj cmV0"}`:                                       "not valid Base64",
		`{"plaintext":"\r\n","data":"c2VjcmV0"}`:                          `has no "plaintext"`,
		`{"plaintext":"-----BEGIN CERTIFICATE-----\nc2VjcmV0"}`:           "is PEM",
		`{"plaintext":"c2VjcmV0AB=="}`:                                    "not valid Base64",
		`{"plaintext":["c2VjcmV0"]}`:                                      "not a string",
		`{"plaintext":"c2VjcmV0","plaintext":"AA=="}`:                     "duplicate",
		`{"plaintext":"AA==","PLAINTEXT":"c2VjcmV0"}`:                     "appears twice",
		`{"plaintext":"c2VjcmV0","ciphertext":"AAAA"}`:                    `already has a "ciphertext"`,
		`{"plaintext":"c2VjcmV0","key_id":1}`:                             "not a string",
		`{"plaintext":"c2VjcmV0","context":{"a":1}}`:                      `"context"`,
		`{"plaintext":"c2VjcmV0","context":"{\"a\":\"` + "\xff" + `\"}"}`: `"context"`,
	} {
		r, output := convertLine(t, encryptFormat(), line)
		if r.Err == nil || !strings.Contains(r.Err.Reason, want) {
			t.Errorf("%s: got %v, want %q", line, r.Err, want)
		}
		if strings.Contains(output, "c2VjcmV0") || !strings.Contains(output, `"batch_error":{"line":1,`) {
			t.Errorf(`%s: the output is %s; want %q, and no plaintext`,
				line, output, `"batch_error":{"line":1,`)
		}
	}
}

func TestBase64InLines(t *testing.T) {
	for line, format := range map[string]*rowFormat{
		`{"plaintext":"c2VjcmV0\nIQ==\n"}`:      encryptFormat(),
		`{"plaintext":"c2VjcmV0\r\nIQ==\r\n"}`:  encryptFormat(),
		`{"ciphertext":"c2VjcmV0\r\nIQ==\r\n"}`: decryptFormat(),

		`{"ciphertext":"-----BEGIN CERTIFICATE-----\r\nc2VjcmV0\r\nIQ==\r\n-----END CERTIFICATE-----"}`: decryptFormat(),
	} {
		if r, _ := convertLine(t, format, line); r.Err != nil || string(r.data) != "secret!" {
			t.Errorf(`%s: got %q, %v; want "secret!"`, line, r.data, r.Err)
		}
	}
}

// A row's plaintext, ciphertext, key reference and whole line each have a size limit. A row at the limit is accepted,
// and one with a single byte more fails.
func TestLimitsOfARow(t *testing.T) {
	ofSize := func(n int) string { return base64.StdEncoding.EncodeToString(bytes.Repeat([]byte{0xff}, n)) }
	for excess := range 2 {
		const padded = `{"plaintext":"AA==","pad":""}`
		for line, format := range map[string]*rowFormat{
			`{"plaintext":"` + ofSize(protocol.MaxPlaintextBytes+excess) + `"}`:                  encryptFormat(),
			`{"ciphertext":"` + ofSize(crypto.MaxBlobBytes+excess) + `"}`:                        decryptFormat(),
			`{"plaintext":"AA==","key_id":"` + strings.Repeat("a", maxKeyRefBytes+excess) + `"}`: encryptFormat(),
			`{"plaintext":"AA==","pad":"` + strings.Repeat("a", 1<<20-len(padded)+excess) + `"}`: encryptFormat(),
		} {
			if r, _ := convertLine(t, format, line); (r.Err != nil) != (excess > 0) {
				t.Errorf("%.40s, %d bytes over the limit: got %v", line, excess, r.Err)
			}
		}
	}
}

// Whatever the input, each line must become one JSON object in the output. The output of the command encrypt must have
// no field with a plaintext.
func FuzzBatchRow(f *testing.F) {
	f.Add(`{"id":1,"plaintext":"aGVsbG8=","context":{"a":"b"},"key_id":"alias/a"}`)
	f.Add("\ufeff" + `{"Ciphertext":"AAAA","context":"{}","context_to":{"a":"\u2028"},"to":null}` + "\r\n")
	f.Add(`{"batch_error":{"line":1},"pl\u0061intext":[1,{"a":"}"}]}`)
	f.Fuzz(func(t *testing.T, text string) {
		for _, format := range []*rowFormat{encryptFormat(), decryptFormat(), reencryptFormat()} {
			r, output := convertLine(t, format, text)
			if r == nil {
				return
			}
			var fields map[string]json.RawMessage
			if err := json.Unmarshal([]byte(output), &fields); err != nil || strings.Contains(output, "\n") {
				t.Fatalf("the output %q is not one JSON object: %v", output, err)
			}
			hasError := false
			for name, value := range fields {
				field := rowfile.Field{Name: name, Folded: textfile.FoldName(name)}
				hasError = hasError || hasName(field, fieldError)
				if format.input == fieldPlaintext && hasName(field, fieldPlaintext) {
					t.Errorf("the output of encrypt has the plaintext %s", value)
				}
			}
			if hasError != (r.Err != nil) || r.Err == nil && !bytes.Contains(fields[format.output], []byte(`"`)) {
				t.Errorf("the row has the error %v, but the output is %s", r.Err, output)
			}
		}
	})
}

// A ciphertext of a partner region changes its length, and may then need padding for the first time.
func TestReencryptFailsARowWhosePaddingIsUnknown(t *testing.T) {
	for result, wantFailure := range map[string]bool{"abc": false, "abcd": true} {
		f := reencryptFormat()
		object, err := rowfile.NewObjectReader(strings.NewReader(`{"ciphertext":"-_-_"}`)).Next()
		if err != nil {
			t.Fatal(err)
		}
		r := f.decode(object)
		f.setResult(r, []byte(result))
		if failed := r.Err != nil; failed != wantFailure {
			t.Errorf("a result of %d bytes: got the error %v, want a failure: %t", len(result), r.Err, wantFailure)
		}
	}
}

func TestInterpretedNamesAreFolded(t *testing.T) {
	for folded, name := range interpretedNames {
		if want := textfile.FoldName(name); folded != want {
			t.Errorf("%q is listed under %q, want %q", name, folded, want)
		}
	}
}

// If each row repeats the names of the row before, a field that is only copied needs no allocation of its own.
func TestCopiedFieldsAreNotAllocated(t *testing.T) {
	allocations := func(fields int) float64 {
		var line strings.Builder
		for i := range fields {
			fmt.Fprintf(&line, `"Field_%d":1,`, i)
		}
		reader := rowfile.NewObjectReader(strings.NewReader(strings.Repeat("{"+line.String()+`"plaintext":"YQ=="}`+"\n", 11)))
		format := encryptFormat()
		output := make([]byte, 0, 4096)
		return testing.AllocsPerRun(10, func() {
			object, err := reader.Next()
			if err != nil {
				t.Fatal(err)
			}
			if _, err := format.appendRow(output, format.decode(object)); err != nil {
				t.Fatal(err)
			}
		})
	}
	if narrow, wide := allocations(0), allocations(100); wide > narrow+10 {
		t.Errorf("a row with 100 more fields takes %v allocations, want about %v", wide, narrow)
	}
}
