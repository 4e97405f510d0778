//go:build measure

package measure

import (
	"bufio"
	"crypto/ecdsa"
	"crypto/elliptic"
	"crypto/rand"
	"crypto/tls"
	"crypto/x509"
	"encoding/json"
	"encoding/pem"
	"flag"
	"fmt"
	"io"
	"net"
	"net/http"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"meridian/cmd/meridian/internal/cli/clitest"
	"meridian/cmd/meridian/internal/devregion"
	"meridian/cmd/meridian/internal/loadgen"
)

var vaultGOGC = flag.String("vault.gogc", "400", "GOGC of Vault, whose own default of 100 costs it more CPU")

// vaultGODEBUG is a value of GODEBUG that keeps the Go runtime's monitor thread from polling, which saves a moderately
// loaded server some CPU. Meridian tunes its own runtime in this way, so Vault gets the same advantage.
const vaultGODEBUG = "schedtrace=2147483647"

// vaultConfig is the format string of Vault's configuration. Its arguments are the storage settings, the addresses of
// the API and the cluster port, and further listeners.
// It switches off telemetry and license reporting.
const vaultConfig = `
%s
listener "tcp" {
  address         = %q
  cluster_address = %q
  tls_disable     = true
}
%s
disable_mlock = true
telemetry {
  prometheus_retention_time = "0s"
  usage_gauge_period        = "none"
}
reporting {
  license { enabled = false }
}
`

// vaultTLSListener is the format string of a TLS listener. Its arguments are the address, that of its cluster port, and
// the paths of the certificate and its key.
const vaultTLSListener = `
listener "tcp" {
  address         = %q
  cluster_address = %q
  tls_cert_file   = %q
  tls_key_file    = %q
}
`

const vaultPolicy = `
path "transit/encrypt/application" { capabilities = ["update"] }
path "transit/decrypt/application" { capabilities = ["update"] }
path "transit/sign/*" { capabilities = ["update"] }
path "transit/hmac/*" { capabilities = ["update"] }
`

// vaultServer is a running Vault with a transit key and a file audit device.
type vaultServer struct {
	t              testing.TB
	dir            string
	address        string
	secure         loadgen.Endpoint // the listener with TLS
	clusterAddress string
	tlsListener    string // the configuration of the listener with TLS
	pid            int
	token          string // after prepareTransit, a token that has only vaultPolicy
	version        string
	auditLog       string
}

// startVault runs the vault binary from PATH until the test ends. The storage backend is "file", or "inmem" as in dev
// mode. For each of the given key types, it creates a transit key whose name is that type.
func startVault(t testing.TB, storage string, keyTypes ...string) *vaultServer {
	t.Helper()
	v := newVaultServer(t)
	v.launch(fmt.Sprintf("storage %q { path = %q }", storage, filepath.Join(v.dir, "data")))
	v.initialize()
	v.prepareTransit(keyTypes...)
	return v
}

// newVaultServer chooses a server's directory and addresses, and does not start it.
func newVaultServer(t testing.TB) *vaultServer {
	t.Helper()
	dir := t.TempDir()
	v := &vaultServer{t: t, dir: dir, auditLog: filepath.Join(dir, "audit.log")}
	addresses := v.freeAddresses(4)
	v.address = addresses[0]
	v.clusterAddress = addresses[1]
	v.tlsListener = v.prepareTLS(addresses[2], addresses[3])
	return v
}

// initialize initializes and unseals a new server, makes the root token its token, and returns the unseal key.
func (v *vaultServer) initialize() string {
	v.t.Helper()
	var secrets struct {
		Keys      []string
		RootToken string `json:"root_token"`
	}
	v.call("sys/init", map[string]int{"secret_shares": 1, "secret_threshold": 1}, &secrets)
	var status struct{ Version string }
	v.call("sys/unseal", map[string]string{"key": secrets.Keys[0]}, &status)
	v.version = status.Version
	v.token = secrets.RootToken
	return secrets.Keys[0]
}

// prepareTransit creates the transit keys, the audit device, and the caller's policy and token.
func (v *vaultServer) prepareTransit(keyTypes ...string) {
	v.t.Helper()
	v.call("sys/mounts/transit", map[string]string{"type": "transit"}, nil)
	v.call("transit/keys/application", map[string]string{"type": "aes256-gcm96"}, nil)
	for _, keyType := range keyTypes {
		v.call("transit/keys/"+keyType, map[string]string{"type": keyType}, nil)
	}
	v.call("sys/policies/acl/application", map[string]string{"policy": vaultPolicy}, nil)
	v.call("sys/audit/file", map[string]any{"type": "file", "options": map[string]string{"file_path": v.auditLog}}, nil)
	var created struct {
		Auth struct {
			ClientToken string `json:"client_token"`
		}
	}
	v.call("auth/token/create",
		map[string]any{"policies": []string{"application"}, "no_default_policy": true}, &created)
	v.token = created.Auth.ClientToken
}

