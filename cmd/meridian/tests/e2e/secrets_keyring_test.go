//go:build e2e

package e2e

import (
	"bytes"
	stdcrypto "crypto"
	"crypto/hkdf"
	"crypto/sha256"
	"crypto/tls"
	"crypto/x509"
	"encoding/base64"
	"encoding/json"
	"encoding/pem"
	"errors"
	"fmt"
	"io"
	"net"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"meridian/cluster/backup"
	"meridian/cluster/membership/join"
	"meridian/cluster/membership/transport"
	"meridian/cmd/meridian/internal/devregion"
	"meridian/cmd/meridian/tests/harness"
	"meridian/crypto"
	"meridian/store/seal"
)

// No secret that protects the keyring may appear in any file, command output, metric or status, or in the traffic of a
// node that joins. The test searches for these secrets after a node has joined, the keyring has been rotated, and the
// recovery key has been replaced.
//
// The secrets are each node's own key, the recovery keys, the keys derived from both kinds, each key-encryption key
// (KEK), and the region secret. The one exception is the new node's authentication key, which its join request has to
// carry.
func TestNoKeyOfTheKeyringLeaks(t *testing.T) {
	if testing.Short() {
		t.Skip("slow and sequential")
	}
	t.Parallel()
	offline := t.TempDir()
	firstKey := filepath.Join(offline, "first.key")
	secondKey := filepath.Join(offline, "second.key")
	h := harness.PrepareHosts(t, 1, 2, "log.level=debug")
	h.Init("--recovery-key", firstKey)
	founder := h.Region.Nodes[0]
	var printed strings.Builder
	run := func(args ...string) { printed.WriteString(h.MustRun(founder, args...)) }
	var secrets []secret
	addKEKs := func(key string) {
		path := filepath.Join(h.Dir, fmt.Sprint(len(secrets), ".backup"))
		run("backup", "save", path)
		secrets = append(secrets, keyringSecrets(t, path, key)...)
	}

	request, response := joinThroughProxy(t, h)
	addKEKs(firstKey)
	run("seal", "rotate")
	addKEKs(firstKey)
	run("seal", "keygen", secondKey)
	run("seal", "add", "second", secondKey, "--holder", firstKey)
	run("seal", "remove", "recovery", "--keep", secondKey, "--yes", "--reason", "test") // rotates the keyring again
	addKEKs(secondKey)
	run("seal", "status", "--output", "json")
	run("cluster", "status", "--output", "json")
	run("audit", "search", "--all", "--output", "jsonl")
	for _, n := range h.Region.Nodes {
		for _, path := range []string{"/metrics", "/status", "/readyz"} {
			_, text := h.Get(n, path)
			printed.WriteString(text)
		}
	}
	h.Stop(h.Region.Nodes...)
	wantInAuditLog(t, h.Region, `"action":"SetKeyring"`, `"action":"AddKeyHolder"`, `"action":"RemoveKeyHolder"`)

	for _, path := range []string{firstKey, secondKey} {
		secrets = append(secrets, holderSecrets(t, "a recovery key", readKeyFile(t, path))...)
	}
	for _, n := range h.Region.Nodes {
		keys := h.Providers[n].Keys()
		if len(keys) < 5 {
			t.Errorf("%s has had %d keys, want the first and two for each rotation", n.ID, len(keys))
		}
		for _, key := range keys {
			secrets = append(secrets, holderSecrets(t, "a node key of "+n.ID, key)...)
		}
	}

	var inRequest []string
	for _, s := range secrets {
		if len(s.findIn(request)) > 0 {
			inRequest = append(inRequest, s.name)
		}
		places := map[string]string{"the response to a join": string(response), "an output": printed.String()}
		for place, text := range places {
			if forms := s.findIn([]byte(text)); len(forms) > 0 {
				t.Errorf("%s holds %s (%s)", place, s.name, strings.Join(forms, ", "))
			}
		}
	}
	want := "the authentication key of a node key of " + h.Region.Nodes[1].ID
	if !slices.Equal(inRequest, []string{want}) {
		t.Errorf("the request to join holds %q, want only %s", inRequest, want)
	}
	if files := searchFiles(t, h.Dir, secrets, func(string) bool { return false }); files < 20 {
		t.Errorf("only %d files were searched; want at least 20", files)
	}
}

func readKeyFile(t *testing.T, path string) []byte {
	t.Helper()
	text, err := os.ReadFile(path)
	if err != nil {
		t.Fatal(err)
	}
	_, rest, _ := strings.Cut(string(text), "\nkey: ")
	encoded, _, _ := strings.Cut(rest, "\n")
	key, err := base64.StdEncoding.DecodeString(encoded)
	if err != nil || len(key) != crypto.KeyBytes {
		t.Fatalf("%s has a key of %d bytes: %v; want crypto.KeyBytes and no error", path, len(key), err)
	}
	return key
}

