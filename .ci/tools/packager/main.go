// Command packager builds the archives, packages and images of a checkout. The script deploy/package runs it, with
// the root of the checkout as the first argument.
//
// The output depends only on the source, its commit and the version of Go. It is a module of its own, so that the
// server does not depend on its libraries.
package main

import (
	"bytes"
	"context"
	"crypto/sha256"
	"errors"
	"fmt"
	"io"
	"os"
	"os/signal"
	"path/filepath"
	"slices"
	"syscall"

	"github.com/spf13/pflag"
)

const usage = "usage: deploy/package [DIR] [--arch amd64|arm64]"

var architectures = []string{"amd64", "arm64"}

// formats lists the files that are written for each architecture.
var formats = []struct {
	suffix string
	write  func(io.Writer, *build) error
}{
	{".tar.gz", writeArchive},
	{".deb", writeDeb},
	{".rpm", writeRPM},
	{".image.tar", writeImage},
	{".cdx.json", writeBOM},
}

type options struct {
	root          string // the checkout
	dir           string // receives the output
	architectures []string
}

func main() {
	opts, err := parseArgs(os.Args[1:])
	if errors.Is(err, pflag.ErrHelp) {
		fmt.Println(usage)
		return
	}
	if err != nil {
		fmt.Fprintf(os.Stderr, "package: %v; %s\n", err, usage)
		os.Exit(2)
	}
	ctx, stop := signal.NotifyContext(context.Background(), os.Interrupt, syscall.SIGTERM)
	defer stop()
	if err := run(ctx, opts); err != nil {
		fmt.Fprintln(os.Stderr, "package:", err)
		os.Exit(1)
	}
}

func parseArgs(args []string) (options, error) {
	flags := pflag.NewFlagSet("package", pflag.ContinueOnError)
	flags.Usage = func() {}
	arch := flags.String("arch", "", "")
	if err := flags.Parse(args); err != nil {
		return options{}, err
	}
	opts := options{root: flags.Arg(0), dir: flags.Arg(1), architectures: architectures}
	switch {
	case flags.NArg() > 2:
		return options{}, fmt.Errorf("unexpected argument %q", flags.Arg(2))
	case flags.NArg() < 2:
		opts.dir = filepath.Join(opts.root, "dist")
	case opts.dir == "":
		return options{}, errors.New("DIR is empty")
	}
	if flags.Changed("arch") {
		if !slices.Contains(architectures, *arch) {
			return options{}, fmt.Errorf("unknown architecture %q", *arch)
		}
		opts.architectures = []string{*arch}
	}
	return opts, nil
}

// run builds the binary for each architecture, and writes a package in every format and a SHA256SUMS file to opts.dir.
func run(ctx context.Context, opts options) error {
	if err := os.MkdirAll(opts.dir, 0o755); err != nil {
		return err
	}
	work, err := os.MkdirTemp("", "meridian-package-")
	if err != nil {
		return err
	}
	defer os.RemoveAll(work)

	// All compiling comes first, because a build counts as modified once DIR adds a file to the checkout.
	builds, err := buildAll(ctx, opts.root, work, opts.architectures)
	if err != nil {
		return err
	}
	var checksums []byte
	for _, b := range builds {
		for _, format := range formats {
			name := b.name() + format.suffix
			var content bytes.Buffer
			if err := errors.Join(format.write(&content, b), ctx.Err()); err != nil {
				return fmt.Errorf("%s: %w", name, err)
			}
			if err := save(opts.dir, name, content.Bytes()); err != nil {
				return err
			}
			checksums = fmt.Appendf(checksums, "%x  %s\n", sha256.Sum256(content.Bytes()), name)
		}
	}
	return save(opts.dir, "SHA256SUMS", checksums)
}

// save writes an output file and prints its path.
func save(dir, name string, content []byte) error {
	path := filepath.Join(dir, name)
	if err := os.WriteFile(path, content, 0o644); err != nil {
		return err
	}
	fmt.Println(path)
	return nil
}
