package loadgen

import (
	"bufio"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"os"
	"os/exec"
	"strings"

	"meridian/cluster/api/client"
	"meridian/cluster/protocol"
	"meridian/cmd/meridian/internal/devregion"
	"meridian/crypto"
)

// BaselineCommand is the hidden subcommand of `meridian bench` that runs the baseline server. It reads a BaselineKey
// from stdin, writes its address to stdout, and exits when stdin closes.
const BaselineCommand = "ceiling-server"

// BaselineKey is the access key that the baseline server accepts. It is sent as one line of JSON on stdin.
type BaselineKey struct{ ID, Secret string }

// Baseline is a running baseline server: a child process that does the minimum work of an Encrypt call, for benchmarks
// to compare with.
type Baseline struct {
	Host string // host:port, plain HTTP

	cmd   *exec.Cmd
	stdin io.WriteCloser
	key   Key
}

// StartBaseline starts a baseline server. program is the path of the meridian executable.
func StartBaseline(program string) (b *Baseline, err error) {
	b = &Baseline{key: Key{ID: "ceiling", Secret: crypto.Secret(RandomBase64(24)), Signature: client.V1}}
	b.cmd = exec.Command(program, "bench", BaselineCommand)
	b.cmd.Stderr = os.Stderr
	b.stdin, err = b.cmd.StdinPipe()
	if err != nil {
		return nil, err
	}
	out, err := b.cmd.StdoutPipe()
	if err != nil {
		return nil, err
	}
	if err := b.cmd.Start(); err != nil {
		return nil, err
	}
	line, err := json.Marshal(BaselineKey{b.key.ID, string(b.key.Secret)})
	if err == nil {
		_, err = b.stdin.Write(append(line, '\n'))
	}
	if err == nil {
		var address string
		address, err = bufio.NewReader(out).ReadString('\n')
		b.Host = strings.TrimSpace(address)
	}
	if err != nil {
		return nil, errors.Join(fmt.Errorf("the baseline server failed to start: %w", err), b.Close())
	}
	return b, nil
}

// Close stops the server and waits for it to exit.
func (b *Baseline) Close() error {
	_ = b.stdin.Close() // this makes the server exit; Wait reports any failure
	return b.cmd.Wait()
}

// PID returns the server's process ID.
func (b *Baseline) PID() int { return b.cmd.Process.Pid }

// Signer returns a signer of Encrypt requests to this server with a plaintext of size bytes.
func (b *Baseline) Signer(size int) *Signer {
	params := map[string]string{"KeyId": devregion.DemoAlias, "Plaintext": RandomBase64(size)}
	return NewSigner(b.Host, b.key, Call{Action: protocol.ActionEncrypt, Params: params})
}
