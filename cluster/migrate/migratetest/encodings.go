package migratetest

import (
	"bytes"
	"encoding/base64"
	"encoding/binary"
	"encoding/hex"
	"encoding/json"
	"fmt"
	"io"
	"slices"
	"strconv"
	"strings"

	"github.com/klauspost/compress/gzip"
	"github.com/klauspost/compress/zlib"
	"github.com/klauspost/compress/zstd"
)

// Encoding is a way in which programs write bytes.
type Encoding struct {
	Name   string
	Encode func(data []byte) []byte
	IsText bool // the result is UTF-8 without a zero byte, so it fits any column of text
}

// Encodings lists ways to store a ciphertext that a census must find, once each.
var Encodings = []Encoding{
	{"Base64", toBase64, true},
	{"hex", func(data []byte) []byte { return hex.AppendEncode(nil, data) }, true},

	{"Buffer in JSON", numbers(`{"type":"Buffer","data":[`, ",", "]}", unsigned), true},
	{"bare numbers", numbers("", ",", "", unsigned), true},
	{"indented numbers", numbers("[\n    ", ",\n    ", "\n]", unsigned), true},
	{"numbers of Java", numbers("[", ", ", "]", signed), true},
	{"numbers of Go", numbers("[", " ", "]", unsigned), true},
	{"numbers in YAML", numbers("key:\n- ", "\n- ", "\n", signed), true},
	{"lines of numbers in a JSON string", chain(numbers("", "\n", "", unsigned), toJSON), true},
	{"array of PostgreSQL", numbers("{", ",", "}", unsigned), true},
	{"Uint8Array in JSON", numbers("{", ",", "}", indexed), true},
	{"Uint8Array in a JSON string", chain(numbers("{", ", ", "}", indexed), toJSON), true},
	{"Uint8Array with sorted names", sortedIndexes, true},

	{"bytes of Python", pythonBytes, true},
	{"bytes of Python in JSON", chain(pythonBytes, toJSON), true},
	{"bytes of Python in JSON twice", chain(pythonBytes, toJSON, toJSON), true},
	{"escaped bytea", escapedBytea, true},
	{"escaped bytea in JSON", chain(escapedBytea, toJSON), true},
	{"pickle 0", replace("\x00", `\u0000`, "\n", `\u000a`, "\r", `\u000d`, "\x1a", `\u001a`, `\`, `\u005c`), false},

	{"Latin-1", latin1, false},
	{"Latin-1 in Base64", chain(latin1, toBase64), true},
	{"Latin-1 in JSON", chain(latin1, toJSON), true},
	{"quoted Latin-1", func(data []byte) []byte { return strconv.AppendQuote(nil, string(latin1(data))) }, true},
	{"Latin-1 in escaped bytea", chain(latin1, escapedBytea), true},

	{"zlib", toZlib, false},
	{"gzip", toGzip, false},
	{"zstd", toZstd, false},
	{"zlib in Base64", chain(toZlib, toBase64), true},
	{"gzip in Base64", chain(toGzip, toBase64), true},
	{"zstd in Base64", chain(toBase64, toZstd, toBase64), true},
	{"gzip in a JSON field", chain(toBase64, toGzip, toBase64, between(`{"id":7,"body":"`, `","v":1}`)), true},
	{"gzip as numbers", chain(toBase64, toGzip, numbers("[", ",", "]", signed)), true},
	{"zstd after a version", chain(toBase64, toZstd, between("\x02", "")), false},
	{"COMPRESS of MySQL", chain(toBase64, mysqlCompress), false},
	{"session of Django", chain(toBase64, between(`{"key":"`, `"}`), toZlib, djangoSession), true},
}

type encoder = func([]byte) []byte

// chain applies the encoders in their order.
func chain(encoders ...encoder) encoder {
	return func(data []byte) []byte {
		for _, encode := range encoders {
			data = encode(data)
		}
		return data
	}
}

func between(before, after string) encoder {
	return func(data []byte) []byte { return slices.Concat([]byte(before), data, []byte(after)) }
}

func replace(pairs ...string) encoder {
	return func(data []byte) []byte { return []byte(strings.NewReplacer(pairs...).Replace(string(data))) }
}

func must[T any](result T, err error) T {
	if err != nil {
		panic(err)
	}
	return result
}

func toBase64(data []byte) []byte { return base64.StdEncoding.AppendEncode(nil, data) }
func toJSON(text []byte) []byte   { return must(json.Marshal(string(text))) }

func unsigned(_ int, c byte) string { return fmt.Sprint(c) }
func signed(_ int, c byte) string   { return fmt.Sprint(int8(c)) }
func indexed(i int, c byte) string  { return fmt.Sprintf(`"%d":%d`, i, c) }

func numbers(before, separator, after string, format func(int, byte) string) encoder {
	return func(data []byte) []byte {
		items := make([]string, len(data))
		for i, c := range data {
			items[i] = format(i, c)
		}
		return []byte(before + strings.Join(items, separator) + after)
	}
}

func sortedIndexes(data []byte) []byte {
	fields := map[string]byte{}
	for i, c := range data {
		fields[strconv.Itoa(i)] = c
	}
	return must(json.Marshal(fields))
}

// escape writes the named bytes as given, and other unprintable ones in a format.
func escape(data []byte, format string, named map[byte]string) (text []byte) {
	for _, c := range data {
		switch {
		case named[c] != "":
			text = append(text, named[c]...)
		case c < ' ' || c > '~':
			text = fmt.Appendf(text, format, c)
		default:
			text = append(text, c)
		}
	}
	return text
}

func pythonBytes(data []byte) []byte {
	named := map[byte]string{'\\': `\\`, '\'': `\'`, '\n': `\n`, '\r': `\r`, '\t': `\t`}
	return fmt.Appendf(nil, "b'%s'", escape(data, `\x%02x`, named))
}

func escapedBytea(data []byte) []byte { return escape(data, `\%03o`, map[byte]string{'\\': `\\`}) }

func latin1(data []byte) (text []byte) {
	for _, c := range data {
		text = append(text, string(rune(c))...)
	}
	return text
}

func compress[W io.WriteCloser](data []byte, newWriter func(io.Writer) W) []byte {
	var packed bytes.Buffer
	w := newWriter(&packed)
	must(w.Write(data))
	if err := w.Close(); err != nil {
		panic(err)
	}
	return packed.Bytes()
}

func toZlib(data []byte) []byte { return compress(data, zlib.NewWriter) }
func toGzip(data []byte) []byte { return compress(data, gzip.NewWriter) }

var zstdEncoder = must(zstd.NewWriter(nil, zstd.WithEncoderConcurrency(1), zstd.WithEncoderCRC(false)))

func toZstd(data []byte) []byte { return zstdEncoder.EncodeAll(data, nil) }

func mysqlCompress(data []byte) []byte {
	return append(binary.LittleEndian.AppendUint32(nil, uint32(len(data))), toZlib(data)...)
}

func djangoSession(packed []byte) []byte {
	const signature = ":1vKq3Z:Yx0n5mJ0cO2kqkzq8m1Vf3o7tQm9b6Zr4sWlE2uHd_A"
	return []byte("." + base64.RawURLEncoding.EncodeToString(packed) + signature)
}
