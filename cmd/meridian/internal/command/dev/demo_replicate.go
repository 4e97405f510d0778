package dev

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"time"

	"meridian/cmd/meridian/internal/devregion"
	"meridian/cmd/meridian/internal/kms"
)

// loseRegion replicates a key, kills every node of its primary region, and decrypts in the second region a data key
// that is older than the replica.
func (d *demo) loseRegion(ctx context.Context, first, second *devregion.Region) error {
	const alias = "alias/orders"
	if err := d.createKey(ctx, first, alias); err != nil {
		return err
	}
	generated, err := d.generateDataKey(ctx, first, first.Nodes[2], alias)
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
	decrypted, err := d.decrypt(ctx, second, survivor, "Decrypt that data key with the replica", generated)
	if err == nil && !bytes.Equal(decrypted.Plaintext, generated.Plaintext) {
		err = errors.New("the data key that the replica decrypted differs from the original")
	}
	return err
}

// replicate adds a replica of a key, and prints the step.
func (d *demo) replicate(ctx context.Context, from, to *devregion.Region, alias string) error {
	c, err := connect(from, from.Nodes...)
	if err != nil {
		return err
	}
	defer c.Close()
	stepStart := time.Now()
	_, resp, err := c.ReplicateKey(ctx, kms.ReplicaChange{KeyID: alias, Region: to.ID}, false)
	if err != nil {
		return fmt.Errorf("replicating %s to %s: %w", alias, to.ID, err)
	}
	d.printStep("Replicate the key to "+to.ID, resp.Region, resp.Node, resp.RequestID, time.Since(stepStart))
	return nil
}