// holderSecrets returns a node key or recovery key, and the two secrets that are derived from it.
func holderSecrets(t *testing.T, name string, key []byte) []secret {
	t.Helper()
	secrets := []secret{newSecret(name, key)}
	for part, info := range map[string]string{
		"authentication key": "meridian/holder/auth/1",
		"private key":        "meridian/holder/hpke/1",
	} {
		derived, err := hkdf.Key(sha256.New, key, nil, info, crypto.KeyBytes)
		if err != nil {
			t.Fatal(err)
		}
		secrets = append(secrets, newSecret("the "+part+" of "+name, derived))
	}
	return secrets
}

// keyringSecrets returns two secrets from a backup's keyring: the region secret, from which other keys are derived, and
// the current key-encryption key (KEK).
func keyringSecrets(t *testing.T, path, keyFile string) []secret {
	t.Helper()
	text, err := os.ReadFile(path)
	if err != nil {
		t.Fatal(err)
	}
	r, err := backup.NewReader(t.Context(), bytes.NewReader(text))
	if err != nil {
		t.Fatal(err)
	}
	keyring, err := r.OpenKeyring(t.Context(), seal.Path(keyFile))
	if err != nil {
		t.Fatal(err)
	}
	defer keyring.Close()
	encoded, ok := bytes.CutPrefix(keyring.Marshal(), []byte("meridian/keyring/2\n"))
	if !ok {
		t.Fatal("the keyring has no region secret")
	}
	return []secret{
		newSecret("the region secret", encoded[:crypto.KeyBytes]),
		newSecret("a KEK", encoded[len(encoded)-crypto.KeyBytes:]),
	}
}

// joinThroughProxy adds a host to the region, and returns the decrypted request and response of its join. The proxy can
// read them because it has the TLS keys of both sides.
func joinThroughProxy(t *testing.T, h *harness.Hosts) (request, response []byte) {
	t.Helper()
	member := h.Region.Nodes[0]
	memberFiles := filepath.Join(harness.HostDir(member), member.ID+"-node")
	chain, errChain := os.ReadFile(memberFiles + ".crt")
	ca, errCA := os.ReadFile(filepath.Join(harness.HostDir(member), "nodes.crt"))
	key, errKey := os.ReadFile(memberFiles + ".key")
	pair, err := tls.X509KeyPair(slices.Concat(chain, ca), key)
	if err := errors.Join(errChain, errCA, errKey, err); err != nil {
		t.Fatal(err)
	}
	config := &tls.Config{Certificates: []tls.Certificate{pair}, NextProtos: []string{transport.ProtocolJoin}}
	listener, err := tls.Listen("tcp", "127.0.0.1:0", config)
	if err != nil {
		t.Fatal(err)
	}
	defer listener.Close()
	joinerKey := filepath.Join(harness.HostDir(h.Spare[0]), "unfinished", "node.key")
	var sent, received bytes.Buffer
	relayed := make(chan error, 1)
	go func() {
		for {
			conn, err := listener.Accept()
			if err == nil {
				err = relayJoin(conn, joinerKey, member, &sent, &received)
			}
			if err != nil {
				relayed <- err
				return
			}
		}
	}()
	h.Join(h.Token(), "--via", listener.Addr().String())
	listener.Close()
	if err := <-relayed; !errors.Is(err, net.ErrClosed) {
		t.Fatalf("the error is %v; want net.ErrClosed", err)
	}
	if !bytes.Contains(received.Bytes(), []byte(`"node_key_added":true`)) {
		t.Fatal("the proxy has not seen a join with a node key")
	}
	return sent.Bytes(), received.Bytes()
}

// relayJoin passes one join request to a node of the region, and passes the response back.
func relayJoin(joiner net.Conn, joinerKeyFile string, member *devregion.Node, sent, received io.Writer) error {
	defer joiner.Close()
	text, err := os.ReadFile(joinerKeyFile)
	block, _ := pem.Decode(text)
	if block == nil {
		return fmt.Errorf("%s has no key: %v", joinerKeyFile, err)
	}
	key, err := x509.ParsePKCS8PrivateKey(block.Bytes)
	if err != nil {
		return err
	}
	certificate, err := join.SelfSigned(key.(stdcrypto.Signer))
	if err != nil {
		return err
	}
	upstream, err := tls.Dial("tcp", member.Cluster, &tls.Config{
		Certificates:       []tls.Certificate{certificate},
		NextProtos:         []string{transport.ProtocolJoin},
		InsecureSkipVerify: true, // a node's certificate has no host name
	})
	if err != nil {
		return err
	}
	defer upstream.Close()
	relay := func(from io.Reader, to ...io.Writer) error {
		var message json.RawMessage
		if err := json.NewDecoder(from).Decode(&message); err != nil {
			return err
		}
		return json.NewEncoder(io.MultiWriter(to...)).Encode(message)
	}
	if err := relay(joiner, sent, upstream); err != nil {
		return err
	}
	return relay(upstream, received, joiner)
}
