package auditlog

import (
	"bytes"
	"cmp"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"sync"
	"time"

	"github.com/klauspost/compress/zstd"

	"meridian/store/bounded"
)

const (
	// CheckpointsFile is in the folder of each chain. Its name sorts first, so that rsync copies it before the lines that it covers.
	CheckpointsFile = "CHECKPOINTS"
	packedSuffix    = ".zst"
	nameTime        = "20060102T150405Z"

	// maxFileBytes bounds the lines of a file: that many are never written to one.
	maxFileBytes = 64 << 20
)

// chainName names a new chain. Those of a node sort by when they began.
func chainName(node string, incarnation []byte, begun time.Time) string {
	return fmt.Sprintf("%s.%x.%s", node, incarnation[:4], strconv.FormatInt(begun.UnixMilli(), 36))
}

// NodeOf returns whose a chain is; nothing for a text that names none.
func NodeOf(chain string) string {
	node, _, _ := splitChain(chain)
	return node
}

// Begun returns when a chain began.
func Begun(chain string) time.Time {
	_, _, ms := splitChain(chain)
	return time.UnixMilli(ms)
}

func splitChain(chain string) (node, incarnation string, begunMs int64) {
	last := strings.LastIndexByte(chain, '.')
	first := last - len(".01234567")
	begunMs, err := strconv.ParseInt(chain[last+1:], 36, 64)
	if err != nil || first < 1 || chain[first] != '.' || strings.ContainsFunc(chain, foreignToNames) {
		return "", "", 0
	}
	return chain[:first], chain[first+1 : last], begunMs
}

func foreignToNames(r rune) bool {
	return (r < 'a' || r > 'z') && (r < 'A' || r > 'Z') && (r < '0' || r > '9') && r != '.' && r != '_' && r != '-'
}

// Chains returns those of a node's folder, the oldest first.
func Chains(dir string) (chains []string, err error) {
	entries, err := os.ReadDir(dir)
	for _, e := range entries {
		if e.IsDir() && NodeOf(e.Name()) != "" {
			chains = append(chains, e.Name())
		}
	}
	slices.SortStableFunc(chains, func(a, b string) int { return Begun(a).Compare(Begun(b)) })
	return chains, err
}

// File holds lines of a stream.
type File struct {
	Path  string
	First uint64    // the number of its first line
	Began time.Time // the second of that line
}

var fileName = regexp.MustCompile(`^(changes|uses)-([0-9]{12,18})-([0-9]{8}T[0-9]{6}Z)\.jsonl(\.zst)?$`)

func newFile(chainDir string, kind Kind, first uint64, began time.Time) File {
	began = began.UTC().Truncate(time.Second)
	return File{filepath.Join(chainDir, fmt.Sprintf("%s-%012d-%s.jsonl", kind, first, began.Format(nameTime))), first, began}
}

// Files returns those of a kind in the folder of a chain, in the order of their lines. One that is being packed is there twice, the
// packed one last.
func Files(chainDir string, kind Kind) (files []File, err error) {
	entries, err := os.ReadDir(chainDir)
	for _, e := range entries {
		m := fileName.FindStringSubmatch(e.Name())
		if m == nil || m[1] != string(kind) {
			continue
		}
		first, _ := strconv.ParseUint(m[2], 10, 63) // it has few enough digits
		if began, err := time.Parse(nameTime, m[3]); err == nil {
			files = append(files, File{filepath.Join(chainDir, e.Name()), first, began})
		}
	}
	slices.SortStableFunc(files, func(a, b File) int { return cmp.Compare(a.First, b.First) })
	return files, err
}

// Distinct takes out the files that are there packed as well.
func Distinct(files []File) (distinct []File) {
	for i, f := range files {
		if i+1 == len(files) || files[i+1].Path != f.Path+packedSuffix {
			distinct = append(distinct, f)
		}
	}
	return distinct
}

// Packed reports whether the file is.
func (f File) Packed() bool { return strings.HasSuffix(f.Path, packedSuffix) }

var unpacker = sync.OnceValues(func() (*zstd.Decoder, error) {
	return zstd.NewReader(nil, zstd.WithDecoderMaxMemory(maxFileBytes))
})

// ErrUnreadable says that a file is too large, or does not unpack.
var ErrUnreadable = errors.New("no file of an audit trail")

// Read returns the lines, also if the file was packed since it was listed.
func (f File) Read() ([]byte, error) {
	if info, err := os.Stat(f.Path); err == nil && (info.Size() > maxFileBytes || !info.Mode().IsRegular()) {
		return nil, fmt.Errorf("%s: %w", f.Path, ErrUnreadable)
	}
	text, err := os.ReadFile(f.Path)
	switch {
	case errors.Is(err, fs.ErrNotExist) && !f.Packed():
		return File{Path: f.Path + packedSuffix}.Read()
	case err != nil || !f.Packed():
		return bytes.TrimRight(text, "\x00"), err
	}
	zst, err := unpacker()
	if err != nil {
		return nil, err
	}
	text, err = zst.DecodeAll(text, nil)
	if err != nil {
		return nil, fmt.Errorf("%s: %w: %w", f.Path, ErrUnreadable, err)
	}
	return text, nil
}

// ReadCheckpoints returns those of a chain's file; beside an error, those that stand before it.
func ReadCheckpoints(chainDir string) ([]Checkpoint, error) {
	text, err := bounded.ReadFile(filepath.Join(chainDir, CheckpointsFile), MaxCheckpointsBytes)
	if err != nil {
		return nil, err
	}
	return ParseCheckpoints(text)
}
