//go:build measure

package measure

import (
	"encoding/base64"
	"fmt"
	"os"
	"os/exec"
	"strings"
	"syscall"
	"testing"
	"time"

	"meridian/cluster/api/client"
	"meridian/cluster/protocol"
	"meridian/cmd/meridian/tests/harness"
)

// BenchmarkSilentRegion reports the time that an unresponsive region of three nodes adds to a command, and to the first
// call of a Go client. The region's processes are frozen, so they accept TCP connections but finish no handshake.
func BenchmarkSilentRegion(b *testing.B) {
	measureSilentRegion(b, func(r *harness.Regions) {
		for _, n := range r.Layout.Regions[0].Nodes {
			r.Running[n].Signal(syscall.SIGSTOP)
		}
	})
}

// measureSilentRegion times the same calls before and after the given callback has made the first region of a pair
// unresponsive. It fails if the failover to the partner adds more than 2 s.
func measureSilentRegion(b *testing.B, silence func(*harness.Regions)) {
	const limit = 2 * time.Second
	r := harness.StartRegions(b, 2, 3)
	u := newUser(r)
	pairRegions(r)
	setPairEnv(b, u)
	waitUntilIdle(r)
	calls := map[string]func() error{
		"command": u.encryptWithCommand,
		"client":  u.encryptWithNewClient,
	}
	usual := map[string]float64{}
	for name, call := range calls {
		usual[name] = medianSeconds(b, call)
		b.ReportMetric(usual[name], name+"-usual-s")
	}
	silence(r)
	for name, call := range calls {
		added := medianSeconds(b, call) - usual[name]
		b.ReportMetric(added, name+"-added-s")
		if added > limit.Seconds() {
			b.Errorf("a silent region adds %.2f s to the %s; want at most %v", added, name, limit)
		}
	}
	b.ReportMetric(0, "ns/op")
}

// setPairEnv sets the variables with which a user calls its region and that region's partner.
func setPairEnv(b *testing.B, u *user) {
	home := u.regions.Layout.Regions[0]
	partner := u.regions.Layout.Regions[1]
	var cas []byte
	for _, region := range u.regions.Layout.Regions {
		ca, err := os.ReadFile(region.CAFile)
		if err != nil {
			b.Fatal(err)
		}
		cas = append(cas, ca...)
	}
	b.Setenv("MERIDIAN_CA", base64.StdEncoding.EncodeToString(cas))
	b.Setenv("MERIDIAN_ENDPOINT", strings.Join(home.Endpoints(), ","))
	b.Setenv(protocol.EnvPartnerEndpoint, strings.Join(partner.Endpoints(), ","))
	b.Setenv(protocol.EnvPair, home.ID+","+partner.ID)
	b.Setenv("ALIBABA_CLOUD_ACCESS_KEY_ID", u.accessKey.ID)
	b.Setenv("ALIBABA_CLOUD_ACCESS_KEY_SECRET", string(u.accessKey.Secret))
}

func (u *user) encryptWithCommand() error {
	out, err := exec.Command(harness.Binary, "encrypt", u.keyID, "hello").CombinedOutput()
	if err != nil {
		return fmt.Errorf("meridian encrypt: %w: %s", err, out)
	}
	return nil
}

func (u *user) encryptWithNewClient() error {
	cfg, err := client.ConfigFromEnv()
	if err != nil {
		return err
	}
	c, err := client.New(cfg)
	if err != nil {
		return err
	}
	defer c.Close()
	_, err = c.Encrypt(u.regions.T.Context(), client.EncryptRequest{KeyID: u.keyID, Plaintext: []byte("hello")})
	return err
}

// medianSeconds returns the median duration of three calls.
func medianSeconds(b *testing.B, call func() error) float64 {
	var seconds []float64
	for range 3 {
		began := time.Now()
		if err := call(); err != nil {
			b.Fatal(err)
		}
		seconds = append(seconds, time.Since(began).Seconds())
	}
	return median(seconds)
}
