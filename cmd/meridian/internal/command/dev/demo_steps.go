package dev

import (
	"context"
	"crypto/aes"
	"crypto/cipher"
	"encoding/base64"
	"errors"
	"fmt"
	"io"
	"time"

	"meridian/cluster/api/client"
	"meridian/cluster/api/protocol"
	"meridian/cmd/meridian/internal/devregion"
	"meridian/crypto"
)

// demo is one run of `meridian demo`.
type demo struct {
	*servers
	out   io.Writer
	steps int
}

const (
	demoAlias   = "alias/payments"
	demoContext = `{"app":"payments","table":"cards"}`
	demoData    = "The cargo is 40 crates of tea; it sails on Thursday."
)

// runSteps performs and checks every step, and stops at the first error.
func (d *demo) runSteps(ctx context.Context) error {
	first := d.layout.Regions[0]
	second := d.layout.Regions[1]
	for _, r := range d.layout.Regions {
		if err := d.createKey(ctx, r, demoAlias); err != nil {
			return err
		}
	}

	// Generate a data key in the first region and encrypt data with it.
	var generated struct{ Plaintext, CiphertextBlob string }
	err := d.call(ctx, first, first.Nodes[1], "Generate a data key under "+demoAlias, protocol.ActionGenerateDataKey,
		map[string]string{"KeyId": demoAlias, "KeySpec": "AES_256", "EncryptionContext": demoContext}, &generated)
	if err != nil {
		return err
	}
	dataKey, err := base64.StdEncoding.DecodeString(generated.Plaintext)
	if err != nil {
		return err
	}
	defer crypto.Secret(dataKey).Wipe()
	var ciphertext []byte
	err = d.local(fmt.Sprintf("Encrypt %d bytes locally with the data key", len(demoData)), func() error {
		aead, err := applicationAEAD(dataKey)
		if err == nil {
			ciphertext = aead.Seal(nil, nil, []byte(demoData), nil)
		}
		return err
	})
	if err != nil {
		return err
	}

	// Move the data key to the second region by decrypting and encrypting it.
	var decrypted struct{ Plaintext string }
	err = d.call(ctx, first, first.Nodes[2], "Decrypt the data key on another node", protocol.ActionDecrypt,
		map[string]string{"CiphertextBlob": generated.CiphertextBlob, "EncryptionContext": demoContext}, &decrypted)
	if err != nil {
		return err
	}
	if decrypted.Plaintext != generated.Plaintext {
		return errors.New("the decrypted data key differs from the original")
	}
	var moved struct{ CiphertextBlob string }
	err = d.call(ctx, second, second.Nodes[0], "Re-encrypt the data key in "+second.ID, protocol.ActionEncrypt,
		map[string]string{
			"KeyId": demoAlias, "Plaintext": decrypted.Plaintext, "EncryptionContext": demoContext,
		}, &moved)
	if err != nil {
		return err
	}
	if err := d.expectWrongRegion(ctx, second, generated.CiphertextBlob, first.ID); err != nil {
		return err
	}

	// Kill the second region's leader, and check that the data can still be decrypted.
	leader, err := second.Leader(ctx)
	if err != nil {
		return err
	}
	if err := d.kill(second, leader); err != nil {
		return err
	}
	other := second.Nodes[0]
	if other == leader {
		other = second.Nodes[1]
	}
	var recovered struct{ Plaintext string }
	err = d.call(ctx, second, other, "Decrypt the data key on a surviving node", protocol.ActionDecrypt,
		map[string]string{"CiphertextBlob": moved.CiphertextBlob, "EncryptionContext": demoContext}, &recovered)
	if err != nil {
		return err
	}
	err = d.local("Decrypt the data locally: it matches the original", func() error {
		key, err := base64.StdEncoding.DecodeString(recovered.Plaintext)
		if err != nil {
			return err
		}
		defer crypto.Secret(key).Wipe()
		aead, err := applicationAEAD(key)
		if err != nil {
			return err
		}
		data, err := aead.Open(nil, nil, ciphertext, nil)
		if err != nil {
			return err
		}
		if string(data) != demoData {
			return errors.New("the decrypted data differs from the original")
		}
		return nil
	})
	if err != nil {
		return err
	}
	if err := d.migrateRows(ctx, first, second); err != nil {
		return err
	}
	return d.loseRegion(ctx, first, second)
}

