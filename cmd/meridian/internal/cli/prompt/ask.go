package prompt

import (
	"bytes"
	"errors"
	"fmt"
	"io"

	"golang.org/x/sys/unix"

	"meridian/crypto"
)

// maxLineBytes exceeds the longest line that a terminal delivers.
const maxLineBytes = 64 << 10

// Line writes a question to out, and returns the next line of in without surrounding white space. It returns "" at the
// end of the input.
func Line(in io.Reader, out io.Writer, question string) (string, error) {
	in, stop := Interruptible(in)
	defer stop()
	fmt.Fprint(out, question)
	line, err := readLine(in)
	if err != nil {
		fmt.Fprintln(out)
	}
	return string(bytes.TrimSpace(line)), err
}

// Secret is like Line, but keeps white space, and turns off the echo of the terminal in while it waits. The caller
// wipes the result.
func Secret(in io.Reader, out io.Writer, question string) (crypto.Secret, error) {
	in, stop := Interruptible(in)
	defer stop()
	tty, ok := in.(terminal)
	if !ok {
		return nil, errors.New("cannot ask for a secret, because stdin is not a terminal")
	}
	restore, err := disableEcho(int(tty.Fd()))
	if err != nil {
		return nil, fmt.Errorf("cannot turn off the terminal's echo: %w", err)
	}
	fmt.Fprint(out, question)
	secret, err := readLine(tty)
	fmt.Fprintln(out)
	return secret, errors.Join(err, restore())
}

// disableEcho sets a terminal up like term.ReadPassword, which would restore it only after a whole line.
func disableEcho(fd int) (restore func() error, _ error) {
	before, err := unix.IoctlGetTermios(fd, getTermios)
	if err != nil {
		return nil, err
	}
	hidden := *before
	hidden.Lflag &^= unix.ECHO
	hidden.Lflag |= unix.ICANON | unix.ISIG
	hidden.Iflag |= unix.ICRNL
	restore = func() error { return unix.IoctlSetTermios(fd, setTermios, before) }
	return restore, unix.IoctlSetTermios(fd, setTermios, &hidden)
}

// readLine reads single bytes, so that it leaves the following lines to later prompts.
func readLine(in io.Reader) ([]byte, error) {
	line := make([]byte, maxLineBytes)
	defer clear(line)
	for i := range line {
		switch _, err := io.ReadFull(in, line[i:i+1]); {
		case err == io.EOF, line[i] == '\n':
			return bytes.Clone(line[:i]), nil
		case err != nil:
			return nil, err
		}
	}
	return nil, errors.New("the typed line is too long")
}
