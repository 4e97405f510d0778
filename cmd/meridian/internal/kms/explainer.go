package kms

import (
	"errors"
	"io"
	"maps"
	"regexp"
	"sync"
	"sync/atomic"

	"meridian/cluster/protocol"
)

// Explainer implements --explain-api for all clients of a command. It prints each request, lets the lookups pass, and
// ends the command at the first other request. It is safe for concurrent use.
type Explainer struct {
	Out io.Writer
	End func() // cancels the command

	mu        sync.Mutex
	separator string
	hasEnded  atomic.Bool
}

// errExplained is the error of a request that was not sent. No command needs to know it: see [Explainer.Mute].
var errExplained = errors.New("--explain-api does not send this request")

// secretParams hold a key, or hold it in a form that the region can decrypt.
var secretParams = map[string]string{
	protocol.ActionImportAuthority: "PrivateKey",
	protocol.ActionAddKeyHolder:    "Request",
	protocol.ActionRemoveKeyHolder: "Request",
}

// signature matches the end of the header of scheme V3, and of the body of scheme V1.
var signature = regexp.MustCompile(`(?m)([,&]Signature=)[^&\s]+$`)

// HasEnded reports whether the Explainer has held back a request.
func (e *Explainer) HasEnded() bool { return e.hasEnded.Load() }

// Mute returns a writer that discards whatever the command prints after its end, such as the failure of that request.
func (e *Explainer) Mute(w io.Writer) io.Writer { return mutedWriter{w, e} }

type mutedWriter struct {
	to        io.Writer
	explainer *Explainer
}

func (w mutedWriter) Write(text []byte) (int, error) {
	if w.explainer.HasEnded() {
		return len(text), nil
	}
	return w.to.Write(text)
}

// explain returns nil if a request may be sent. Under --explain-api, it first prints the text that describe returns.
func (c *Client) explain(action string, p params, describe func(params) (string, error)) error {
	e := c.Explainer
	if e == nil {
		return nil
	}
	e.mu.Lock()
	defer e.mu.Unlock()
	if e.HasEnded() {
		return errExplained
	}
	if name, hasSecret := secretParams[action]; hasSecret {
		p = maps.Clone(p).with(name, "{"+name+"}")
	}
	text, err := describe(p)
	if err != nil {
		return err
	}
	kind := declaredAction(action).Kind
	isLookup := kind == protocol.KindRead && action != protocol.ActionSaveBackup
	if !isLookup && kind != protocol.KindCrypto { // a reader of the output could otherwise send it
		text = signature.ReplaceAllString(text, "${1}{Signature}")
	}
	if _, err := io.WriteString(e.Out, e.separator+text); err != nil {
		return err
	}
	e.separator = "\n"
	if isLookup && !c.ExchangesToken {
		return nil
	}
	e.hasEnded.Store(true)
	e.End()
	return errExplained
}

// explainCall is explain for a request without rows.
func (c *Client) explainCall(action string, p params) error {
	return c.explain(action, p, func(p params) (string, error) {
		return c.Conn.ExplainVersion(declaredAction(action).Version, action, p)
	})
}
