package external

import (
	"context"
	"crypto/tls"
	"crypto/x509"
	"errors"
	"fmt"
	"io/fs"
	"net"
	"net/http"
	"os"
	"path/filepath"
	"strconv"
	"strings"

	"meridian/store/bounded"
	"meridian/store/textfile"
)

// vaultVariable returns the value of BAO_SUFFIX or else VAULT_SUFFIX, as OpenBao's command line does, and its name.
func vaultVariable(suffix string) (name, value string) {
	for _, prefix := range []string{"BAO_", "VAULT_"} {
		name = prefix + suffix
		value = strings.TrimSpace(os.Getenv(name))
		if value != "" {
			break
		}
	}
	return name, value
}

// readVaultToken returns the token of the environment, or else that of `vault login`, and says where it is from. The
// token is empty if there is neither, because Vault Proxy can add its own.
func readVaultToken() (token, origin string, err error) {
	if name, token := vaultVariable("TOKEN"); token != "" {
		return token, "the token in " + name, nil
	}
	home, err := os.UserHomeDir()
	if err != nil {
		return "", "no token", nil
	}
	path := filepath.Join(home, ".vault-token")
	text, err := textfile.ReadFile(path, bounded.MaxConfigBytes)
	if errors.Is(err, fs.ErrNotExist) {
		return "", "no token", nil
	}
	return strings.TrimSpace(string(text)), "the token in " + path, err
}

// newVaultTransport returns a transport with the TLS and proxy settings of the environment.
func newVaultTransport(cfg Config) (*http.Transport, error) {
	name, value := vaultVariable("SKIP_VERIFY")
	if skips, _ := strconv.ParseBool(value); skips {
		cfg.Warn("%s is ignored, and Vault's certificate is checked. VAULT_CACERT names a private CA.", name)
	}
	roots, err := readVaultCAs()
	if err != nil {
		return nil, err
	}
	settings := &tls.Config{RootCAs: roots}
	_, settings.ServerName = vaultVariable("TLS_SERVER_NAME")
	certName, certFile := vaultVariable("CLIENT_CERT")
	keyName, keyFile := vaultVariable("CLIENT_KEY")
	if certFile != "" || keyFile != "" {
		certificate, err := tls.LoadX509KeyPair(certFile, keyFile)
		if err != nil {
			return nil, fmt.Errorf("%s and %s: %w", certName, keyName, err)
		}
		settings.Certificates = []tls.Certificate{certificate}
	}
	return &http.Transport{
		Proxy: http.ProxyFromEnvironment, TLSClientConfig: settings, MaxIdleConnsPerHost: maxIdleConnections,
	}, nil
}

// routeToVault checks an address, and returns the URL to call. For unix://PATH, it makes the transport dial the socket.
func routeToVault(cfg Config, transport *http.Transport, address string) (baseURL string, err error) {
	socket, isSocket := strings.CutPrefix(address, "unix://")
	if !isSocket || socket == "" {
		_, err := parseEndpoint(cfg, address)
		return address, err
	}
	transport.DialContext = func(ctx context.Context, _, _ string) (net.Conn, error) {
		return new(net.Dialer).DialContext(ctx, "unix", socket)
	}
	return "http://localhost", nil // which no proxy variable applies to
}

// readVaultCAs returns the CAs of the file or directory that the environment names, or nil for those of the host.
func readVaultCAs() (*x509.CertPool, error) {
	name, path := vaultVariable("CACERT")
	files := []string{path}
	if path == "" {
		name, path = vaultVariable("CAPATH")
		if path == "" {
			return nil, nil
		}
		entries, err := os.ReadDir(path)
		if err != nil {
			return nil, fmt.Errorf("%s: %w", name, err)
		}
		files = nil
		for _, entry := range entries {
			if !entry.IsDir() {
				files = append(files, filepath.Join(path, entry.Name()))
			}
		}
	}
	roots := x509.NewCertPool()
	found := false
	for _, file := range files {
		text, err := textfile.ReadFile(file, bounded.MaxConfigBytes)
		if err != nil {
			return nil, fmt.Errorf("%s: %w", name, err)
		}
		found = roots.AppendCertsFromPEM(text) || found
	}
	if !found {
		return nil, fmt.Errorf("%s: %s contains no PEM certificate", name, path)
	}
	return roots, nil
}
