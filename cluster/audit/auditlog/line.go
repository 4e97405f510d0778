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

// Kind is one of the two streams of a chain.
type Kind string

const (
	// Changes has writes and what the region does itself. It is kept by time.
	Changes Kind = "changes"
	// Uses has reads, uses of keys and refusals. It is kept by size.
	Uses Kind = "uses"
)

// Kinds are both.
var Kinds = [...]Kind{Changes, Uses}

// Stream names the lines of one kind of a chain.
type Stream struct {
	Chain string
	Kind  Kind
}

func (s Stream) String() string { return s.Chain + "/" + string(s.Kind) }

// ParseStream reads what String returns.
func ParseStream(text string) (s Stream, ok bool) {
	chain, kind, _ := strings.Cut(text, "/")
	s = Stream{chain, Kind(kind)}
	return s, NodeOf(chain) != "" && (s.Kind == Changes || s.Kind == Uses)
}

// Hash is that of a group of lines, and with it of all before.
type Hash = tlog.Hash

// GroupHash is the hash of a group, whose bytes end where [Line.Hashed] says.
func GroupHash(before Hash, group []byte) (sum Hash) {
	h := sha256.New()
	h.Write(before[:])
	h.Write(group)
	h.Sum(sum[:0])
	return sum
}

// TimeLayout is that of the times in lines and checkpoints.
const TimeLayout = "2006-01-02T15:04:05.000000Z"

const (
	lineOpening = `{"line":"`
	timeOpening = `","time":"`
	nodeOpening = `","node":"`
	hashOpening = `,"hash":"`
	crcOpening  = `,"crc":"`
	hashBytes   = len(hashOpening) + 44 + len(`"`)
	crcBytes    = len(crcOpening) + 8 + len("\"}\n")
)

var castagnoli = crc32.MakeTable(crc32.Castagnoli)

// Line is one that is as it was written, as far as its own sum tells.
type Line struct {
	Stream Stream
	Number uint64
	Time   time.Time
	Body   Members // from the event on; it points into the text
	Hash   Hash    // if Hashed > 0
	Hashed int     // bytes of the text that its hash is of; 0: the group goes on
}

// Why a text is no line.
var (
	ErrCut     = errors.New("the line is cut short")
	ErrChanged = errors.New("the line is not as it was written")
)

// ParseLine reads a line with its line feed.
func ParseLine(text []byte) (l Line, err error) {
	end := len(text) - crcBytes
	if end < 0 || !bytes.HasPrefix(text[end:], []byte(crcOpening)) || !bytes.HasSuffix(text, []byte("}\n")) {
		if bytes.HasSuffix(bytes.TrimRight(text, "\r\n"), []byte(`"}`)) && bytes.HasSuffix(text, []byte("\n")) {
			return l, ErrChanged
		}
		return l, ErrCut
	}
	var room [crcBytes]byte
	if !bytes.Equal(appendCRC(room[:0], text[:end]), text[end:]) {
		return l, ErrChanged
	}
	if at := end - hashBytes; at > 0 && bytes.HasPrefix(text[at:], []byte(hashOpening)) {
		l.Hash, err = tlog.ParseHash(string(text[at+len(hashOpening) : end-1]))
		if err != nil {
			return Line{}, ErrChanged
		}
		l.Hashed = at
		end = at
	}
	if !l.parseHead(text[:end]) {
		return Line{}, ErrChanged
	}
	return l, nil
}

func (l *Line) parseHead(text []byte) bool {
	rest, opens := bytes.CutPrefix(text, []byte(lineOpening))
	id, rest, _ := bytes.Cut(rest, []byte(timeOpening))
	stamp, rest, _ := bytes.Cut(rest, []byte(nodeOpening))
	_, body, whole := bytes.Cut(rest, []byte(`",`))
	var named bool
	l.Stream, l.Number, named = ParseID(string(id))
	l.Body = body
	return opens && whole && named && l.Time.UnmarshalText(stamp) == nil
}

// ID is what the member "line" has: chain, kind and number.
func ID(s Stream, number uint64) string { return s.String() + "/" + strconv.FormatUint(number, 10) }

// ParseID reads what ID returns.
func ParseID(id string) (s Stream, number uint64, ok bool) {
	slash := strings.LastIndexByte(id, '/')
	number, err := strconv.ParseUint(id[slash+1:], 10, 63)
	s, ok = ParseStream(id[:max(slash, 0)])
	return s, number, ok && err == nil && number > 0
}

// head begins the lines of a stream. What stays the same for a second is formatted once.
type head struct {
	stream Stream
	node   string
	second int64
	time   []byte // from the end of the id to that second
}

func headOf(s Stream) head { return head{stream: s, node: NodeOf(s.Chain)} }

// appendTo begins a line; its body comes next.
func (h *head) appendTo(b []byte, number uint64, now time.Time) []byte {
	if now.Unix() != h.second || h.time == nil {
		h.second = now.Unix()
		h.time = now.UTC().AppendFormat(append(h.time[:0], timeOpening...), "2006-01-02T15:04:05")
	}
	b = append(append(b, lineOpening...), h.stream.Chain...)
	b = append(append(append(b, '/'), h.stream.Kind...), '/')
	b = append(strconv.AppendUint(b, number, 10), h.time...)
	dot := len(b)
	b = strconv.AppendInt(b, 1e6+int64(now.Nanosecond()/1e3), 10) // with its zeros
	b[dot] = '.'
	return append(append(append(b, "Z"+nodeOpening...), h.node...), `",`...)
}

func appendHash(b []byte, h Hash) []byte {
	return append(base64.StdEncoding.AppendEncode(append(b, hashOpening...), h[:]), '"')
}

// appendCRC appends the end of a line.
func appendCRC(b, line []byte) []byte {
	var sum [4]byte
	binary.BigEndian.PutUint32(sum[:], crc32.Checksum(line, castagnoli))
	return append(hex.AppendEncode(append(b, crcOpening...), sum[:]), "\"}\n"...)
}