// createKey creates a key on one node of a region, and its alias on another.
func (d *demo) createKey(ctx context.Context, r *devregion.Region, alias string) error {
	var key struct{ KeyMetadata struct{ KeyId string } }
	if err := d.call(ctx, r, r.Nodes[0], "Create a key", protocol.ActionCreateKey, nil, &key); err != nil {
		return err
	}
	return d.call(ctx, r, r.Nodes[1], "Give the key the alias "+alias, protocol.ActionCreateAlias,
		map[string]string{"KeyId": key.KeyMetadata.KeyId, "AliasName": alias}, nil)
}

// expectWrongRegion checks that a region rejects another region's blob and names that region in the error.
func (d *demo) expectWrongRegion(ctx context.Context, r *devregion.Region, blob, owner string) error {
	c, err := r.Client(r.Nodes[1])
	if err != nil {
		return err
	}
	defer c.Close()
	stepStart := time.Now()
	resp, err := c.Call(
		ctx, protocol.ActionDecrypt, map[string]string{"CiphertextBlob": blob, "EncryptionContext": demoContext}, nil,
	)
	took := time.Since(stepStart)
	var apiErr *client.Error
	if !errors.As(err, &apiErr) {
		return fmt.Errorf("%s should have rejected a ciphertext from %s, but the call returned: %w", r.ID, owner, err)
	}
	if apiErr.Code != protocol.CodeInvalidParameterWrongRegion || apiErr.Details.OwnerRegion != owner {
		return fmt.Errorf(
			"%s rejected a ciphertext from %s without naming that region as its owner: %w", r.ID, owner, apiErr,
		)
	}
	d.printStep("Check that the "+owner+" ciphertext is rejected", r.ID, resp.Node, resp.RequestID, took)
	return nil
}

// kill kills a server with SIGKILL and prints the step.
func (d *demo) kill(r *devregion.Region, n *devregion.Node) error {
	p := d.running[n]
	if !p.Running() {
		return fmt.Errorf("node %s had already exited (%s)%s", n.ID, p.ExitStatus(), n.LogTail())
	}
	stepStart := time.Now()
	p.Kill()
	d.printStep(fmt.Sprintf("Kill the leader: kill -9 %d", p.PID()), r.ID, n.ID, "", time.Since(stepStart))
	return nil
}

// call calls an action on one node, checks that this node served it, and prints the step.
func (d *demo) call(
	ctx context.Context, r *devregion.Region, n *devregion.Node, step, action string, params map[string]string, out any,
) error {
	c, err := r.Client(n)
	if err != nil {
		return err
	}
	defer c.Close()
	stepStart := time.Now()
	resp, err := c.Call(ctx, action, params, out)
	took := time.Since(stepStart)
	if err != nil {
		return fmt.Errorf("%s on %s: %w", action, n.ID, err)
	}
	if resp.Region != r.ID || resp.Node != n.ID || resp.RequestID == "" {
		return fmt.Errorf(
			"%s was sent to %s, but the response came from node %q of region %q, request %q", action, n.ID, resp.Node,
			resp.Region,
			resp.RequestID,
		)
	}
	d.printStep(step, resp.Region, resp.Node, resp.RequestID, took)
	return nil
}

// local runs a step in this process and prints it.
func (d *demo) local(step string, do func() error) error {
	stepStart := time.Now()
	if err := do(); err != nil {
		return fmt.Errorf("%s: %w", step, err)
	}
	d.printStep(step, "", "", "", time.Since(stepStart))
	return nil
}

// printHeader prints the column names for the lines of printStep.
func (d *demo) printHeader() {
	fmt.Fprintf(d.out, " %2s  %-52s %-10s  %-13s %-36s %12s\n", "#", "STEP", "REGION", "NODE", "REQUEST ID", "TIME")
}

// printStep prints one step. An empty region, node or request id is shown as a dash.
func (d *demo) printStep(step, region, node, requestID string, took time.Duration) {
	d.steps++
	for _, s := range []*string{&region, &node, &requestID} {
		if *s == "" {
			*s = "–"
		}
	}
	fmt.Fprintf(
		d.out, " %2d  %-52s %-10s  %-13s %-36s %9.1f ms\n", d.steps, step, region, node, requestID,
		float64(took.Microseconds())/1000,
	)
}

// applicationAEAD returns the cipher that an application would use: AES-GCM under its data key.
func applicationAEAD(key []byte) (cipher.AEAD, error) {
	block, err := aes.NewCipher(key)
	if err != nil {
		return nil, err
	}
	return cipher.NewGCMWithRandomNonce(block)
}
