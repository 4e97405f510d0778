package main

import (
	"io"

	cdx "github.com/CycloneDX/cyclonedx-go"
	"github.com/CycloneDX/cyclonedx-gomod/pkg/generate/bin"
	"github.com/rs/zerolog"
)

// writeBOM writes a CycloneDX bill of materials with the binary's modules and its version of Go. It has no timestamp
// or serial number, so it is reproducible.
func writeBOM(w io.Writer, b *build) error {
	generator, err := bin.NewGenerator(b.path,
		bin.WithIncludeStdlib(true),
		bin.WithVersionOverride("v"+b.release),
		bin.WithShortPURLS(true), // Long ones would name this machine's platform, and not the binary's.
		bin.WithLogger(zerolog.Nop()),
	)
	if err != nil {
		return err
	}
	bom, err := generator.Generate()
	if err != nil {
		return err
	}
	return cdx.NewBOMEncoder(w, cdx.BOMFileFormatJSON).SetPretty(true).Encode(bom)
}
