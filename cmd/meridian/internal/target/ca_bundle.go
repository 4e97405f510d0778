package target

import (
	"slices"

	"meridian/store/bounded"
)

// systemBundles are the paths where operating systems keep their bundle of trusted CAs.
var systemBundles = []string{
	"/etc/ssl/certs/ca-certificates.crt", // Debian, Ubuntu, Alpine
	"/etc/pki/tls/certs/ca-bundle.crt",   // Fedora, RHEL
	"/etc/ssl/ca-bundle.pem",             // SUSE
	"/etc/ssl/cert.pem",                  // macOS, BSD
}

// TrustBundle returns the system's CAs, if it finds them, followed by ca. Variables such as SSL_CERT_FILE replace a
// client's trust store, so with ca alone the client could reach nothing but the region.
func TrustBundle(ca []byte) []byte {
	for _, path := range systemBundles {
		if system, err := bounded.ReadFile(path, bounded.MaxConfigBytes); err == nil {
			return slices.Concat(system, []byte("\n"), ca)
		}
	}
	return ca
}
