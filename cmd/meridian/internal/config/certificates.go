package config

import (
	"bytes"
	"encoding/pem"
	"fmt"

	"meridian/store/bounded"
	"meridian/store/textfile"
)

// PEMCertificates returns each certificate in text as PEM. It skips other blocks, such as a private key.
func PEMCertificates(text []byte) (all [][]byte) {
	for block, rest := pem.Decode(text); block != nil; block, rest = pem.Decode(rest) {
		if block.Type == "CERTIFICATE" {
			all = append(all, pem.EncodeToMemory(block))
		}
	}
	return all
}

// ReadCertificates returns the certificates in a PEM file, without any private key that it also has.
func ReadCertificates(path string) (string, error) {
	text, err := textfile.ReadFile(path, bounded.MaxConfigBytes)
	if err != nil {
		return "", err
	}
	found := PEMCertificates(text)
	if len(found) == 0 {
		return "", fmt.Errorf("%s contains no PEM certificate", path)
	}
	return string(bytes.Join(found, nil)), nil
}
