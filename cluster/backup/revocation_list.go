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

	"meridian/cluster/keys"
	"meridian/cluster/protocol"
	"meridian/store"
	"meridian/store/bounded"
	"meridian/store/textfile"
)

// A RevocationList is stored as JSON lines: a header, one line for each key, and a trailer with the keyring's
// fingerprint of the SHA-256 of those lines. Format 2 omits the keys that [store.PairNote.KeyRegions] describes. It has
// a new number because a build that ignored that field would restore those keys as its own. A list with
// lock-outs has that format too, because such a build would drop them.
const (
	listFormat1 = "meridian-destroyed/1"
	listFormat2 = "meridian-destroyed/2"
	listTrailer = `{"fingerprint":"%x"}` + "\n"
)

// RevocationList names the keys of a state that are out of use or replicated, and all users with their access keys. It
// also names the members, which may have changed since the last backup.
type RevocationList struct {
	Origin
	Members    []protocol.Peer      `json:"members"`
	Users      []store.UserStatus   `json:"users,omitzero"`        // in the header, where older builds ignore it
	Inventory  Inventory            `json:"inventory,omitzero"`    // likewise
	KeyHolders []protocol.KeyHolder `json:"key_holders,omitempty"` // current and former; likewise
	Pair       *store.PairNote      `json:"pair,omitempty"`        // likewise
	Trust      *store.TrustNote     `json:"trust,omitempty"`       // likewise
	Writer     string               `json:"writer,omitempty"`      // a random id of the process that wrote it

	// NewestBackup is the newest scheduled backup of the data epoch that the file's writers have known of, on any host.
	// It is zero if they knew of none, or if an older build wrote the list.
	NewestBackup protocol.BackupInfo `json:"newest_backup,omitzero"`

	KeyRevocations []store.KeyRevocation `json:"-"` // the keys, one line each

	text, fingerprint []byte // set by encodeAndSign or parseList
}

// NewRevocationList returns the list for a view. The caller sets Members, KeyHolders, Writer and NewestBackup.
func NewRevocationList(v *store.View, now time.Time) (*RevocationList, error) {
	all, err := v.ListedKeyRevocations()
	users, errUsers := v.UserStatuses()
	inventory, errInventory := InventoryOf(v)
	pair, errPair := v.PairNote()
	trust, errTrust := v.TrustNote()
	list := &RevocationList{
		Origin: OriginOf(v, now), Users: users, Inventory: inventory, Pair: pair, Trust: trust, KeyRevocations: all,
	}
	return list, cmp.Or(err, errUsers, errInventory, errPair, errTrust)
}

// listHeader is the first line of a stored list.
type listHeader struct {
	Format string `json:"format"`
	*RevocationList
	Keys    int `json:"keys"`    // number of key lines that follow
	Earlier int `json:"earlier"` // number of older lists that follow in the file
}

// omitsKeys reports whether the list describes the paired keys in use without naming them.
func (l *RevocationList) omitsKeys() bool { return l.Pair != nil && l.Pair.KeyRegions != "" }

func (l *RevocationList) needsFormat2() bool {
	return l.omitsKeys() || l.Trust != nil && len(l.Trust.LockOuts) > 0
}

// encodeAndSign sets the list's text and fingerprint. earlier are the lists that will follow it in the file.
func (l *RevocationList) encodeAndSign(earlier []*RevocationList, ring keys.Ring) (err error) {
	l.text, err = l.encode(earlier)
	if err != nil {
		return err
	}
	l.fingerprint, err = ring.Fingerprint(l.binding("list"), l.sum())
	return err
}

// encode returns the list's header, and a line for each key.
func (l *RevocationList) encode(earlier []*RevocationList) ([]byte, error) {
	header := listHeader{Format: listFormat1, RevocationList: l, Keys: len(l.KeyRevocations), Earlier: len(earlier)}
	// Older builds check only the format of a file's first list.
	if l.needsFormat2() || slices.ContainsFunc(earlier, (*RevocationList).needsFormat2) {
		header.Format = listFormat2
	}
	var text bytes.Buffer
	lines := json.NewEncoder(&text)
	if err := lines.Encode(header); err != nil {
		return nil, err
	}
	for _, revocation := range l.KeyRevocations {
		if err := lines.Encode(revocation); err != nil {
			return nil, err
		}
	}
	return text.Bytes(), nil
}

// verify authenticates a list that has been signed or parsed.
func (l *RevocationList) verify(ring keys.Ring) error {
	return verifyFingerprint(ring, l.binding("list"), l.fingerprint, l.sum())
}

func (l *RevocationList) sum() []byte {
	sum := sha256.Sum256(l.text)
	return sum[:]
}

// RevocationFile is the file REGION.destroyed. It has the last [RevocationList] of each data epoch, newest first. The
// older lists allow a restore to be repeated if it was done without the file or from the wrong backup.
type RevocationFile struct {
	name  string
	lists []*RevocationList
}

