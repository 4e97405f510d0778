package main

import (
	"bytes"
	"compress/gzip"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"os/exec"
	"path/filepath"
	"runtime"
	"strings"
	"time"
)

var shells = []string{"bash", "fish", "zsh"}

// source holds everything that is the same for all architectures.
type source struct {
	root    string
	release string    // the content of the file VERSION
	version string    // as "meridian version" prints it: the release and the commit
	date    time.Time // the commit's time, which every packed file gets
	license []byte

	manual      []file // README.md and docs/
	manPages    []file
	completions map[string][]byte // by shell
}

// build is the program for one architecture.
type build struct {
	*source
	arch       string
	path       string // of the binary
	binary     []byte
	thirdParty []byte // the licences of the linked modules
}

// name returns the name of the build's output files, without a suffix.
func (b *build) name() string { return fmt.Sprintf("meridian_%s_linux_%s", b.release, b.arch) }

// buildAll compiles the checkout at root for each architecture, with work as its temporary directory.
func buildAll(ctx context.Context, root, work string, architectures []string) ([]*build, error) {
	src, err := describeSource(ctx, root, work)
	if err != nil {
		return nil, err
	}
	var builds []*build
	for _, arch := range architectures {
		b := &build{source: src, arch: arch}
		b.path, err = compile(ctx, root, work, "linux", arch)
		if err != nil {
			return nil, err
		}
		b.binary, err = os.ReadFile(b.path)
		if err != nil {
			return nil, err
		}
		b.thirdParty, err = output(ctx, root, goEnv("linux", arch), "bash", "deploy/packaging/licenses")
		if err != nil {
			return nil, err
		}
		builds = append(builds, b)
	}
	return builds, nil
}

// describeSource builds the program for this machine and asks it, so that a package cannot disagree with its binary.
func describeSource(ctx context.Context, root, work string) (*source, error) {
	program, err := compile(ctx, root, work, runtime.GOOS, runtime.GOARCH)
	if err != nil {
		return nil, err
	}
	printed, err := output(ctx, root, nil, program, "version", "--output", "json")
	if err != nil {
		return nil, err
	}
	info := struct {
		Version string    `json:"version"`
		Date    time.Time `json:"commit_date"`
	}{Date: time.Date(2000, 1, 1, 0, 0, 0, 0, time.UTC)} // A source tree without git has no commit.
	if err := json.Unmarshal(printed, &info); err != nil {
		return nil, fmt.Errorf("meridian version: %w", err)
	}
	src := &source{root: root, version: info.Version, date: info.Date}
	src.release, _, _ = strings.Cut(info.Version, "+")
	src.manPages, err = manPages(ctx, program, filepath.Join(work, "man"))
	if err != nil {
		return nil, err
	}
	src.manual, err = readManual(os.DirFS(root))
	if err != nil {
		return nil, err
	}
	src.completions = map[string][]byte{}
	for _, shell := range shells {
		src.completions[shell], err = output(ctx, root, nil, program, "completion", shell)
		if err != nil {
			return nil, err
		}
	}
	src.license, err = os.ReadFile(filepath.Join(root, "LICENSE"))
	return src, err
}

// readManual returns the pages under the paths by which error messages cite them, with their directories.
func readManual(checkout fs.FS) ([]file, error) {
	var list []file
	add := func(path string, entry fs.DirEntry, err error) error {
		if err != nil {
			return err
		}
		if entry.IsDir() {
			list = append(list, file{path: path + "/", mode: 0o755})
			return nil
		}
		content, err := fs.ReadFile(checkout, path)
		list = append(list, file{path: path, mode: 0o644, content: content})
		return err
	}
	err := errors.Join(fs.WalkDir(checkout, "README.md", add), fs.WalkDir(checkout, "docs", add))
	return list, err
}

// manPages has the program write its manual to dir, and returns the compressed pages, sorted by name.
func manPages(ctx context.Context, program, dir string) ([]file, error) {
	if _, err := output(ctx, "", nil, program, "man", "--dir", dir); err != nil {
		return nil, err
	}
	entries, err := os.ReadDir(dir)
	if err != nil {
		return nil, err
	}
	var pages []file
	for _, entry := range entries {
		text, err := os.ReadFile(filepath.Join(dir, entry.Name()))
		if err != nil {
			return nil, err
		}
		var page bytes.Buffer
		compressor := gzip.NewWriter(&page)
		_, err = compressor.Write(text)
		if err := errors.Join(err, compressor.Close()); err != nil {
			return nil, err
		}
		pages = append(pages, file{path: entry.Name() + ".gz", mode: 0o644, content: page.Bytes()})
	}
	return pages, nil
}

// compile builds a static binary and returns its path. It uses the same script as the Dockerfile.
func compile(ctx context.Context, root, work, goos, goarch string) (string, error) {
	path := filepath.Join(work, goos+"-"+goarch, "meridian")
	_, err := output(ctx, root, goEnv(goos, goarch), "bash", "deploy/packaging/compile", path)
	return path, err
}

func goEnv(goos, goarch string) []string {
	return append(os.Environ(), "GOOS="+goos, "GOARCH="+goarch)
}

// output runs a command in dir with exactly the given environment, and returns its standard output.
func output(ctx context.Context, dir string, env []string, args ...string) ([]byte, error) {
	cmd := exec.CommandContext(ctx, args[0], args[1:]...)
	cmd.Dir = dir
	cmd.Env = append([]string{}, env...)
	cmd.Stderr = os.Stderr
	printed, err := cmd.Output()
	if err != nil {
		return nil, fmt.Errorf("%s: %w", strings.Join(args, " "), err)
	}
	return printed, nil
}
