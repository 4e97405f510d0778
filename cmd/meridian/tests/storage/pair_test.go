//go:build faults

package storage

import (
	"context"
	"crypto/tls"
	"crypto/x509"
	"net"
	"net/http"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"runtime"
	"slices"
	"strings"
	"sync"
	"syscall"
	"testing"
	"time"

	"github.com/aws/aws-sdk-go-v2/aws"
	"github.com/aws/aws-sdk-go-v2/aws/ratelimit"
	"github.com/aws/aws-sdk-go-v2/aws/retry"
	"github.com/aws/aws-sdk-go-v2/service/kms"

	"meridian/cmd/meridian/tests/harness"
	"meridian/store/storetest/must"
)

// These are the names in haproxy.cfg and docs/operations/one-name.md.
const (
	firstRegion  = "cn-hangzhou-self"
	secondRegion = "cn-shanghai-self"
	sharedName   = "kms.example.internal"
)

// pair pairs two regions with the commands of docs/operations/second-region.md, and waits until /readyz/pair succeeds
// on all nodes.
func pair(t *testing.T, first, second *region) {
	for _, command := range []string{"region pair - --dry-run", "region pair -"} {
		description, err := second.nodes[0].meridian("region", "describe", "--with-access-key")
		must.OK(t, err)
		n := first.nodes[0]
		pipe := n.command("sh", "-c", `printf %s "$0" | "$@"`, description)
		_, err = harness.RunContext(t.Context(), pipe, n.Node, strings.Fields(command)...)
		must.OK(t, err)
	}
	for _, n := range slices.Concat(first.nodes, second.nodes) {
		must.OK(t, eventually(func() error {
			_, err := n.get("/readyz/pair")
			return err
		}))
	}
	awaitReadyPair(first)
}

func awaitReadyPair(r *region) {
	must.OK(r.t, eventually(func() error {
		_, err := r.nodes[0].meridian("status", "--check")
		return err
	}))
}

// Two regions can be paired, and replicate large keys, when the path between them silently drops packets
// above 1,280 bytes.
func TestPairOverSmallMTU(t *testing.T) {
	t.Parallel()
	first := newRegion(t, firstRegion, fault{})
	second := newRegion(t, secondRegion, fault{})
	for _, n := range first.nodes {
		t.Cleanup(limitPaths(n, second.nodes, 1280))
	}
	pair(t, first, second)
	for home, partner := range map[*region]*region{first: second, second: first} {
		for i, n := range home.nodes {
			large, err := n.write()
			must.OK(t, err)
			must.OK(t, eventually(func() error { return partner.nodes[i].callOnKey("DescribeKey", large) }))
			k := n.newKey()
			must.OK(t, eventually(func() error { return partner.nodes[i].decrypt(k) }))
		}
		awaitReadyPair(home)
	}
}

// When all disks of one region freeze, HAProxy with the shipped configuration moves an AWS SDK client to the partner
// region within 15 seconds.
func TestBalancerLeavesFrozenRegion(t *testing.T) {
	const limit = 15 * time.Second
	t.Parallel()
	balancer := newHost(t, newSubnet()+"11")
	flags := []string{
		"--set", "listen.names=[" + sharedName + "]",
		"--set", "listen.api.proxies=[" + balancer.address + "/32]",
		"--set", "aws.enabled=true",
	}
	first := newRegion(t, firstRegion, frozen, flags...)
	second := newRegion(t, secondRegion, fault{}, flags...)
	pair(t, first, second)
	k := first.nodes[0].newKey()
	settings, err := first.nodes[0].meridian("user", "create", "app", "--key", k.id, "--allow", "encrypt,decrypt", "--aws")
	must.OK(t, err)
	awaitReadyPair(first)
	startHAProxy(t, balancer, first, second)

	// This client trusts only the first region's CA, so Encrypt succeeds only if HAProxy sends it to that region.
	sdk := newSDK(balancer, settings, first.ca)
	const plaintext = "hello"
	encrypted, err := sdk.Encrypt(t.Context(), &kms.EncryptInput{KeyId: &k.id, Plaintext: []byte(plaintext)})
	must.OK(t, err)
	sdk = newSDK(balancer, settings, slices.Concat(first.ca, second.ca))
	decrypt := func(ctx context.Context) error {
		out, err := sdk.Decrypt(ctx, &kms.DecryptInput{CiphertextBlob: encrypted.CiphertextBlob})
		if err == nil && string(out.Plaintext) != plaintext {
			t.Errorf("the SDK decrypted %q, want %q", out.Plaintext, plaintext)
		}
		return err
	}
	must.OK(t, decrypt(t.Context()))

	// Freeze the first region, and measure the longest time without a successful Decrypt through HAProxy.
	l := startLoad(first, k)
	thaw := frozen.apply(first, first.nodes)
	began := time.Now()
	// Start a new call every second, even if earlier ones are still retrying. The result then does not depend on the
	// SDK's random backoff.
	l.Every(time.Second, func() {
		l.Go(func() {
			l.record(first.nodes[0], "SDK", func() error { return decrypt(l.Ctx) })
		})
	})
	time.Sleep(recoveryLimit)
	gap := l.longestGap("SDK", since(began))
	thaw()
	l.Stop()
	t.Logf("summary: frozen region behind HAProxy: Decrypt gap %v", gap)
	if gap > limit {
		t.Errorf("the SDK did not decrypt for %v; want at most %v", gap, limit)
	}
	if l.recovers("CreateKey", began) {
		t.Error("the frozen region accepted writes")
	}
	l.checkReadiness()
}

