package dev

import (
	"bytes"
	"cmp"
	"context"
	"crypto/aes"
	"crypto/cipher"
	"errors"
	"fmt"
	"io"
	"time"

	"meridian/cluster/api/client"
	"meridian/cluster/protocol"
	"meridian/cmd/meridian/internal/devregion"
	"meridian/cmd/meridian/internal/kms"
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
	d.printHeading("Encrypt")
	for _, r := range d.layout.Regions {
		if err := d.createKey(ctx, r, demoAlias); err != nil {
			return err
		}
	}

	// Generate a data key in the first region and encrypt data with it.
	generated, err := d.generateDataKey(ctx, first, first.Nodes[1], demoAlias)
	if err != nil {
		return err
	}
	dataKey, err := generated.Plaintext.Decode()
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

	d.printHeading("Move a data key")
	decrypted, err := d.decrypt(ctx, first, first.Nodes[2], "Decrypt the data key on another node", generated)
	if err != nil {
		return err
	}
	if !bytes.Equal(decrypted.Plaintext, generated.Plaintext) {
		return errors.New("the decrypted data key differs from the original")
	}
	request := kms.EncryptRequest{KeyID: demoAlias, Plaintext: decrypted.Plaintext, EncryptionContext: demoContext}
	moved, err := callNode(d, second, second.Nodes[0], "Re-encrypt the data key in "+second.ID,
		func(c *kms.Client) (kms.CryptoResult, error) { return c.Encrypt(ctx, request) })
	if err != nil {
		return err
	}
	if err := d.expectWrongRegion(ctx, second, generated.Ciphertext, first.ID); err != nil {
		return err
	}

	d.printHeading("Lose a node")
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
	recovered, err := d.decrypt(ctx, second, other, "Decrypt the data key on a surviving node", moved)
	if err != nil {
		return err
	}
	err = d.local("Decrypt the data locally: it matches the original", func() error {
		key, err := recovered.Plaintext.Decode()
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

	d.printHeading("Move data keys in bulk, without that node")
	if err := d.migrateRows(ctx, first, second); err != nil {
		return err
	}

	d.printHeading("Lose a region")
	return d.loseRegion(ctx, first, second)
}

// createKey creates a key on one node of a region, and its alias on another.
func (d *demo) createKey(ctx context.Context, r *devregion.Region, alias string) error {
	k, err := callNode(d, r, r.Nodes[0], "Create a key",
		func(c *kms.Client) (kms.Key, error) { return c.CreateKey(ctx, kms.CreateKeyRequest{}) })
	if err == nil {
		_, err = callNode(d, r, r.Nodes[1], "Give the key the alias "+alias,
			func(c *kms.Client) (kms.ResponseInfo, error) { return c.CreateAlias(ctx, alias, k.ID) })
	}
	return err
}

// generateDataKey is the step that generates a data key on one node.
func (d *demo) generateDataKey(
	ctx context.Context, r *devregion.Region, n *devregion.Node, alias string,
) (kms.CryptoResult, error) {
	return callNode(d, r, n, "Generate a data key under "+alias, func(c *kms.Client) (kms.CryptoResult, error) {
		return c.GenerateDataKey(ctx, kms.DataKeyRequest{KeyID: alias, KeySpec: "AES_256", EncryptionContext: demoContext})
	})
}

// decrypt is a step that decrypts a data key on one node.
func (d *demo) decrypt(
	ctx context.Context, r *devregion.Region, n *devregion.Node, step string, dataKey kms.CryptoResult,
) (kms.CryptoResult, error) {
	return callNode(d, r, n, step, func(c *kms.Client) (kms.CryptoResult, error) {
		return c.Decrypt(ctx, kms.DecryptRequest{CiphertextBlob: dataKey.Ciphertext, EncryptionContext: demoContext})
	})
}

// expectWrongRegion checks that a region rejects another region's blob and names that region in the error.
func (d *demo) expectWrongRegion(ctx context.Context, r *devregion.Region, blob, owner string) error {
	c, err := connect(r, r.Nodes[1])
	if err != nil {
		return err
	}
	defer c.Close()
	stepStart := time.Now()
	resp, err := c.Decrypt(ctx, kms.DecryptRequest{CiphertextBlob: blob, EncryptionContext: demoContext})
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
	d.printStep("Check that the "+owner+" ciphertext is rejected", r.ID, resp.Node, took)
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
	d.printStep(fmt.Sprintf("Kill the leader: kill -9 %d", p.PID()), r.ID, n.ID, time.Since(stepStart))
	return nil
}

// callNode makes a call on one node, checks that this node served it, and prints the step.
func callNode[Result interface{ Info() kms.ResponseInfo }](
	d *demo, r *devregion.Region, n *devregion.Node, step string, call func(*kms.Client) (Result, error),
) (result Result, _ error) {
	c, err := connect(r, n)
	if err != nil {
		return result, err
	}
	defer c.Close()
	stepStart := time.Now()
	result, err = call(c)
	took := time.Since(stepStart)
	if err != nil {
		return result, fmt.Errorf("%s on %s: %w", step, n.ID, err)
	}
	resp := result.Info()
	if resp.Region != r.ID || resp.Node != n.ID || resp.RequestID == "" {
		return result, fmt.Errorf("%s: the request was sent to %s, but the response came from node %q of region %q, "+
			"request %q", step, n.ID, resp.Node, resp.Region, resp.RequestID)
	}
	d.printStep(step, resp.Region, resp.Node, took)
	return result, nil
}

// local runs a step in this process and prints it.
func (d *demo) local(step string, do func() error) error {
	stepStart := time.Now()
	if err := do(); err != nil {
		return fmt.Errorf("%s: %w", step, err)
	}
	d.printStep(step, "", "", time.Since(stepStart))
	return nil
}

// printHeader prints the column names for the lines of printStep.
func (d *demo) printHeader() {
	fmt.Fprintf(d.out, " %2s  %-52s %-10s  %-13s %12s\n", "#", "STEP", "REGION", "NODE", "TIME")
}

// printHeading starts a group of steps.
func (d *demo) printHeading(text string) { fmt.Fprintf(d.out, "\n%s\n", text) }

// printStep prints one step. An empty region or node is shown as a dash.
func (d *demo) printStep(step, region, node string, took time.Duration) {
	d.steps++
	fmt.Fprintf(
		d.out, " %2d  %-52s %-10s  %-13s %9.1f ms\n", d.steps, step, cmp.Or(region, "–"), cmp.Or(node, "–"),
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
