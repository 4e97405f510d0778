package backup

import (
	"bufio"
	"bytes"
	"cmp"
	"crypto/sha256"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"os"

	"meridian/cluster/keys"
	"meridian/store"
)

// The file of a List is JSON lines: the head, one for each key, and the keyring's fingerprint of the SHA-256 of those.
const listFormat = "meridian-destroyed/1"

type listHead struct {
	Format string `json:"format"`
	Origin
	Keys int `json:"keys"`
}

type listTrailer struct {
	Fingerprint []byte `json:"fingerprint"`
}

// List names all keys of a state that are out of use.
type List struct {
	Origin
	Withdrawals []store.Withdrawal

	// Of one that was read.
	name    string
	sum     []byte
	trailer listTrailer
}

// Write writes its file.
func (l *List) Write(w io.Writer, ring keys.Ring) error {
	sum, out := sha256.New(), bufio.NewWriter(w)
	lines := json.NewEncoder(io.MultiWriter(out, sum))
	err := lines.Encode(listHead{listFormat, l.Origin, len(l.Withdrawals)})
	for i := 0; i < len(l.Withdrawals) && err == nil; i++ {
		err = lines.Encode(l.Withdrawals[i])
	}
	fingerprint, errRing := ring.Fingerprint(l.binding("list"), sum.Sum(nil))
	return cmp.Or(err, errRing, lines.Encode(listTrailer{fingerprint}), out.Flush())
}

// ReadList reads a file. Whether the region has written it, Check finds out.
func ReadList(path string) (*List, error) {
	f, err := os.Open(path)
	if err != nil {
		return nil, err
	}
	defer f.Close()
	l := &List{name: path}
	return l, Named(path, l.read(f))
}

func (l *List) read(from io.Reader) error {
	lines, sum := bufio.NewScanner(from), sha256.New()
	next := func(into any) bool {
		ok := lines.Scan()
		line := bytes.TrimPrefix(lines.Bytes(), []byte("\ufeff")) // of an editor, as are other line ends
		fmt.Fprintf(sum, "%s\n", line)
		return ok && json.Unmarshal(line, into) == nil
	}
	var head listHead
	isList := next(&head) && head.Format == listFormat
	whole := isList
	for whole && len(l.Withdrawals) < head.Keys {
		var w store.Withdrawal
		whole = next(&w)
		l.Withdrawals = append(l.Withdrawals, w)
	}
	l.Origin, l.sum = head.Origin, sum.Sum(nil)
	switch whole = whole && next(&l.trailer); {
	case lines.Err() != nil && !errors.Is(lines.Err(), bufio.ErrTooLong):
		return lines.Err()
	case !isList:
		return Flaw("is damaged, or no list of destroyed keys: that is REGION" + listSuffix + ", beside the scheduled backups")
	case !whole:
		return Flaw("is cut short or damaged: take another copy")
	}
	for lines.Scan() {
		if len(bytes.TrimSpace(lines.Bytes())) > 0 {
			return errForged
		}
	}
	return lines.Err()
}

// isOf refuses a list that the region of a backup has not written.
func (l *List) isOf(backup Origin, ring keys.Ring) error {
	if l.ClusterID != backup.ClusterID {
		return Named(l.name, otherCluster(l.Origin, "the backup", backup))
	}
	return Named(l.name, authentic(ring, l.binding("list"), l.trailer.Fingerprint, l.sum))
}

func otherCluster(own Origin, what string, other Origin) error {
	return Flaw(fmt.Sprintf("is of region %s, cluster %s; %s is of region %s, cluster %s", own.Region, own.ClusterID, what, other.Region, other.ClusterID))
}
