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
	"meridian/cluster/api/protocol"
	"meridian/cmd/meridian/internal/devregion"
	"meridian/crypto"
)

// CeilingVerb is the verb below `meridian bench` that runs a ceiling server in a process
// of its own. It reads a CeilingKey from stdin, writes its address to stdout, and ends
// when stdin does.
const CeilingVerb = "ceiling-server"

// CeilingKey is the first line of a ceiling server's stdin.
type CeilingKey struct{ ID, Secret string }

// Ceiling is a running ceiling server.
type Ceiling struct {
	Host string // host:port, plain HTTP

	cmd *exec.Cmd
	in  io.WriteCloser
	key Key
}

// StartCeiling starts one of a program, which is this one but in tests.
func StartCeiling(program string) (c *Ceiling, err error) {
	c = &Ceiling{key: Key{ID: "ceiling", Secret: crypto.Secret(RandomText(24)), Signature: client.V1}}
	c.cmd = exec.Command(program, "bench", CeilingVerb)
	c.cmd.Stderr = os.Stderr
	c.cmd.Env = devregion.ServerEnvironment(os.Environ()) // as the servers it is compared with
	c.in, err = c.cmd.StdinPipe()
	if err != nil {
		return nil, err
	}
	out, err := c.cmd.StdoutPipe()
	if err != nil {
		return nil, err
	}
	if err := c.cmd.Start(); err != nil {
		return nil, err
	}
	line, err := json.Marshal(CeilingKey{c.key.ID, string(c.key.Secret)})
	if err == nil {
		_, err = c.in.Write(append(line, '\n'))
	}
	if err == nil {
		var address string
		address, err = bufio.NewReader(out).ReadString('\n')
		c.Host = strings.TrimSpace(address)
	}
	if err != nil {
		return nil, errors.Join(fmt.Errorf("the ceiling server does not start: %w", err), c.Close())
	}
	return c, nil
}

// Close ends the server and waits for it.
func (c *Ceiling) Close() error {
	_ = c.in.Close() // what ends it; Wait tells the rest
	return c.cmd.Wait()
}

// PID is that of its process.
func (c *Ceiling) PID() int { return c.cmd.Process.Pid }

// Signer signs what is sealed at a size.
func (c *Ceiling) Signer(size int) *Signer {
	return NewSigner(c.Host, c.key, Call{Action: protocol.ActionEncrypt, Params: map[string]string{"KeyId": devregion.DemoAlias, "Plaintext": RandomText(size)}})
}
