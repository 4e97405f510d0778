package auditlog

import (
	"bytes"
	"crypto/sha256"
	"encoding/base64"
	"encoding/binary"
	"encoding/hex"
	"errors"
	"hash/crc32"
	"strconv"
	"strings"
	"time"

	"golang.org/x/mod/sumdb/tlog"
)

// Kind selects one of the two streams of a chain.
type Kind string

const (
	// Changes is the stream of writes and of the region's own actions. Its retention is by age.
	Changes Kind = "changes"
	// Uses is the stream of reads, uses of keys and rejected requests. Its retention is by size.
	Uses Kind = "uses"
)

// Kinds lists both kinds.
var Kinds = [...]Kind{Changes, Uses}

// Stream identifies the records of one kind in one chain.
type Stream struct {
	Chain string
	Kind  Kind
}

func (s Stream) String() string { return s.Chain + "/" + string(s.Kind) }

// ParseStream parses the CHAIN/KIND form that [Stream.String] returns.
func ParseStream(text string) (s Stream, ok bool) {
	chain, kind, _ := strings.Cut(text, "/")
	s = Stream{chain, Kind(kind)}
	return s, NodeOf(chain) != "" && (s.Kind == Changes || s.Kind == Uses)
}

// Hash is the hash of a group of records. It also covers all earlier groups of the stream.
type Hash = tlog.Hash

// GroupHash returns the hash of a group, given the hash of the previous group. The group's bytes end
// [Record.HashedBytes] into its last record.
func GroupHash(previous Hash, group []byte) (sum Hash) {
	h := sha256.New()
	h.Write(previous[:])
	h.Write(group)
	h.Sum(sum[:0])
	return sum
}

// TimeLayout is the format of times in records and checkpoints.
const TimeLayout = "2006-01-02T15:04:05.000000Z"

const (
	idPrefix       = `{"line":"`
	timePrefix     = `","time":"`
	nodePrefix     = `","node":"`
	hashPrefix     = `,"hash":"`
	crcPrefix      = `,"crc":"`
	hashFieldBytes = len(hashPrefix) + 44 + len(`"`)
	crcFieldBytes  = len(crcPrefix) + 8 + len("\"}\n")
)

var castagnoli = crc32.MakeTable(crc32.Castagnoli)

// Record is a parsed audit record whose CRC is correct. Only a signed checkpoint shows that it is authentic.
type Record struct {
	Stream      Stream
	Number      uint64 // position in the stream, starting at 1
	Time        time.Time
	Body        Fields // the fields from "event" on; aliases the parsed text
	Hash        Hash   // the group's hash; valid only if HashedBytes > 0
	HashedBytes int    // length of the prefix that Hash covers; 0 unless this record ends its group
}

// Errors of [ParseRecord].
var (
	ErrTruncated = errors.New("the record is truncated")
	ErrModified  = errors.New("the record was modified")
)

// ParseRecord parses one record, including its line feed, and checks its CRC.
func ParseRecord(text []byte) (rec Record, err error) {
	end := len(text) - crcFieldBytes
	if end < 0 || !bytes.HasPrefix(text[end:], []byte(crcPrefix)) || !bytes.HasSuffix(text, []byte("}\n")) {
		// Text that ends like a whole record, but not exactly as the writer ends it, was edited rather than truncated.
		if bytes.HasSuffix(bytes.TrimRight(text, "\r\n"), []byte(`"}`)) && bytes.HasSuffix(text, []byte("\n")) {
			return rec, ErrModified
		}
		return rec, ErrTruncated
	}
	var crcBuf [crcFieldBytes]byte
	if !bytes.Equal(appendCRC(crcBuf[:0], text[:end]), text[end:]) {
		return rec, ErrModified
	}
	if at := end - hashFieldBytes; at > 0 && bytes.HasPrefix(text[at:], []byte(hashPrefix)) {
		rec.Hash, err = tlog.ParseHash(string(text[at+len(hashPrefix) : end-1]))
		if err != nil {
			return Record{}, ErrModified
		}
		rec.HashedBytes = at
		end = at
	}
	if !rec.parseHeader(text[:end]) {
		return Record{}, ErrModified
	}
	return rec, nil
}

// parseHeader parses the id, time and node at the start of text, and sets Body to the rest. It reports whether the
// header is well formed.
func (rec *Record) parseHeader(text []byte) bool {
	rest, hasPrefix := bytes.CutPrefix(text, []byte(idPrefix))
	id, rest, _ := bytes.Cut(rest, []byte(timePrefix))
	timestamp, rest, _ := bytes.Cut(rest, []byte(nodePrefix))
	_, body, hasBody := bytes.Cut(rest, []byte(`",`))
	var validID bool
	rec.Stream, rec.Number, validID = ParseRecordID(string(id))
	rec.Body = body
	return hasPrefix && hasBody && validID && rec.Time.UnmarshalText(timestamp) == nil
}

// RecordID returns the id of a record, CHAIN/KIND/NUMBER. It is the value of the record's "line" field.
func RecordID(s Stream, number uint64) string {
	return s.String() + "/" + strconv.FormatUint(number, 10)
}

// ParseRecordID parses an id that [RecordID] returns.
func ParseRecordID(id string) (s Stream, number uint64, ok bool) {
	slash := strings.LastIndexByte(id, '/')
	number, err := strconv.ParseUint(id[slash+1:], 10, 63)
	s, ok = ParseStream(id[:max(slash, 0)])
	return s, number, ok && err == nil && number > 0
}

// headerFormatter formats the id, time and node that start each record of a stream. It formats the date only once per
// second.
type headerFormatter struct {
	stream       Stream
	node         string
	cachedSecond int64  // Unix time that cachedTime is for
	cachedTime   []byte // the text from the end of the id up to the seconds of the time
}

func newHeaderFormatter(s Stream) headerFormatter {
	return headerFormatter{stream: s, node: NodeOf(s.Chain)}
}

// appendTo appends a record's header to b. The caller appends the body next.
func (h *headerFormatter) appendTo(b []byte, number uint64, now time.Time) []byte {
	if now.Unix() != h.cachedSecond || h.cachedTime == nil {
		h.cachedSecond = now.Unix()
		h.cachedTime = now.UTC().AppendFormat(append(h.cachedTime[:0], timePrefix...), "2006-01-02T15:04:05")
	}
	b = append(append(b, idPrefix...), h.stream.Chain...)
	b = append(append(append(b, '/'), h.stream.Kind...), '/')
	b = append(strconv.AppendUint(b, number, 10), h.cachedTime...)
	dot := len(b)
	// Adding 1e6 pads the microseconds with zeros. The dot then overwrites the leading 1.
	b = strconv.AppendInt(b, 1e6+int64(now.Nanosecond()/1e3), 10)
	b[dot] = '.'
	return append(append(append(b, "Z"+nodePrefix...), h.node...), `",`...)
}

func appendHash(b []byte, h Hash) []byte {
	return append(base64.StdEncoding.AppendEncode(append(b, hashPrefix...), h[:]), '"')
}

// appendCRC appends the CRC field for line, the closing brace and the line feed.
func appendCRC(b, line []byte) []byte {
	var sum [4]byte
	binary.BigEndian.PutUint32(sum[:], crc32.Checksum(line, castagnoli))
	return append(hex.AppendEncode(append(b, crcPrefix...), sum[:]), "\"}\n"...)
}