// launch starts the process with the given storage settings, and returns when Vault reports that it listens.
func (v *vaultServer) launch(storage string) {
	v.t.Helper()
	configFile := filepath.Join(v.dir, "vault.hcl")
	config := fmt.Appendf(nil, vaultConfig, storage, v.address, v.clusterAddress, v.tlsListener)
	v.check(os.WriteFile(configFile, config, 0o600))
	log, err := os.Create(filepath.Join(v.dir, "vault.log"))
	v.check(err)
	defer log.Close()

	cmd := exec.CommandContext(v.t.Context(), "vault", "server", "-config", configFile)
	// Vault inherits none of the user's settings or credentials, and does not check for updates.
	cmd.Env = []string{"HOME=" + v.dir, "CHECKPOINT_DISABLE=1", "GODEBUG=" + vaultGODEBUG, "GOGC=" + *vaultGOGC}
	cmd.Stdout = log
	cmd.Stderr = log
	v.check(cmd.Start())
	v.pid = cmd.Process.Pid
	exited := make(chan struct{})
	go func() {
		defer close(exited)
		// The error is ignored: the test kills Vault at its end, and an earlier exit shows up as failed calls.
		_ = cmd.Wait()
	}()
	v.t.Cleanup(func() { <-exited })

	output := func() string {
		text, err := os.ReadFile(log.Name())
		v.check(err)
		return string(text)
	}
	started := func() bool { return strings.Contains(output(), "Vault server started") }
	clitest.Eventually(func() bool {
		select {
		case <-exited:
			return true
		default:
			return started()
		}
	})
	if !started() {
		v.t.Fatalf("Vault did not start:\n%s", output())
	}
}

// freeAddresses returns distinct loopback addresses on which nothing listens.
func (v *vaultServer) freeAddresses(count int) (addresses []string) {
	v.t.Helper()
	ports, reserved, err := devregion.ChoosePorts(0, count)
	v.check(err)
	v.t.Cleanup(reserved.Close)
	for _, port := range ports {
		addresses = append(addresses, fmt.Sprint("127.0.0.1:", port))
	}
	return addresses
}

// prepareTLS writes a self-signed certificate, sets v.secure, and returns the configuration of that listener.
func (v *vaultServer) prepareTLS(address, clusterAddress string) string {
	v.t.Helper()
	key, err := ecdsa.GenerateKey(elliptic.P256(), rand.Reader)
	v.check(err)
	template := &x509.Certificate{IPAddresses: []net.IP{net.IPv4(127, 0, 0, 1)}, NotAfter: time.Now().Add(24 * time.Hour)}
	certDER, err := x509.CreateCertificate(rand.Reader, template, template, key.Public(), key)
	v.check(err)
	keyDER, err := x509.MarshalPKCS8PrivateKey(key)
	v.check(err)
	cert := pem.EncodeToMemory(&pem.Block{Type: "CERTIFICATE", Bytes: certDER})
	certFile := filepath.Join(v.dir, "tls.crt")
	keyFile := filepath.Join(v.dir, "tls.key")
	v.check(os.WriteFile(certFile, cert, 0o600))
	v.check(os.WriteFile(keyFile, pem.EncodeToMemory(&pem.Block{Type: "PRIVATE KEY", Bytes: keyDER}), 0o600))
	roots := x509.NewCertPool()
	roots.AppendCertsFromPEM(cert)
	v.secure = loadgen.Endpoint{Address: address, TLS: &tls.Config{RootCAs: roots}}
	return fmt.Sprintf(vaultTLSListener, address, clusterAddress, certFile, keyFile)
}

// request returns the wire bytes of a request with a JSON body.
func (v *vaultServer) request(path string, body any) []byte {
	v.t.Helper()
	text, err := json.Marshal(body)
	v.check(err)
	return fmt.Appendf(nil, "POST /v1/%s HTTP/1.1\r\nHost: %s\r\nX-Vault-Token: %s\r\n"+
		"Content-Type: application/json\r\nContent-Length: %d\r\n\r\n%s", path, v.address, v.token, len(text), text)
}

// call sends a request that must succeed, and decodes the response into result unless that is nil.
func (v *vaultServer) call(path string, body, result any) {
	v.t.Helper()
	conn, err := net.Dial("tcp", v.address)
	v.check(err)
	defer conn.Close()
	v.check(conn.SetDeadline(time.Now().Add(clitest.Timeout)))
	_, err = conn.Write(v.request(path, body))
	v.check(err)
	response, err := http.ReadResponse(bufio.NewReader(conn), nil)
	v.check(err)
	text, err := io.ReadAll(response.Body)
	v.check(err)
	if response.StatusCode != http.StatusOK && response.StatusCode != http.StatusNoContent {
		v.t.Fatalf("Vault: %s returned %s: %s; want status 200 or 204", path, response.Status, text)
	}
	if result != nil {
		v.check(json.Unmarshal(text, result))
	}
}

func (v *vaultServer) check(err error) {
	v.t.Helper()
	if err != nil {
		v.t.Fatal("Vault: ", err)
	}
}

// emptyAuditLog checks that Vault has audited the calls so far, and frees the disk space of their records.
func (v *vaultServer) emptyAuditLog() {
	v.t.Helper()
	info, err := os.Stat(v.auditLog)
	v.check(err)
	if info.Size() == 0 {
		v.t.Fatal("Vault wrote no audit records")
	}
	v.check(os.Truncate(v.auditLog, 0))
}
