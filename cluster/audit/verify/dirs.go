package verify

import (
	"bytes"
	"cmp"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"slices"
	"strings"

	"meridian/cluster/audit/auditlog"
)

// chainDir is a directory that contains the files of one chain.
type chainDir struct {
	name, dir string
	forged    []Finding // records that carry an invalid checkpoint
}

// findChains returns the chains in and below the root directories, sorted by node and start time. It fails if a root
// has no chain, or a chain is found twice.
func findChains(roots []string) (chains []*chainDir, err error) {
	for _, root := range roots {
		before := len(chains)
		// The trailing separator makes WalkDir follow a root that is a symbolic link.
		err := filepath.WalkDir(root+string(filepath.Separator), func(dir string, e fs.DirEntry, err error) error {
			if err != nil || !e.IsDir() {
				return err
			}
			name, err := chainNameIn(dir)
			if name != "" {
				chains = append(chains, &chainDir{name: name, dir: filepath.Clean(dir)})
			}
			return err
		})
		if err != nil {
			return nil, err
		}
		if len(chains) == before {
			return nil, fmt.Errorf("%s: %w", root, ErrNoAuditLog)
		}
	}
	slices.SortStableFunc(chains, func(a, b *chainDir) int {
		return cmp.Or(
			cmp.Compare(auditlog.NodeOf(a.name), auditlog.NodeOf(b.name)),
			auditlog.ChainStart(a.name).Compare(auditlog.ChainStart(b.name)),
			cmp.Compare(a.name, b.name),
		)
	})
	for i := 1; i < len(chains); i++ {
		if a, b := chains[i-1], chains[i]; a.name == b.name {
			return nil, fmt.Errorf("%w: in %s and in %s", ErrDuplicateChain, printable(a.dir), printable(b.dir))
		}
	}
	return chains, nil
}

// chainNameIn returns the name of the chain whose files are in dir, or "". If the directory was renamed when it was
// copied, the name is taken from the first valid record.
func chainNameIn(dir string) (string, error) {
	files, err := allFiles(dir)
	if err != nil {
		return "", err
	}
	if name := filepath.Base(dir); auditlog.NodeOf(name) != "" {
		if _, err := os.Lstat(filepath.Join(dir, auditlog.CheckpointsFile)); err == nil || len(files) > 0 {
			return name, nil
		}
	}
	for _, f := range files {
		text, _ := f.Read() // on an error, try the next file
		for raw := range bytes.Lines(text) {
			if rec, err := auditlog.ParseRecord(raw); err == nil {
				return rec.Stream.Chain, nil
			}
		}
	}
	return "", nil
}

func allFiles(dir string) (all []auditlog.File, err error) {
	for _, kind := range auditlog.Kinds {
		files, err := auditlog.ListFiles(dir, kind)
		if err != nil {
			return nil, err
		}
		all = append(all, files...)
	}
	return all, nil
}

// unknownFiles returns a note for each entry of the directory that is not part of an audit log. It ignores hidden
// files, which are the temporary files of a node or of rsync.
func (c *chainDir) unknownFiles() (findings []Finding, err error) {
	entries, err := os.ReadDir(c.dir)
	if err != nil {
		return nil, err
	}
	files, err := allFiles(c.dir)
	known := map[string]bool{auditlog.CheckpointsFile: true}
	for _, f := range files {
		name := filepath.Base(f.Path)
		known[name] = true
		known[strings.TrimSuffix(name, ".zst")] = true
	}
	for _, e := range entries {
		if !known[e.Name()] && !strings.HasPrefix(e.Name(), ".") {
			findings = append(findings, Finding{
				Kind: UnknownFile,
				File: filepath.Join(c.dir, e.Name()),
				Text: "the name is not that of an audit log file; the file was not read",
			})
		}
	}
	return findings, err
}
