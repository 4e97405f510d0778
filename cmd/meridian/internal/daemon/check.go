package daemon

import (
	"cmp"
	"context"
	"crypto/x509"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"syscall"

	"golang.org/x/sys/unix"

	"meridian/cluster/access"
	"meridian/cluster/membership/authority"
	clustertransport "meridian/cluster/membership/transport"
	"meridian/cluster/node"
	"meridian/cmd/meridian/internal/config"
	"meridian/store/bounded"
	"meridian/store/textfile"
)

// CheckFiles checks the certificates, secrets, keys, provider and data directory that the configuration names, without
// changing them. It returns all mistakes together as config.Problems.
func CheckFiles(l *config.Loaded) error {
	problems := certificateProblems(l)
	report := problemReporter(l, &problems)
	cfg := &l.Config
	if err := checkCA(cfg.Listen.API.TLS.CA); errors.Is(err, fs.ErrPermission) { // the node starts without this file
		report("listen.api.tls.ca", err)
	}
	report("access.root.secret", checkSecret(cfg.Access.Root.Secret))
	report("access.root.previous.secret", checkSecret(cfg.Access.Root.Previous.Secret))
	if cfg.Cluster.JoinSecret != "" {
		_, err := cfg.Cluster.JoinSecret.ReadJoinSecret()
		report("cluster.join_secret", err)
	}
	report("seal.path", checkRootKey(&cfg.Seal))
	report("seal.node_key", checkNodeKey(context.Background(), &cfg.Seal))
	report("node.data", checkDataDir(cfg.Node.Data))
	if len(cfg.Bootstrap.Voters) == 0 {
		report("bootstrap.voters", node.RequireLog(cfg.Node.Data))
	}
	if len(problems) > 0 {
		return problems
	}
	return nil
}

// checkSecret checks that the secret can be read and is acceptable. An empty reference passes.
func checkSecret(ref config.SecretRef) error {
	if ref == "" {
		return nil
	}
	secret, err := ref.Read(os.LookupEnv)
	defer secret.Wipe()
	return cmp.Or(err, access.CheckSecret(secret))
}

// problemReporter returns a function that appends a non-nil error to problems, along with the place where the setting
// at path was defined.
func problemReporter(l *config.Loaded, problems *config.Problems) func(path string, err error) {
	return func(path string, err error) {
		if err != nil {
			*problems = append(*problems, config.Problem{Where: l.Origin(path), Text: path + ": " + err.Error()})
		}
	}
}

// certificateProblems checks the API and cluster certificates that the configuration names. A certificate that the node
// renews by itself only has to be loadable.
func certificateProblems(l *config.Loaded) (problems config.Problems) {
	report := problemReporter(l, &problems)
	cfg := &l.Config
	if cfg.Listen.API.Address != "" {
		renewsAPI := authority.IsAutoRenewed(cfg.Node.Data, authority.API)
		report("listen.api.tls.cert", checkPair(cfg.Listen.API.TLS.Cert, cfg.Listen.API.TLS.Key, renewsAPI))
	}
	renews := authority.IsAutoRenewed(cfg.Node.Data, authority.Nodes)
	pairErr := checkPair(cfg.Listen.Cluster.TLS.Cert, cfg.Listen.Cluster.TLS.Key, renews)
	caErr := checkCA(cfg.Listen.Cluster.TLS.CA)
	report("listen.cluster.tls.cert", pairErr)
	report("listen.cluster.tls.ca", caErr)
	if pairErr == nil && caErr == nil && !renews {
		report("listen.cluster.tls.cert", clustertransport.CheckCertificate(clustertransport.Config{
			Region:   cfg.Region.ID,
			NodeID:   cfg.Node.ID,
			CertFile: cfg.Listen.Cluster.TLS.Cert,
			KeyFile:  cfg.Listen.Cluster.TLS.Key,
			CAFile:   cfg.Listen.Cluster.TLS.CA,
		}))
	}
	return problems
}

// checkPair checks that a certificate and its key can be loaded. An expired certificate is an error unless the node
// renews it by itself.
func checkPair(certFile, keyFile string, renews bool) error {
	pair, err := clustertransport.LoadPair(certFile, keyFile)
	if err != nil || renews {
		return err
	}
	return checkNotExpired(certFile, &pair)
}

// checkCA checks only that the file holds at least one PEM certificate, which need not be a CA's or unexpired.
func checkCA(path string) error {
	text, err := textfile.ReadFile(path, bounded.MaxConfigBytes)
	if err != nil {
		return err
	}
	if !x509.NewCertPool().AppendCertsFromPEM(text) {
		return fmt.Errorf("%s contains no PEM certificate", path)
	}
	return nil
}

// checkDataDir checks that path is a writable directory or, if it does not exist yet, that its nearest existing
// ancestor is.
func checkDataDir(path string) error {
	info, err := os.Stat(path)
	existing := path
	for errors.Is(err, fs.ErrNotExist) && existing != filepath.Dir(existing) {
		existing = filepath.Dir(existing)
		info, err = os.Stat(existing)
	}
	switch {
	case errors.Is(err, syscall.ENOTDIR):
		return fmt.Errorf("cannot create %s: %s is not a directory", path, filepath.Dir(existing))
	case err != nil:
		return err
	case !info.IsDir():
		return fmt.Errorf("%s is not a directory", existing)
	case unix.Access(existing, unix.W_OK|unix.X_OK) == nil:
		return nil
	case existing == path:
		return fmt.Errorf("%s is not writable by this user", path)
	}
	return fmt.Errorf("cannot create %s: %s is not writable by this user", path, existing)
}

// checkCertificates checks the configured certificates before the server waits for other nodes. Its error is not
// permanent, because the certificate may be renewed or the host's clock corrected.
func checkCertificates(l *config.Loaded) error {
	if problems := certificateProblems(l); len(problems) > 0 {
		return problems
	}
	return nil
}
