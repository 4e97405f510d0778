package dataio

import (
	"io"
	"os"

	"meridian/cmd/meridian/internal/cli"
	"meridian/cmd/meridian/internal/cli/clierr"
	"meridian/cmd/meridian/internal/cli/cliout"
	"meridian/store/bounded"
	"meridian/store/textfile"
)

// ReadInput reads the file at path, or stdin if path is empty or "-". Input longer than limit bytes is a usage error.
func ReadInput(s *cli.Session, path, label string, limit int) ([]byte, error) {
	return readInputWith(bounded.Read, s, path, label, limit)
}

// ReadTextInput is like ReadInput for a JSON document, and also converts the text to UTF-8.
func ReadTextInput(s *cli.Session, path, label string, limit int) ([]byte, error) {
	return readInputWith(textfile.ReadIndented, s, path, label, limit)
}

// readInputWith opens the input with OpenInput and consumes it with read. Every failure is a usage error.
func readInputWith(
	read func(io.Reader, string, int) ([]byte, error),
	s *cli.Session,
	path, label string,
	limit int,
) ([]byte, error) {
	input, err := OpenInput(s, path, label)
	if err != nil {
		return nil, err
	}
	defer input.Close()
	var source io.Reader = input
	if path == "" || path == "-" {
		source = s.In // unwrapped, so that read can see the size of a redirected file
	}
	data, err := read(source, label, limit)
	if err != nil {
		return nil, clierr.UsageError("%w", err)
	}
	return data, nil
}

// OpenInput opens the file at path, or stdin if path is empty or "-". If stdin is a terminal, it prompts the user to
// type the input that label names.
func OpenInput(s *cli.Session, path, label string) (io.ReadCloser, error) {
	if path != "" && path != "-" {
		file, err := os.Open(path)
		if err != nil {
			return nil, clierr.UsageError("--in: %w", err)
		}
		return file, nil
	}
	if cliout.IsTerminal(s.In) {
		s.Hint("Type %s, then press Ctrl-D.", label)
	}
	return io.NopCloser(s.In), nil
}

// MaxSmallFile bounds files whose content is known to be short.
const MaxSmallFile = 64 << 10

// ReadSmallFile reads a file of at most MaxSmallFile bytes. A failure is a usage error that names flag.
func ReadSmallFile(flag, path string) ([]byte, error) {
	data, err := bounded.ReadFile(path, MaxSmallFile)
	if err != nil {
		return nil, clierr.UsageError("%s: %w", flag, err)
	}
	return data, nil
}

// ReadSmallInput is like ReadSmallFile, but reads stdin if path is "-".
func ReadSmallInput(stdin io.Reader, flag, path string) ([]byte, error) {
	if path != "-" {
		return ReadSmallFile(flag, path)
	}
	data, err := bounded.Read(stdin, "stdin", MaxSmallFile)
	if err != nil {
		return nil, clierr.UsageError("%s -: %w", flag, err)
	}
	return data, nil
}
