package dev

import (
	"context"
	"encoding/base64"
	"fmt"
	"syscall"
	"time"

	"github.com/cenkalti/backoff/v7"

	"meridian/cluster/api/client"
	"meridian/cmd/meridian/internal/devregion"
	"meridian/cmd/meridian/internal/kms"
)

// connectsRegions reports whether there are several regions, and --set does not configure their peers.
func (d *devRun) connectsRegions() bool {
	return len(d.layout.Regions) > 1 && !d.o.setsPeers()
}

// pinTransportKeys makes every region pin the transport keys of the others, so that data keys can move between them
// regardless of export.allow. It waits until every node has reloaded its configuration. It does nothing if --set
// configures peers.
func (d *devRun) pinTransportKeys(ctx context.Context) error {
	if !d.connectsRegions() {
		return nil
	}
	keys := map[*devregion.Region]kms.TransportKey{}
	for _, r := range d.layout.Regions {
		k, err := readTransportKey(ctx, r)
		if err != nil {
			return fmt.Errorf("region %s: transport key: %w", r.ID, err)
		}
		keys[r] = k
		r.TransportKey = k.Fingerprint
	}
	if err := d.layout.PinTransportKeys(); err != nil {
		return err
	}
	for _, p := range d.running {
		p.Signal(syscall.SIGHUP)
	}
	for _, r := range d.layout.Regions {
		for _, n := range r.Nodes {
			if err := awaitPins(ctx, r, n, keys); err != nil {
				return fmt.Errorf("node %s has not pinned the transport keys of the other regions: %w", n.ID, err)
			}
		}
	}
	return nil
}

// readTransportKey fetches a region's transport key, waiting while the region generates its first.
func readTransportKey(ctx context.Context, r *devregion.Region) (k kms.TransportKey, err error) {
	c, err := connect(r, r.Nodes...)
	if err != nil {
		return k, err
	}
	defer c.Close()
	err = retryUntilOK(ctx, func() (err error) {
		k, _, err = c.GetTransportKey(ctx)
		return err
	})
	return k, err
}

// awaitPins waits until a node passes a dry run of an export to each other region.
func awaitPins(
	ctx context.Context, r *devregion.Region, n *devregion.Node, keys map[*devregion.Region]kms.TransportKey,
) error {
	c, err := connect(r, n)
	if err != nil {
		return err
	}
	defer c.Close()
	encrypted, err := c.Encrypt(ctx, kms.EncryptRequest{KeyID: devregion.DemoAlias, Plaintext: client.Plaintext("AA==")})
	if err != nil {
		return err
	}
	blob, err := base64.StdEncoding.DecodeString(encrypted.Ciphertext)
	if err != nil {
		return err
	}
	for other, key := range keys {
		if other == r {
			continue
		}
		if err := retryUntilOK(ctx, func() error { return c.CheckExport(ctx, key, blob) }); err != nil {
			return err
		}
	}
	return nil
}

// retryUntilOK retries call until it succeeds or ctx is done. A region may not be ready yet, or may not have reloaded
// its configuration.
func retryUntilOK(ctx context.Context, call func() error) error {
	pauses := backoff.NewExponentialBackOff()
	pauses.InitialInterval = 10 * time.Millisecond
	pauses.MaxInterval = 200 * time.Millisecond
	_, err := backoff.Retry(
		ctx, func() (struct{}, error) { return struct{}{}, call() }, backoff.WithBackOff(pauses),
		backoff.WithMaxElapsedTime(0),
	)
	return backoff.LastError(err)
}
