package dev

import (
	"context"
	"errors"
	"fmt"
	"time"

	"meridian/cluster/api/protocol"
	"meridian/cmd/meridian/internal/devregion"
)

// loseRegion replicates a key, kills every node of its primary region, and decrypts in the second region a data key
// that is older than the replica.
func (d *demo) loseRegion(ctx context.Context, first, second *devregion.Region) error {
	const alias = "alias/orders"
	if err := d.createKey(ctx, first, alias); err != nil {
		return err
	}
	var generated, decrypted struct{ Plaintext, CiphertextBlob string }
	err := d.call(ctx, first, first.Nodes[2], "Generate a data key under "+alias, protocol.ActionGenerateDataKey,
		map[string]string{"KeyId": alias, "EncryptionContext": demoContext}, &generated)
	if err != nil {
		return err
	}
	if err := d.local("Link the two regions", func() error { return linkRegions(ctx, d.layout.Regions) }); err != nil {
		return err
	}
	if err := d.replicate(ctx, first, second, alias); err != nil {
		return err
	}
	stepStart := time.Now()
	for _, n := range first.Nodes {
		d.running[n].Kill()
	}
	d.printStep("Kill all three nodes of "+first.ID+": kill -9", first.ID, "", "", time.Since(stepStart))
	survivor, err := second.Leader(ctx)
	if err != nil {
		return err
	}
	err = d.call(ctx, second, survivor, "Decrypt that data key with the replica", protocol.ActionDecrypt,
		map[string]string{"CiphertextBlob": generated.CiphertextBlob, "EncryptionContext": demoContext}, &decrypted)
	if err == nil && decrypted.Plaintext != generated.Plaintext {
		err = errors.New("the data key that the replica decrypted differs from the original")
	}
	return err
}

// replicate adds a replica of a key, and prints the step.
func (d *demo) replicate(ctx context.Context, from, to *devregion.Region, alias string) error {
	c, err := from.Client(from.Nodes...)
	if err != nil {
		return err
	}
	defer c.Close()
	stepStart := time.Now()
	params := map[string]string{"KeyId": alias, "Region": to.ID}
	resp, err := c.CallMeridian(ctx, protocol.ActionReplicateKey, params, nil)
	if err != nil {
		return fmt.Errorf("replicating %s to %s: %w", alias, to.ID, err)
	}
	d.printStep("Replicate the key to "+to.ID, resp.Region, resp.Node, resp.RequestID, time.Since(stepStart))
	return nil
}
