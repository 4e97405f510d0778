package bench

import (
	"context"
	"crypto/tls"
	"errors"
	"fmt"
	"net"
	"net/url"
	"strconv"

	"meridian/cluster/api/protocol"
	"meridian/cmd/meridian/internal/cli"
	"meridian/cmd/meridian/internal/devregion"
	"meridian/cmd/meridian/internal/loadgen"
)

// benchRun is one run of `meridian bench`.
type benchRun struct {
	*benchFlags
	*cli.Session
	cases     []benchCase
	endpoints []loadgen.Endpoint
	hosts     []string // as requests name them
	urls      []string
	servers   []int // processes
}

// aim finds where the load goes: plain HTTP for the dev instance, unless TLS or
// an endpoint was asked for.
func (b *benchRun) aim(v *cli.Verb) error {
	b.urls = b.Target.Endpoints
	if known := b.Target.Known; known != nil && len(v.Flags.Endpoints) == 0 && !b.tls && len(known.HTTPEndpoints) > 0 {
		b.urls = known.HTTPEndpoints
	}
	var trust *tls.Config
	for _, text := range b.urls {
		u, err := url.Parse(text)
		if err != nil {
			return cli.UsageError("endpoint: %w", err)
		}
		e := loadgen.Endpoint{Address: u.Host}
		port := "80"
		if u.Scheme == "https" {
			port = "443"
			if trust == nil {
				trust, err = b.Target.TLS()
				if err != nil {
					return err
				}
			}
			e.TLS = trust.Clone()
			e.TLS.ServerName = u.Hostname()
		}
		if u.Port() == "" {
			e.Address = net.JoinHostPort(u.Hostname(), port)
		}
		b.endpoints = append(b.endpoints, e)
		b.hosts = append(b.hosts, u.Host)
	}
	return nil
}

// findProcesses finds the server processes whose CPU time is measured, and tries
// to measure it.
func (b *benchRun) findProcesses() error {
	b.servers = b.pids
	if len(b.servers) == 0 && b.Target.Known != nil {
		for _, n := range b.Target.Known.Nodes {
			if n.PID > 0 {
				b.servers = append(b.servers, n.PID)
			}
		}
	}
	if len(b.servers) == 0 {
		return cli.UsageError("--ceiling measures the server's processes, on this machine: name them with --pid")
	}
	_, err := sumCPU(b.servers)
	return err
}

// prepare makes the key and the ciphertexts that the cases need and makes each
// call once, checking what comes back. The function that it returns, if any,
// puts away what was made; call it on an error too.
func (b *benchRun) prepare(ctx context.Context) (cleanUp func(context.Context) error, err error) {
	key, cleanUp, err := b.findKey(ctx)
	if err != nil {
		return cleanUp, err
	}
	for i := range b.cases {
		c := &b.cases[i]
		blob := ""
		plaintext := ""
		if c.action.name == protocol.ActionDecrypt || c.action.name == protocol.ActionReEncrypt {
			plaintext = loadgen.RandomText(c.size)
			var sealed struct{ CiphertextBlob string }
			if _, err := b.Send(ctx, protocol.ActionEncrypt, map[string]string{"KeyId": key, "Plaintext": plaintext}, &sealed); err != nil {
				return cleanUp, err
			}
			blob = sealed.CiphertextBlob
			if b.Explain {
				blob = cli.Told("CiphertextBlob", protocol.ActionEncrypt)
			}
		}
		c.params = c.action.params(key, c.size, blob)
		if b.Explain {
			continue
		}
		var answer struct{ Plaintext string }
		if _, err := b.Send(ctx, c.action.name, c.params, &answer); err != nil {
			return cleanUp, cli.FailAfter(err, "%s: ", c.action.name)
		}
		if c.action.name == protocol.ActionDecrypt && answer.Plaintext != plaintext {
			return cleanUp, cli.Fail(cli.ExitVerification, errors.New("another plaintext came back than was encrypted"))
		}
	}
	return cleanUp, nil
}

// findKey is the key to use: the one that was named, the dev instance's, or one
// made for this run.
func (b *benchRun) findKey(ctx context.Context) (string, func(context.Context) error, error) {
	needs := false
	writes := false
	for _, c := range b.cases {
		needs = needs || c.action.sized || c.action.write || c.action.name == protocol.ActionDescribeKey
		writes = writes || c.action.write
	}
	switch {
	case !needs:
		return "", nil, nil
	case b.key != "" && writes:
		return "", nil, cli.UsageError("--actions with a write are done to a key made for them; leave --key out")
	case b.key != "":
		key, err := b.KeyRef(ctx, b.key)
		return key, nil, err
	case b.Target.Known != nil && !writes:
		if _, err := b.Describe(ctx, devregion.DemoAlias); err == nil {
			return devregion.DemoAlias, nil, nil
		}
	}
	var made struct{ KeyMetadata struct{ KeyId string } }
	if _, err := b.Send(ctx, protocol.ActionCreateKey, map[string]string{"Description": benchDescription}, &made); err != nil {
		return "", nil, err
	}
	id := made.KeyMetadata.KeyId
	if b.Explain {
		id = cli.Told("KeyId", protocol.ActionCreateKey)
	}
	return id, func(ctx context.Context) error {
		_, err := b.Send(ctx, protocol.ActionScheduleKeyDeletion, map[string]string{"KeyId": id, "PendingWindowInDays": strconv.Itoa(cli.MinDeletionDays)}, nil)
		if err != nil {
			return fmt.Errorf("key %s was made for the load and stays: %w", id, err)
		}
		return nil
	}, nil
}

// explainCases prints the request of each case.
func (b *benchRun) explainCases() error {
	for _, c := range b.cases {
		if _, err := b.Call(context.Background(), c.action.name, c.params, nil); !errors.Is(err, cli.ErrExplained) {
			return err
		}
	}
	return nil
}

// signers makes a case's signers, one for each endpoint.
func (b *benchRun) signers(c *benchCase) []*loadgen.Signer {
	key := loadgen.Key{ID: b.Target.AccessKeyID, Secret: b.Target.Secret, Signature: b.Target.Signature}
	var all []*loadgen.Signer
	for _, host := range b.hosts {
		all = append(all, loadgen.NewSigner(host, key, loadgen.Call{Action: c.action.name, Params: c.params}))
	}
	return all
}
