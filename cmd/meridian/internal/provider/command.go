package provider

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"os"
	"os/exec"
	"time"

	"meridian/crypto"
	"meridian/store/seal"
)

// Command is a [seal.Protector] that runs two programs, which read standard input and write standard output. Each list
// has the program and then its arguments; no shell is involved.
//
// A program runs in the root directory, and inherits only PATH and HOME. It thus sees none of the server's secrets, and
// behaves the same whichever process starts it.
type Command struct {
	Encrypt, Decrypt []string
	// Sources are the files and directories that the programs were configured in. If this process is root and another
	// user owns one of them, the programs run as that user, who could otherwise make root run any program.
	Sources []string
}

// pipeGrace is how long the children of a program that has exited may keep its output open.
const pipeGrace = time.Second

// Name implements [seal.Protector].
func (Command) Name() string { return "command" }

// Protect implements [seal.Protector].
func (c Command) Protect(ctx context.Context, key crypto.Secret) ([]byte, error) {
	return c.run(ctx, c.Encrypt, key, func(output []byte) bool { return len(output) > 0 })
}

// Unprotect implements [seal.Protector].
func (c Command) Unprotect(ctx context.Context, protected []byte) (crypto.Secret, error) {
	return c.run(ctx, c.Decrypt, protected, func(output []byte) bool { return len(output) == crypto.KeyBytes })
}

// run runs a program on input and returns its output. Errors omit the arguments, which may include a PIN, and the
// output, which may include a key. A pipeline hides the exit code of a rejected login, so run also looks for one after
// exit code 0, unless the output can be a result.
func (c Command) run(ctx context.Context, argv []string, input []byte, hasValidSize func([]byte) bool) ([]byte, error) {
	if len(argv) == 0 {
		return nil, errors.New("no program is configured")
	}
	running, stop := context.WithCancel(ctx)
	defer stop()
	stdout := &boundedOutput{data: make([]byte, 0, seal.MaxProtectedBytes), onOverflow: stop}
	stderr := &boundedOutput{data: make([]byte, 0, seal.MaxProtectedBytes), onOverflow: func() {}}
	defer clear(stdout.data[:seal.MaxProtectedBytes])
	defer clear(stderr.data[:seal.MaxProtectedBytes])

	cmd := exec.CommandContext(running, argv[0], argv[1:]...)
	cmd.Dir = "/"
	cmd.Env = []string{"PATH=" + os.Getenv("PATH"), "HOME=" + os.Getenv("HOME")}
	cmd.Stdin = bytes.NewReader(input)
	cmd.Stdout = stdout
	cmd.Stderr = stderr
	cmd.WaitDelay = pipeGrace
	err := runInProcessGroup(cmd, c.Sources)
	isResult := err == nil && hasValidSize(stdout.data) && !rejectionCode.Match(stdout.data)
	isRejected := !isResult && isLoginRejected(cmd.ProcessState.ExitCode(), ctx.Err() != nil, stdout.data, stderr.data)
	switch {
	case stdout.overflowed:
		err = fmt.Errorf("its output is longer than %d bytes", seal.MaxProtectedBytes)
	case err == nil && isRejected:
		err = errors.New("it reported a failed login in place of a result")
	case err == nil:
		return bytes.Clone(stdout.data), nil
	case ctx.Err() != nil:
		err = interrupted(ctx)
	case errors.Is(err, exec.ErrWaitDelay):
		err = errors.New("it left a process behind that kept its output open")
	}
	err = fmt.Errorf("%s: %w%s", argv[0], err, diagnostic(stderr.data))
	if isRejected {
		return nil, loginError{err}
	}
	return nil, err
}

// boundedOutput collects output up to the capacity of data, and discards the rest. It never reallocates, which would
// leave copies of a key in memory.
type boundedOutput struct {
	data       []byte
	overflowed bool
	onOverflow func()
}

func (b *boundedOutput) Write(p []byte) (int, error) {
	room := cap(b.data) - len(b.data)
	b.data = append(b.data, p[:min(room, len(p))]...)
	if len(p) > room {
		b.overflowed = true
		b.onOverflow()
	}
	return len(p), nil
}
