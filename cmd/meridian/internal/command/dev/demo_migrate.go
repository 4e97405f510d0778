package dev

import (
	"bufio"
	"context"
	"errors"
	"fmt"
	"io"
	"os"
	"path/filepath"
	"time"

	"meridian/cluster/api/client"
	"meridian/cluster/migrate"
	"meridian/cluster/migrate/journal"
	"meridian/cluster/migrate/remote"
	"meridian/cluster/migrate/rowfile"
	"meridian/cmd/meridian/internal/cli/process"
	"meridian/cmd/meridian/internal/devregion"
	"meridian/cmd/meridian/internal/kms"
	"meridian/crypto"
	"meridian/store/bounded"
)

// demoRows is the number of data keys that the demo moves in bulk.
const demoRows = 1000

// migrateRows generates data keys in the first region, moves them to the second as `meridian migrate` does, and
// verifies them.
func (d *demo) migrateRows(ctx context.Context, first, second *devregion.Region) error {
	input := filepath.Join(d.layout.Dir, "keys.jsonl")
	output := filepath.Join(d.layout.Dir, "moved.jsonl")
	stepStart := time.Now()
	if err := d.generateRows(ctx, first, input); err != nil {
		return err
	}
	d.printStep(
		fmt.Sprintf("Generate %d data keys and save their ciphertexts", demoRows), first.ID, "",
		time.Since(stepStart),
	)
	from, err := newRemoteRegion(first)
	if err != nil {
		return err
	}
	defer from.Close()
	to, err := newRemoteRegion(second)
	if err != nil {
		return err
	}
	defer to.Close()
	mapping, err := remote.ParseMapping(nil)
	if err != nil {
		return err
	}
	method, err := remote.NewNative(ctx, from, to, mapping)
	if err != nil {
		return err
	}
	stepStart = time.Now()
	if err := runDemoRows(ctx, method, input, output, from, to); err != nil {
		return err
	}
	d.printStep(
		fmt.Sprintf("Migrate all %d without exposing their plaintext", demoRows), second.ID, "",
		time.Since(stepStart),
	)
	stepStart = time.Now()
	if err := verifyDemoRows(ctx, method, input, output); err != nil {
		return err
	}
	d.printStep(
		"Verify that every migrated data key is unchanged", second.ID, "", time.Since(stepStart),
	)
	return nil
}

// generateRows writes a JSON lines file of new data keys from a region.
func (d *demo) generateRows(ctx context.Context, r *devregion.Region, path string) (err error) {
	c, err := connect(r, r.Nodes...)
	if err != nil {
		return err
	}
	defer c.Close()
	file, err := os.OpenFile(path, os.O_CREATE|os.O_WRONLY|os.O_EXCL, 0o600)
	if err != nil {
		return err
	}
	defer func() { err = errors.Join(err, file.Close()) }()
	rows := bufio.NewWriter(file)
	for i := range demoRows {
		request := kms.DataKeyRequest{KeyID: demoAlias, EncryptionContext: demoContext}
		generated, err := c.GenerateDataKeyWithoutPlaintext(ctx, request)
		if err != nil {
			return err
		}
		fmt.Fprintf(rows, `{"id":"%d","ciphertext":"%s","context":%s}`+"\n", i, generated.Ciphertext, demoContext)
	}
	return rows.Flush()
}

// newRemoteRegion returns the migration client for a dev region.
func newRemoteRegion(r *devregion.Region) (*remote.Region, error) {
	ca, err := bounded.ReadFile(r.CAFile, bounded.MaxConfigBytes)
	if err != nil {
		return nil, err
	}
	cfg := client.Config{AccessKeyID: devregion.AccessKeyID, Secret: crypto.Secret(devregion.AccessKeySecret), CA: ca}
	cfg.Endpoints = r.Endpoints()
	return remote.NewRegion(r.ID, cfg)
}

// demoFormat parses the demo's rows.
func demoFormat(r io.Reader) (rowfile.Format, error) {
	return rowfile.NewJSONLines(r, rowfile.DefaultColumns), nil
}

// runDemoRows migrates the rows in input to output, and fails unless exactly demoRows were moved.
func runDemoRows(ctx context.Context, method *remote.Native, input, output string, from, to *remote.Region) error {
	file, err := os.Open(input)
	if err != nil {
		return err
	}
	defer file.Close()
	last, err := migrate.Run(ctx, migrate.Config{
		Header:  journal.Header{Method: journal.MethodNative, From: from.ID, To: to.ID, Input: input, Output: output},
		Journal: output + ".journal", Store: migrate.NewFiles(file, output, demoFormat), Method: method,
		Tool: process.Version(), Regions: []migrate.TrafficSource{from, to},
	})
	if err == nil && (last.Rows != demoRows || last.Counts.Moved != demoRows) {
		err = fmt.Errorf("processed %d data keys, but moved %d", last.Rows, last.Counts.Moved)
	}
	return err
}

func verifyDemoRows(ctx context.Context, method *remote.Native, input, output string) error {
	var rows [2]rowfile.Format
	for i, path := range []string{input, output} {
		file, err := os.Open(path)
		if err != nil {
			return err
		}
		defer file.Close()
		rows[i], err = demoFormat(file)
		if err != nil {
			return err
		}
	}
	v, err := method.Verify(ctx, migrate.PairFormats(rows[0], rows[1]), func() bool { return true }, 2)
	if err == nil && v.Equal != demoRows {
		err = fmt.Errorf("compared %d data keys, but verified %d as unchanged", v.Rows, v.Equal)
	}
	return err
}
