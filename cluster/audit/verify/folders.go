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

// chain is the folder of one.
type chain struct {
	name, dir string
	forged    []Finding // lines with a checkpoint whose signature does not hold
}

// findChains returns those in and below the folders, by name.
func findChains(folders []string) (chains []*chain, err error) {
	for _, folder := range folders {
		before := len(chains)
		// The separator has a link followed.
		err := filepath.WalkDir(folder+string(filepath.Separator), func(dir string, e fs.DirEntry, err error) error {
			if err != nil || !e.IsDir() {
				return err
			}
			name, err := chainIn(dir)
			if name != "" {
				chains = append(chains, &chain{name: name, dir: filepath.Clean(dir)})
			}
			return err
		})
		if err != nil {
			return nil, err
		}
		if len(chains) == before {
			return nil, fmt.Errorf("%s: %w", folder, ErrNoTrail)
		}
	}
	slices.SortStableFunc(chains, func(a, b *chain) int {
		return cmp.Or(cmp.Compare(auditlog.NodeOf(a.name), auditlog.NodeOf(b.name)), auditlog.Begun(a.name).Compare(auditlog.Begun(b.name)), cmp.Compare(a.name, b.name))
	})
	for i := 1; i < len(chains); i++ {
		if a, b := chains[i-1], chains[i]; a.name == b.name {
			return nil, fmt.Errorf("%w: in %s and in %s", ErrTwice, printable(a.dir), printable(b.dir))
		}
	}
	return chains, nil
}

// chainIn returns the chain whose files a folder has, if any. A copy may have got another name: then its lines tell.
func chainIn(dir string) (string, error) {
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
		text, _ := f.Read() // the next may do
		for raw := range bytes.Lines(text) {
			if l, err := auditlog.ParseLine(raw); err == nil {
				return l.Stream.Chain, nil
			}
		}
	}
	return "", nil
}

func allFiles(dir string) (all []auditlog.File, err error) {
	for _, kind := range auditlog.Kinds {
		files, err := auditlog.Files(dir, kind)
		if err != nil {
			return nil, err
		}
		all = append(all, files...)
	}
	return all, nil
}

// strays names what else is in the folder, but for what is hidden: the unfinished files of a node or of rsync.
func (c *chain) strays() (findings []Finding, err error) {
	entries, err := os.ReadDir(c.dir)
	if err != nil {
		return nil, err
	}
	files, err := allFiles(c.dir)
	known := map[string]bool{auditlog.CheckpointsFile: true}
	for _, f := range files {
		name := filepath.Base(f.Path)
		known[name], known[strings.TrimSuffix(name, ".zst")] = true, true
	}
	for _, e := range entries {
		if !known[e.Name()] && !strings.HasPrefix(e.Name(), ".") {
			findings = append(findings, Finding{Kind: Stray, File: filepath.Join(c.dir, e.Name()), Text: "no file of a trail has such a name; it was not read"})
		}
	}
	return findings, err
}
