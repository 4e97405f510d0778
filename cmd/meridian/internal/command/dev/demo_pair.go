package dev

import (
	"bytes"
	"cmp"
	"context"
	"errors"
	"fmt"
	"time"

	"meridian/cluster/api/client"
	"meridian/cmd/meridian/internal/devregion"
	"meridian/cmd/meridian/internal/kms"
	"meridian/crypto"
	"meridian/store/bounded"
)

const (
	pairedAlias = "alias/orders"
	demoUser    = "orders-app"
	// demoRounds is how often the application must encrypt and decrypt in each region.
	demoRounds = 50
)

// loseRegion pairs the regions, starts an application in the first, and kills every node of that region. The
// application must go on without an error.
func (d *demo) loseRegion(ctx context.Context, first, second *devregion.Region) error {
	err := d.local("Pair the two regions", func() error {
		if err := linkRegions(ctx, d.layout.Regions); err != nil {
			return err
		}
		// Each region has a key of its own with this alias.
		_, err := pairRegions(ctx, first, second, kms.LeftOut{Keys: []string{demoAlias}})
		return err
	})
	if err != nil {
		return err
	}
	if err := d.createKey(ctx, first, pairedAlias); err != nil {
		return err
	}
	key, err := callNode(d, first, first.Nodes[2], "Create the user "+demoUser+" with an access key",
		func(c *kms.Client) (createdAccessKey, error) { return createApplicationUser(ctx, c) })
	if err != nil {
		return err
	}
	app, err := startApplication(ctx, key.NewAccessKey, first, second)
	if err != nil {
		return err
	}
	defer app.stop()
	if err := d.watch(app, first, "Encrypt and decrypt in a loop as "+demoUser); err != nil {
		return err
	}
	stepStart := time.Now()
	for _, n := range first.Nodes {
		d.running[n].Kill()
	}
	d.printStep("Kill all three nodes of "+first.ID+": kill -9", first.ID, "", time.Since(stepStart))
	return d.watch(app, second, "The loop goes on, and no call has failed")
}

type createdAccessKey struct {
	kms.NewAccessKey
	kms.ResponseInfo
}

// createApplicationUser creates a user that may only encrypt and decrypt, and returns its access key.
func createApplicationUser(ctx context.Context, c *kms.Client) (key createdAccessKey, err error) {
	if _, _, err := c.CreateUser(ctx, demoUser, "made by meridian demo"); err != nil {
		return key, err
	}
	policy := kms.PolicyRef{Name: "AliyunKMSCryptoUserAccess", Type: kms.PolicyTypeSystem}
	if _, err := c.AttachPolicy(ctx, policy, demoUser); err != nil {
		return key, err
	}
	key.NewAccessKey, key.ResponseInfo, err = c.CreateAccessKey(ctx, kms.AccessKeyRequest{UserName: demoUser})
	if err == nil && key.Pending.Region != "" {
		err = fmt.Errorf("the user has not reached %s", key.Pending.Region)
	}
	return key, err
}

// watch is the step that waits until a region has served the application demoRounds times.
func (d *demo) watch(app *application, r *devregion.Region, step string) error {
	stepStart := time.Now()
	served := 0
	for resp := range app.rounds {
		if resp.Region == r.ID {
			served++
		}
		if served == demoRounds {
			d.printStep(step, resp.Region, resp.Node, time.Since(stepStart))
			return nil
		}
	}
	return fmt.Errorf("the application failed: %w", app.err)
}

// application encrypts and decrypts in a loop, as an ordinary user whose client knows both regions of a pair.
type application struct {
	client *kms.Client
	cancel context.CancelFunc
	rounds chan kms.ResponseInfo // the last response of each round; closed when the loop ends
	err    error                 // why the loop has ended; valid once rounds is closed
}

// startApplication starts the loop. The caller stops it.
func startApplication(ctx context.Context, key kms.NewAccessKey, home, partner *devregion.Region) (*application, error) {
	cfg := client.Config{
		Region:           home.ID,
		Endpoints:        home.Endpoints(),
		PartnerEndpoints: partner.Endpoints(),
		AccessKeyID:      key.AccessKeyID,
		Secret:           crypto.Secret(key.AccessKeySecret),
	}
	for _, r := range []*devregion.Region{home, partner} {
		ca, err := bounded.ReadFile(r.CAFile, bounded.MaxConfigBytes)
		if err != nil {
			return nil, err
		}
		cfg.CA = append(cfg.CA, ca...)
	}
	conn, err := client.New(cfg)
	if err != nil {
		return nil, err
	}
	// The buffer lets the loop run on while the region is being killed.
	app := &application{client: &kms.Client{Conn: conn}, rounds: make(chan kms.ResponseInfo, 100*demoRounds)}
	ctx, app.cancel = context.WithCancel(ctx)
	go func() {
		defer close(app.rounds)
		app.err = app.loop(ctx)
	}()
	return app, nil
}

// loop encrypts a value in each round, and decrypts the oldest and the newest ciphertext, until a call fails.
func (a *application) loop(ctx context.Context) error {
	plaintext := client.Plaintext("b3JkZXIgNDI=")
	oldest := ""
	for {
		encrypted, err := a.client.Encrypt(ctx, kms.EncryptRequest{KeyID: pairedAlias, Plaintext: plaintext})
		if err != nil {
			return err
		}
		oldest = cmp.Or(oldest, encrypted.Ciphertext)
		var decrypted kms.CryptoResult
		for _, ciphertext := range []string{oldest, encrypted.Ciphertext} {
			decrypted, err = a.client.Decrypt(ctx, kms.DecryptRequest{CiphertextBlob: ciphertext})
			if err != nil {
				return err
			}
			if !bytes.Equal(decrypted.Plaintext, plaintext) {
				return errors.New("a decrypted value differs from the original")
			}
		}
		a.rounds <- decrypted.ResponseInfo
	}
}

// stop ends the loop and waits for it.
func (a *application) stop() {
	a.cancel()
	for range a.rounds {
	}
	a.client.Close()
}
