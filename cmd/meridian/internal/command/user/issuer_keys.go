package user

import (
	"encoding/json"
	"io"

	"github.com/spf13/cobra"

	"meridian/cmd/meridian/internal/cli"
	"meridian/cmd/meridian/internal/cli/clierr"
	"meridian/cmd/meridian/internal/config"
	"meridian/cmd/meridian/internal/kms"
	"meridian/store/bounded"
	"meridian/store/textfile"
)

const keySourceHelp = `The region polls a URL every minute, and when a token has an
unknown key. It skips keys that it cannot use, and the command fails if none is
left. Keys from --jwks never change by themselves: upload a new key before the
issuer uses it.`

// keySourceFlags hold the flags that say where the region gets an issuer's public keys.
type keySourceFlags struct {
	file, url, caFile string
	discover          bool
}

// addTo declares all flags but --discover.
func (f *keySourceFlags) addTo(c *cobra.Command) {
	c.Flags().StringVar(&f.file, "jwks", "", "`FILE` with the public keys as a JSON Web Key Set, - for stdin")
	c.Flags().StringVar(&f.url, "jwks-url", "", "https `URL` of a JSON Web Key Set for the region to poll")
	c.Flags().StringVar(&f.caFile, "jwks-ca", "",
		"PEM `FILE` of the CA to trust for polling (default: the nodes' system CAs)")
	cli.OnlyOnce(c, "jwks", "jwks-url", "jwks-ca")
}

// read validates the flags and reads their files.
func (f *keySourceFlags) read(stdin io.Reader) (source kms.KeySource, err error) {
	switch {
	case f.file != "" && f.url != "":
		return source, clierr.UsageError("--jwks and --jwks-url cannot be used together")
	case f.discover && f.file+f.url != "":
		return source, clierr.UsageError("--discover cannot be used with --jwks or --jwks-url")
	case !f.discover && f.file+f.url == "":
		return source, clierr.UsageError("pass --jwks FILE, --jwks-url URL or --discover")
	case f.file != "" && f.caFile != "":
		return source, clierr.UsageError("--jwks-ca is for keys that the region polls, and cannot be used with --jwks")
	case f.file != "":
		source.Keys, err = readKeySet(f.file, stdin)
		return source, err
	}
	source = kms.KeySource{KeysURL: f.url, Discover: f.discover}
	if f.caFile != "" {
		if source.CA, err = config.ReadCertificates(f.caFile); err != nil {
			return source, clierr.UsageError("--jwks-ca: %w", err)
		}
	}
	return source, nil
}

// readKeySet returns the JSON Web Key Set in a file, or in stdin if path is "-". It checks the form first, so that a
// private key that was named by mistake does not leave this host.
func readKeySet(path string, stdin io.Reader) (string, error) {
	var text []byte
	var err error
	if path == "-" {
		path = "stdin"
		text, err = textfile.Read(stdin, path, bounded.MaxConfigBytes)
	} else {
		text, err = textfile.ReadFile(path, bounded.MaxConfigBytes)
	}
	if err != nil {
		return "", clierr.UsageError("--jwks: %w", err)
	}
	var set struct{ Keys []json.RawMessage }
	if json.Unmarshal(text, &set) != nil || set.Keys == nil {
		return "", clierr.UsageError(`--jwks: %s is not a JSON Web Key Set, which has the form {"keys": [{...}]}`, path)
	}
	for _, key := range set.Keys {
		var k struct{ D, K string }
		_ = json.Unmarshal(key, &k) // the region reports a malformed key
		if k.D != "" || k.K != "" {
			return "", clierr.UsageError("--jwks: %s contains a secret key: pass only public keys", path)
		}
	}
	return string(text), nil
}
