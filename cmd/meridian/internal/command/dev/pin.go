package dev

import (
	"context"
	"encoding/base64"
	"errors"
	"fmt"
	"slices"
	"strings"
	"syscall"
	"time"

	"github.com/cenkalti/backoff/v5"

	"meridian/cluster/api/batch"
	"meridian/cluster/api/client"
	"meridian/cluster/api/protocol"
	"meridian/cmd/meridian/internal/devregion"
	"meridian/crypto"
)

// transportKey is the response of GetTransportKey.
type transportKey struct {
	TransportKeyVersion int
	PublicKey           []byte
	Fingerprint         string
}

// connectsRegions reports whether there are several regions, and --set does not configure their peers.
func (d *devRun) connectsRegions() bool {
	ownPeers := slices.ContainsFunc(d.o.set, func(s string) bool { return strings.HasPrefix(s, "peers") })
	return len(d.layout.Regions) > 1 && !ownPeers
}

// pinTransportKeys makes every region pin the transport keys of the others, so that data keys can move between them
// regardless of export.allow. It waits until every node has reloaded its configuration. It does nothing if --set
// configures peers.
func (d *devRun) pinTransportKeys(ctx context.Context) error {
	if !d.connectsRegions() {
		return nil
	}
	keys := map[*devregion.Region]transportKey{}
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
func readTransportKey(ctx context.Context, r *devregion.Region) (k transportKey, err error) {
	c, err := r.Client(r.Nodes...)
	if err != nil {
		return k, err
	}
	defer c.Close()
	err = retryUntilOK(ctx, func() error {
		_, err := c.CallMeridian(ctx, protocol.ActionGetTransportKey, nil, &k)
		return err
	})
	return k, err
}

// awaitPins waits until a node passes a dry run of an export to each other region.
func awaitPins(
	ctx context.Context, r *devregion.Region, n *devregion.Node, keys map[*devregion.Region]transportKey,
) error {
	c, err := r.Client(n)
	if err != nil {
		return err
	}
	defer c.Close()
	var encrypted struct{ CiphertextBlob string }
	if _, err := c.Call(
		ctx, protocol.ActionEncrypt, map[string]string{"KeyId": devregion.DemoAlias, "Plaintext": "AA=="}, &encrypted,
	); err != nil {
		return err
	}
	blob, err := base64.StdEncoding.DecodeString(encrypted.CiphertextBlob)
	if err != nil {
		return err
	}
	for other, key := range keys {
		if other == r {
			continue
		}
		body := batch.AppendBytes(
			batch.AppendBytes(batch.AppendBytes(nil, key.PublicKey), blob), crypto.Context{}.Canonical(),
		)
		params := map[string]string{
			"To": other.ID, "TransportKeyVersion": fmt.Sprint(key.TransportKeyVersion), "DryRun": "true",
		}
		if err := retryUntilOK(ctx, func() error {
			_, err := c.CallRows(ctx, protocol.ActionExportDataKeys, params, body)
			if apiErr, ok := errors.AsType[*client.Error](err); ok && apiErr.Code == protocol.CodeDryRunOperationError {
				return nil
			}
			return err
		}); err != nil {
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
	return err
}
