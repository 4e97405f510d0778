package undo

import (
	"bytes"
	"encoding/base64"
	"encoding/json"
	"strconv"
	"unicode/utf8"
)

// decodeLine decodes the JSON of a line. A rollback reads the log three times, and encoding/json would take more CPU
// than the database does. So the usual line, a change, is decoded by hand.
func decodeLine(text []byte) (l logLine, ok bool) {
	if l, ok := decodeChange(text); ok {
		return l, true
	}
	err := json.Unmarshal(text, &l)
	return l, err == nil
}

// decodeChange decodes a change that is spelled exactly as a run writes it, and returns false for any other text.
func decodeChange(text []byte) (l logLine, ok bool) {
	rest, ok := bytes.CutPrefix(text, []byte(`{"synced":`))
	var fields [5][]byte
	for i, end := range [...]string{`,"row":`, `,"key":`, `,"before":"`, `","after":"`, `"`} {
		var found bool
		fields[i], rest, found = bytes.Cut(rest, []byte(end))
		ok = ok && found
	}
	c := &Change{Text: string(rest) == `,"text":true}`}
	var errs [5]error
	l.Synced, errs[0] = decodeCount(fields[0])
	c.Row, errs[1] = decodeCount(fields[1])
	c.Key, errs[2] = decodeKey(fields[2])
	c.Before, errs[3] = decodeBlob(fields[3])
	c.After, errs[4] = decodeBlob(fields[4])
	l.Change = c
	return l, ok && (c.Text || string(rest) == "}") && errs == [5]error{}
}

func decodeCount(text []byte) (int64, error) {
	if len(text) > 1 && text[0] < '1' { // JSON has no plus sign and no leading zero
		return 0, strconv.ErrSyntax
	}
	return strconv.ParseInt(string(text), 10, 64)
}

func decodeKey(text []byte) (key string, err error) {
	needsDecoder := func(r rune) bool { return r < ' ' || r == '"' || r == '\\' || r == utf8.RuneError }
	if n := len(text); n >= 2 && text[0] == '"' && text[n-1] == '"' && !bytes.ContainsFunc(text[1:n-1], needsDecoder) {
		return string(text[1 : n-1]), nil
	}
	err = json.Unmarshal(text, &key)
	return key, err
}

func decodeBlob(text []byte) ([]byte, error) {
	blob, err := base64.StdEncoding.AppendDecode([]byte{}, text)
	if err == nil && base64.StdEncoding.EncodedLen(len(blob)) != len(text) { // the decoder skips line ends
		err = strconv.ErrSyntax
	}
	return blob, err
}
