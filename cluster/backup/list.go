package backup

import (
	"bufio"
	"bytes"
	"cmp"
	"crypto/sha256"
	"encoding/json"
	"fmt"
	"io"
	"os"
	"slices"
	"time"

	"meridian/cluster/api/protocol"
	"meridian/cluster/keys"
	"meridian/store"
	"meridian/store/bounded"
	"meridian/store/textfile"
)

// A List is JSON lines: the head, one for each key, and the keyring's fingerprint of the SHA-256 of those.
const (
	listFormat  = "meridian-destroyed/1"
	listTrailer = `{"fingerprint":"%x"}` + "\n"
)

// List names all keys of a state that are out of use, all its users, and the members, who may be others than at the last backup.
type List struct {
	Origin
	Members     []protocol.Peer    `json:"members"`
	Users       []store.Standing   `json:"users,omitzero"`     // in the head, where older builds pass them over
	Inventory   Inventory          `json:"inventory,omitzero"` // likewise
	Writer      string             `json:"writer,omitempty"`   // a random id of the process that wrote it
	Withdrawals []store.Withdrawal `json:"-"`

	text, fingerprint []byte // once it is sealed or read
}

// ListOf is what a view tells of a List.
func ListOf(v *store.View, now time.Time) (*List, error) {
	all, err := v.Withdrawals()
	users, errUsers := v.Standings()
	inventory, errInventory := InventoryOf(v)
	return &List{Origin: OriginOf(v, now), Users: users, Inventory: inventory, Withdrawals: all}, cmp.Or(err, errUsers, errInventory)
}

type listHead struct {
	Format string `json:"format"`
	*List
	Keys    int `json:"keys"`
	Earlier int `json:"earlier"` // lists that follow it in its file
}

// seal makes its text, for the beginning of a file.
func (l *List) seal(earlier int, ring keys.Ring) (err error) {
	var text bytes.Buffer
	lines := json.NewEncoder(&text)
	errText := lines.Encode(listHead{listFormat, l, len(l.Withdrawals), earlier})
	for _, w := range l.Withdrawals {
		errText = cmp.Or(errText, lines.Encode(w))
	}
	l.text = text.Bytes()
	l.fingerprint, err = ring.Fingerprint(l.binding("list"), l.sum())
	return cmp.Or(errText, err)
}

func (l *List) sum() []byte {
	sum := sha256.Sum256(l.text)
	return sum[:]
}

// Lists is the file of destroyed keys: the last List of each data epoch, the newest first. So a restore that was made without the
// file, or of the wrong backup, can be made again.
type Lists struct {
	name string
	all  []*List
}

// write writes them, with a List in the place of its epoch's.
func (f *Lists) write(w io.Writer, newest *List, ring keys.Ring) error {
	earlier := f.all
	if len(earlier) > 0 && earlier[0].DataEpoch == newest.DataEpoch {
		earlier = earlier[1:]
	}
	err := newest.seal(len(earlier), ring)
	for _, l := range append([]*List{newest}, earlier...) {
		if err == nil {
			_, err = fmt.Fprintf(w, "%s"+listTrailer, l.text, l.fingerprint)
		}
	}
	return err
}

// Has reports whether there is one of a data epoch.
func (f *Lists) Has(epoch string) bool {
	return slices.ContainsFunc(f.all, func(l *List) bool { return l.DataEpoch == epoch })
}

// maxLists bounds the file: it has room for millions of keys.
const maxLists = 1 << 30

// ReadLists reads a file. Whether the region has written it is found out when it is used.
func ReadLists(path string) (*Lists, error) {
	f, err := os.Open(path)
	if err != nil {
		return nil, err
	}
	defer f.Close()
	in := bufio.NewReader(f)
	text, err := in.Peek(in.Size())
	if _, notList := listText(text); notList == nil && err == nil { // of another file the beginning is enough to refuse it
		text, err = bounded.Read(in, path, maxLists)
	}
	if err != nil && err != io.EOF {
		return nil, err
	}
	return parseLists(path, text)
}

// listText returns the normalized text of a file, if it begins as a list does.
func listText(file []byte) ([]byte, error) {
	text, err := textfile.Normalize(file)
	if err != nil {
		return nil, Flaw(err.Error())
	}
	text = bytes.TrimSpace(text)
	if !bytes.HasPrefix(text, []byte(`{"format":"`+listFormat+`"`)) {
		return nil, Flaw("is damaged, or no list of destroyed keys: that is REGION" + listSuffix + ", beside the scheduled backups")
	}
	return text, nil
}

func parseLists(name string, file []byte) (*Lists, error) {
	text, err := listText(file)
	if err != nil {
		return nil, Named(name, err)
	}
	f := &Lists{name: name}
	rest := bytes.NewBuffer(append(text, '\n'))
	for more := true; more; {
		head, whole := parseList(rest)
		more = head.Earlier > 0
		if !whole || !more && len(bytes.TrimSpace(rest.Bytes())) > 0 {
			return nil, Named(name, Flaw("is cut short or damaged: take another copy"))
		}
		f.all = append(f.all, head.List)
	}
	return f, nil
}

func parseList(rest *bytes.Buffer) (head listHead, whole bool) {
	line := func() []byte { return rest.Next(bytes.IndexByte(rest.Bytes(), '\n') + 1) }
	l := &List{text: rest.Bytes()}
	head.List = l
	for whole = json.Unmarshal(line(), &head) == nil; whole && len(l.Withdrawals) < head.Keys; {
		var w store.Withdrawal
		whole = json.Unmarshal(line(), &w) == nil
		l.Withdrawals = append(l.Withdrawals, w)
	}
	l.text = l.text[:len(l.text)-rest.Len()]
	trailer := string(line())
	_, err := fmt.Sscanf(trailer, listTrailer, &l.fingerprint)
	return head, whole && err == nil && trailer == fmt.Sprintf(listTrailer, l.fingerprint)
}