// startHAProxy runs HAProxy on the given host with deploy/haproxy/haproxy.cfg. It puts the two regions' addresses into
// that configuration, and removes the settings that need particular paths or users on the machine.
func startHAProxy(t *testing.T, h host, first, second *region) {
	shipped, err := os.ReadFile("../../../../deploy/haproxy/haproxy.cfg")
	must.OK(t, err)
	config := strings.NewReplacer("10.0.1.", first.subnet, "10.0.2.", second.subnet).Replace(string(shipped))
	config = regexp.MustCompile(`(?m)^ +(log|chroot|user|group|stats socket) .*`).ReplaceAllString(config, "")
	path := filepath.Join(t.TempDir(), "haproxy.cfg")
	must.OK(t, os.WriteFile(path, []byte(config), 0o600))
	line := h.command("haproxy", "-db", "-n", "100", "-f", path)
	c := exec.CommandContext(t.Context(), line[0], line[1:]...)
	c.Stderr = t.Output()
	c.SysProcAttr = &syscall.SysProcAttr{Pdeathsig: syscall.SIGKILL}
	var running sync.WaitGroup
	running.Go(func() {
		runtime.LockOSThread() // Linux sends Pdeathsig when the thread that started HAProxy exits.
		if err := c.Run(); t.Context().Err() == nil {
			t.Errorf("HAProxy has exited: %v", err)
		}
	})
	t.Cleanup(running.Wait)
	must.OK(t, eventually(func() error {
		conn, err := net.Dial("tcp", h.address+":9410")
		if err != nil {
			return err
		}
		return conn.Close()
	}))
}

// newSDK returns an AWS SDK client that connects to the balancer, with the timeout and retries that the manual
// recommends. settings is the output of "meridian user create --aws", which contains the access key.
func newSDK(balancer host, settings string, ca []byte) *kms.Client {
	setting := func(name string) string {
		_, rest, _ := strings.Cut(settings, name+"=")
		value, _, _ := strings.Cut(rest, "\n")
		return value
	}
	roots := x509.NewCertPool()
	roots.AppendCertsFromPEM(ca)
	dial := func(ctx context.Context, network, _ string) (net.Conn, error) {
		return new(net.Dialer).DialContext(ctx, network, balancer.address+":9410")
	}
	return kms.New(kms.Options{
		Region:       firstRegion,
		BaseEndpoint: aws.String("https://" + sharedName + ":9410"),
		Credentials: aws.CredentialsProviderFunc(func(context.Context) (aws.Credentials, error) {
			return aws.Credentials{
				AccessKeyID:     setting("AWS_ACCESS_KEY_ID"),
				SecretAccessKey: setting("AWS_SECRET_ACCESS_KEY"),
			}, nil
		}),
		HTTPClient: &http.Client{
			Timeout:   2 * time.Second,
			Transport: &http.Transport{TLSClientConfig: &tls.Config{RootCAs: roots}, DialContext: dial},
		},
		Retryer: retry.NewStandard(func(o *retry.StandardOptions) {
			o.MaxAttempts = 8
			o.RateLimiter = ratelimit.None
		}),
	})
}
