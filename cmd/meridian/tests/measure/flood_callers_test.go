//go:build measure

package measure

import (
	"bufio"
	"context"
	"errors"
	"fmt"
	"io"
	"net"
	"net/http"
	"regexp"
	"strings"
	"sync"
	"time"

	"meridian/cluster/api/client"
	"meridian/cmd/meridian/internal/cli/clitest"
	"meridian/cmd/meridian/internal/devregion"
	"meridian/cmd/meridian/internal/loadgen"
)

const (
	usualAddress  = "127.0.0.1" // of package client
	honestAddress = "127.0.0.4"
	floodAddress  = "127.0.0.2"
	proxyAddress  = "127.0.0.3"
)

// dial connects from an address, or in its name if the node is behind a proxy.
func (f *flooded) dial(ctx context.Context, from, to string) (*net.TCPConn, error) {
	header := ""
	if f.proxied {
		from, header = proxyAddress, "PROXY TCP4 "+from+" 127.0.0.1 1024 443\r\n"
	}
	c, err := (&net.Dialer{LocalAddr: &net.TCPAddr{IP: net.ParseIP(from)}}).DialContext(ctx, "tcp", to)
	if err != nil {
		return nil, err
	}
	tcp := c.(*net.TCPConn)
	_, err = io.WriteString(c, header)
	if err = errors.Join(err, tcp.SetLinger(0)); err != nil { // ports are free again at once
		return nil, errors.Join(err, c.Close())
	}
	return tcp, nil
}

// habit is how an honest caller asks: by V3 in the body unless by V1 in the query.
type habit struct{ HTTP2, Reconnects, Query, UsualAddress bool }

type question struct {
	action string
	params map[string]string
	rows   []byte
	items  int // of a batch action; all must succeed
}

func (f *flooded) encryption(bytes int) question {
	return question{action: "Encrypt", params: map[string]string{"KeyId": f.key, "Plaintext": loadgen.RandomBase64(bytes)}}
}

// honest is a caller that never tries again.
type honest struct {
	habit
	signer    *client.Client
	transport *http.Transport
}

func (f *flooded) honest(h habit) *honest {
	signature := client.V3
	if h.Query {
		signature = client.V1
	}
	from := honestAddress
	if h.UsualAddress {
		from = usualAddress
	}
	signer, cfg := f.clientOf(devregion.AccessKeyID, signature)
	trust, err := cfg.TLS()
	f.check(err)
	var protocols http.Protocols
	protocols.SetHTTP1(!h.HTTP2) // A node chooses HTTP/2 only if the client offers nothing else.
	protocols.SetHTTP2(true)
	transport := &http.Transport{
		TLSClientConfig: trust, Protocols: &protocols, DisableKeepAlives: h.Reconnects, MaxIdleConnsPerHost: floodSize,
		DialContext: func(ctx context.Context, _, to string) (net.Conn, error) { return f.dial(ctx, from, to) },
	}
	f.T.Cleanup(transport.CloseIdleConnections)
	return &honest{h, signer, transport}
}

func (h *honest) request(q question) (*http.Request, error) {
	text, err := h.signer.Explain(q.action, q.params)
	if err != nil {
		return nil, err
	}
	r, err := http.ReadRequest(bufio.NewReader(strings.NewReader(text)))
	if err != nil {
		return nil, err
	}
	form, err := io.ReadAll(r.Body)
	if err != nil {
		return nil, err
	}
	target, body := "https://"+r.Host+"/", string(form)
	if h.Query {
		target, body = target+"?"+body, ""
	}
	out, err := http.NewRequest(r.Method, target, strings.NewReader(body))
	if err == nil {
		out.Header = r.Header
	}
	return out, err
}

func (h *honest) ask(q question) error {
	r, err := h.request(q)
	if err != nil {
		return err
	}
	ctx, cancel := context.WithTimeout(context.Background(), clitest.Timeout)
	defer cancel()
	answer, err := h.transport.RoundTrip(r.WithContext(ctx))
	if err != nil {
		return fmt.Errorf("%s %+v: %w", q.action, h.habit, err)
	}
	defer answer.Body.Close()
	body, err := io.ReadAll(answer.Body)
	if err == nil && (answer.StatusCode != http.StatusOK || h.HTTP2 != (answer.ProtoMajor == 2)) {
		return fmt.Errorf("%s %+v: %s %s %s", q.action, h.habit, answer.Proto, answer.Status, body)
	}
	if err == nil && q.items > 0 {
		return loadgen.CheckBatch(body, q.items)
	}
	return err
}

// tally counts calls by how they ended.
type tally struct {
	mu              sync.Mutex
	done, throttled int
	failed          map[string]int
}

var portsAndIDs = regexp.MustCompile(`:\d{4,5}|[[:xdigit:]-]{36}`)

func (t *tally) add(err error) {
	t.mu.Lock()
	defer t.mu.Unlock()
	if err == nil {
		t.done++
	} else if answer, ok := errors.AsType[*client.Error](err); ok && answer.Status == http.StatusTooManyRequests {
		t.throttled++
	} else {
		t.failed[portsAndIDs.ReplaceAllString(err.Error(), "")]++
	}
}

// total returns the number of calls that have ended.
func (t *tally) total() int {
	t.mu.Lock()
	defer t.mu.Unlock()
	n := t.done + t.throttled
	for _, count := range t.failed {
		n += count
	}
	return n
}

func newTally() *tally { return &tally{failed: map[string]int{}} }

func (t *tally) String() string {
	return fmt.Sprintf("%d done, %d throttled, failed: %v", t.done, t.throttled, t.failed)
}

// standBy asks in every way from before a flood until it has pressed for a while. No call may fail.
func (f *flooded) standBy(flood func(), questions ...question) {
	calls := newTally()
	var stops []func()
	habits := []habit{
		{UsualAddress: true},
		{Reconnects: true, Query: true, UsualAddress: true},
		{HTTP2: true, Query: true, UsualAddress: true},
		{HTTP2: true, Reconnects: true},
	}
	slowest := make([]time.Duration, len(habits))
	for i, h := range habits {
		caller := f.honest(h)
		f.check(caller.ask(f.encryption(32)))
		round := func(context.Context) {
			for _, q := range append([]question{f.encryption(4096)}, questions...) {
				began := time.Now()
				calls.add(caller.ask(q))
				slowest[i] = max(slowest[i], time.Since(began).Round(time.Millisecond))
			}
		}
		stops = append(stops, crowd(f.T, 1, 20*time.Millisecond, round))
	}
	flood()
	time.Sleep(*floodTime) // a load, not a condition
	var stopping sync.WaitGroup
	for _, stop := range stops {
		stopping.Go(stop)
	}
	stopping.Wait()
	f.T.Log("the slowest call of each habit:", slowest)
	if f.T.Log("the other's calls:", calls); len(calls.failed) > 0 {
		f.T.Fail()
	}
}
