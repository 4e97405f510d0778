package auditlog

import (
	"bytes"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/klauspost/compress/zstd"

	"meridian/store/bounded"
)

const (
	// CheckpointsFile is the name of the file of checkpoints in each chain's directory. The name sorts first, so that
	// rsync copies the checkpoints before the records that they cover.
	CheckpointsFile  = "CHECKPOINTS"
	compressedSuffix = ".zst"
	fileTimeLayout   = "20060102T150405Z"

	// maxFileBytes is the largest uncompressed file that Read accepts. The writer never produces a file that large.
	maxFileBytes = 64 << 20
)

// chainName returns the name of a new chain: NODE.INCARNATION.START. The chains of a node sort by start time.
func chainName(node string, incarnation []byte, start time.Time) string {
	return fmt.Sprintf("%s.%x.%s", node, incarnation[:4], strconv.FormatInt(start.UnixMilli(), 36))
}

// NodeOf returns the id of the node that writes a chain, or "" if chain is not a valid chain name.
func NodeOf(chain string) string {
	node, _, _ := parseChainName(chain)
	return node
}

// ChainStart returns the start time that is encoded in a chain's name, or the Unix epoch if the name is invalid.
func ChainStart(chain string) time.Time {
	_, _, ms := parseChainName(chain)
	return time.UnixMilli(ms)
}

// parseChainName splits a chain's name, and returns zero values if it is invalid. It parses from the end, because a
// node id may contain dots.
func parseChainName(chain string) (node, incarnation string, startMs int64) {
	last := strings.LastIndexByte(chain, '.')
	first := last - len(".01234567")
	startMs, err := strconv.ParseInt(chain[last+1:], 36, 64)
	if err != nil || first < 1 || chain[first] != '.' || strings.ContainsFunc(chain, isInvalidNameRune) {
		return "", "", 0
	}
	return chain[:first], chain[first+1 : last], startMs
}

func isInvalidNameRune(r rune) bool {
	return (r < 'a' || r > 'z') && (r < 'A' || r > 'Z') && (r < '0' || r > '9') && r != '.' && r != '_' && r != '-'
}

// ListChains returns the names of the chains in a node's audit directory, oldest first.
func ListChains(dir string) (chains []string, err error) {
	entries, err := os.ReadDir(dir)
	for _, e := range entries {
		if e.IsDir() && NodeOf(e.Name()) != "" {
			chains = append(chains, e.Name())
		}
	}
	slices.SortStableFunc(chains, func(a, b string) int { return ChainStart(a).Compare(ChainStart(b)) })
	return chains, err
}

// File is a file of consecutive records of one stream. First and Start are taken from its name.
type File struct {
	Path  string
	First uint64    // number of the first record
	Start time.Time // time of the first record, truncated to the second
}

var fileNamePattern = regexp.MustCompile(`^(changes|uses)-([0-9]{12,18})-([0-9]{8}T[0-9]{6}Z)\.jsonl(\.zst)?$`)

func newFile(chainDir string, kind Kind, first uint64, start time.Time) File {
	start = start.UTC().Truncate(time.Second)
	name := fmt.Sprintf("%s-%012d-%s.jsonl", kind, first, start.Format(fileTimeLayout))
	return File{Path: filepath.Join(chainDir, name), First: first, Start: start}
}

// ListFiles returns the files of one stream of a chain, in record order. A file that is being compressed may be listed
// twice, with the compressed copy last; see [DedupFiles].
func ListFiles(chainDir string, kind Kind) (files []File, err error) {
	entries, err := os.ReadDir(chainDir)
	for _, e := range entries {
		m := fileNamePattern.FindStringSubmatch(e.Name())
		if m == nil || m[1] != string(kind) {
			continue
		}
		first, _ := strconv.ParseUint(m[2], 10, 63) // the pattern allows at most 18 digits
		if start, err := time.Parse(fileTimeLayout, m[3]); err == nil {
			files = append(files, File{filepath.Join(chainDir, e.Name()), first, start})
		}
	}
	slices.SortFunc(files, compareFiles)
	return files, err
}

// DedupFiles drops each uncompressed file that is directly followed by its compressed copy.
func DedupFiles(files []File) (distinct []File) {
	for i, f := range files {
		if i+1 == len(files) || files[i+1].Path != f.Path+compressedSuffix {
			distinct = append(distinct, f)
		}
	}
	return distinct
}

// IsCompressed reports whether the file's name has the zstd suffix.
func (f File) IsCompressed() bool { return strings.HasSuffix(f.Path, compressedSuffix) }

// sharedDecoder is not created on first use, because its channel would then belong to one test's simulated clock.
var sharedDecoder, errSharedDecoder = zstd.NewReader(nil, zstd.WithDecoderMaxMemory(maxFileBytes))

// ErrUnreadable is returned for a file that is too large, is not a regular file, or cannot be decompressed.
var ErrUnreadable = errors.New("not a readable audit log file")

// Read returns the file's records, decompressed and without trailing zeros. If the file was compressed after it was
// listed, Read uses the compressed copy.
func (f File) Read() ([]byte, error) {
	if info, err := os.Stat(f.Path); err == nil && (info.Size() > maxFileBytes || !info.Mode().IsRegular()) {
		return nil, fmt.Errorf("%s: %w", f.Path, ErrUnreadable)
	}
	text, err := os.ReadFile(f.Path)
	switch {
	case errors.Is(err, fs.ErrNotExist) && !f.IsCompressed():
		return File{Path: f.Path + compressedSuffix}.Read()
	case err != nil || !f.IsCompressed():
		return trimZeros(text), err
	}
	if errSharedDecoder != nil {
		return nil, errSharedDecoder
	}
	text, err = sharedDecoder.DecodeAll(text, nil)
	if err != nil {
		return nil, fmt.Errorf("%s: %w: %w", f.Path, ErrUnreadable, err)
	}
	return text, nil
}

// trimZeros removes trailing zeros. It compares blocks, because a preallocated file can end in megabytes of them.
func trimZeros(text []byte) []byte {
	var zeros [4 << 10]byte
	for bytes.HasSuffix(text, zeros[:]) {
		text = text[:len(text)-len(zeros)]
	}
	return bytes.TrimRight(text, "\x00")
}

// ReadCheckpoints reads a chain's CHECKPOINTS file. With a parse error, it also returns the checkpoints that precede
// the error.
func ReadCheckpoints(chainDir string) ([]Checkpoint, error) {
	text, err := bounded.ReadFile(filepath.Join(chainDir, CheckpointsFile), MaxCheckpointsBytes)
	if err != nil {
		return nil, err
	}
	return ParseCheckpoints(text)
}