// write writes newest followed by the file's lists. newest replaces the first list if that is of the same data epoch.
// It then inherits that list's NewestBackup if that is newer, because a node that has just started knows only the
// backups in its own directory.
func (f *RevocationFile) write(w io.Writer, newest *RevocationList, ring keys.Ring) error {
	earlier := f.lists
	if len(earlier) > 0 && earlier[0].DataEpoch == newest.DataEpoch {
		replaced := earlier[0]
		if replaced.NewestBackup.Index > newest.NewestBackup.Index && replaced.verify(ring) == nil {
			newest.NewestBackup = replaced.NewestBackup
		}
		earlier = earlier[1:]
	}
	if err := newest.encodeAndSign(earlier, ring); err != nil {
		return err
	}
	return writeLists(w, append([]*RevocationList{newest}, earlier...))
}

// writeLists writes lists that have been signed or parsed.
func writeLists(w io.Writer, lists []*RevocationList) error {
	for _, l := range lists {
		if _, err := fmt.Fprintf(w, "%s"+listTrailer, l.text, l.fingerprint); err != nil {
			return err
		}
	}
	return nil
}

// HasEpoch reports whether the file has a list of the given data epoch.
func (f *RevocationFile) HasEpoch(epoch string) bool {
	return slices.ContainsFunc(f.lists, func(l *RevocationList) bool { return l.DataEpoch == epoch })
}

// maxRevocationFileBytes is the maximum size of a revocation file. It is enough for millions of keys.
const maxRevocationFileBytes = 1 << 30

// ReadRevocationFile reads and parses a revocation file. It does not authenticate the lists; RevocationsSince and
// IsAheadOf do that.
func ReadRevocationFile(path string) (*RevocationFile, error) {
	f, err := os.Open(path)
	if err != nil {
		return nil, err
	}
	defer f.Close()
	in := bufio.NewReader(f)
	text, err := in.Peek(in.Size())
	// Read the rest only if the file starts like a list. The first block is enough to reject any other file.
	if _, formatErr := normalizeListFile(text); formatErr == nil && err == nil {
		text, err = bounded.Read(in, path, maxRevocationFileBytes)
	}
	if err != nil && err != io.EOF {
		return nil, err
	}
	return parseRevocationFile(path, text)
}

// normalizeListFile undoes changes of encoding and line endings, and checks that the text starts like a list.
func normalizeListFile(file []byte) ([]byte, error) {
	text, err := textfile.Normalize(file)
	if err != nil {
		return nil, InvalidFileError(err.Error())
	}
	text = bytes.TrimSpace(text)
	hasFormat := func(format string) bool { return bytes.HasPrefix(text, []byte(`{"format":"`+format+`"`)) }
	if !hasFormat(listFormat1) && !hasFormat(listFormat2) {
		return nil, InvalidFileError(
			"is corrupt or is not a list of destroyed keys: the list is the file REGION" + listSuffix +
				" in the directory of scheduled backups")
	}
	return text, nil
}

// parseRevocationFile parses the first revocation list in file and the earlier lists that follow it. It rejects a file
// that is truncated or has trailing data. The name identifies the file in errors.
func parseRevocationFile(name string, file []byte) (*RevocationFile, error) {
	text, err := normalizeListFile(file)
	if err != nil {
		return nil, WithFileName(name, err)
	}
	f := &RevocationFile{name: name}
	rest := bytes.NewBuffer(append(text, '\n'))
	for more := true; more; {
		header, ok := parseList(rest)
		more = header.Earlier > 0
		if !ok || !more && len(bytes.TrimSpace(rest.Bytes())) > 0 {
			return nil, WithFileName(name, InvalidFileError("is truncated or corrupt: use another copy"))
		}
		f.lists = append(f.lists, header.RevocationList)
	}
	return f, nil
}

// parseList consumes one list from rest. ok is false if the list is truncated or malformed.
func parseList(rest *bytes.Buffer) (header listHeader, ok bool) {
	line := func() []byte { return rest.Next(bytes.IndexByte(rest.Bytes(), '\n') + 1) }
	l := &RevocationList{text: rest.Bytes()}
	header.RevocationList = l
	ok = json.Unmarshal(line(), &header) == nil
	for ok && len(l.KeyRevocations) < header.Keys {
		var revocation store.KeyRevocation
		ok = json.Unmarshal(line(), &revocation) == nil
		l.KeyRevocations = append(l.KeyRevocations, revocation)
	}
	l.text = l.text[:len(l.text)-rest.Len()]
	trailer := string(line())
	_, err := fmt.Sscanf(trailer, listTrailer, &l.fingerprint)
	return header, ok && err == nil && trailer == fmt.Sprintf(listTrailer, l.fingerprint)
}
