package client

import (
	"context"
	"crypto/fips140"
	"crypto/tls"
	"crypto/x509"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"net"
	"net/http"
	"net/url"
	"strconv"
	"strings"
	"sync/atomic"
	"time"

	"meridian/cluster/api/batch"
	"meridian/cluster/api/protocol"
	"meridian/crypto"
	"meridian/store/bounded"
)

// Signature is the scheme by which requests are signed.
type Signature uint8

const (
	// V3 is ACS3-HMAC-SHA256: host, headers and body are signed. The zero value.
	V3 Signature = iota
	// V1 is the older scheme with HMAC-SHA1. FIPS-only nodes refuse it, and so does New in a FIPS-only process.
	V1
	// V1SHA256 is V1 with HMAC-SHA256.
	V1SHA256
)

const (
	// DefaultVersion is the API version of every KMS action.
	DefaultVersion = protocol.KMSVersion
	// RAMVersion and STSVersion are those of the actions about users.
	RAMVersion, STSVersion = protocol.RAMVersion, protocol.STSVersion
	// MeridianVersion is the API version of the actions that are Meridian's own.
	MeridianVersion = protocol.MeridianVersion
	// DefaultTimeout bounds one attempt: a node may hold a write for 8 s while the region elects a leader.
	DefaultTimeout = 15 * time.Second

	dialTimeout    = 3 * time.Second
	maxAnswerBytes = 8 << 20
	idlePerHost    = 1024
	minFIPSSecret  = 14 // bytes; crypto/hmac wants 112 bits, or panics
)

// Config says whom to call and as whom.
type Config struct {
	Endpoints   []string      // one region's nodes, https://HOST:PORT or http://HOST:PORT; tried in order from the last good one
	AccessKeyID string        //
	Secret      crypto.Secret // of the access key
	CA          []byte        // PEM certificates to trust besides the system's; optional
	OnlyCA      bool          // trust CA alone, not the system's
	Signature   Signature
	Timeout     time.Duration // of one attempt; default DefaultTimeout
	HasOthers   bool          // the caller itself turns to other nodes than Endpoints
	// Linearizable and MinIndex ask Meridian's nodes for more than every answer gives: one that has the leader asked,
	// and one that is not from before an index of an earlier answer. Zero: not asked for.
	Linearizable bool
	MinIndex     uint64
	Now          func() time.Time
}

// Client calls one region. It is safe for concurrent use.
type Client struct {
	cfg       Config
	endpoints []*url.URL
	http      *http.Client
	current   atomic.Uint32 // endpoint that answered last
}

// Response is what an answer says beside its members.
type Response struct {
	RequestID string
	Region    string        // X-Meridian-Region; empty from other services
	Node      string        // X-Meridian-Node
	Index     uint64        // X-Meridian-Index: the state the answer is from; zero if not told
	Endpoint  string        // that answered
	Body      []byte        // the whole answer; who asks for a plaintext wipes it
	Stream    io.ReadCloser // in its place, from Download; the caller closes it
}

// New makes a client and reports every mistake in its configuration.
func New(cfg Config) (*Client, error) {
	var problems []error
	c := &Client{cfg: cfg}
	if len(cfg.Endpoints) == 0 {
		problems = append(problems, errors.New("client: no endpoint"))
	}
	for _, e := range cfg.Endpoints {
		u, err := url.Parse(e)
		if err == nil {
			e = u.Redacted()
		}
		if err != nil || (u.Scheme != "http" && u.Scheme != "https") || u.Host == "" || u.RawQuery != "" || u.User != nil || (u.Path != "" && u.Path != "/") {
			problems = append(problems, fmt.Errorf("client: endpoint %q: want http://HOST:PORT or https://HOST:PORT", e))
		} else {
			c.endpoints = append(c.endpoints, u)
		}
	}
	if cfg.AccessKeyID == "" {
		problems = append(problems, errors.New("client: no access key id"))
	}
	if len(cfg.Secret) == 0 {
		problems = append(problems, errors.New("client: no access key secret"))
	}
	if cfg.Signature > V1SHA256 {
		problems = append(problems, fmt.Errorf("client: there is no signature scheme %d", cfg.Signature))
	}
	if cfg.Signature == V1 && fips140.Enforced() {
		problems = append(problems, errors.New("client: signature scheme V1 needs HMAC-SHA1, which the FIPS-only mode of this process forbids: use V3"))
	}
	if len(cfg.Secret) > 0 && len(cfg.Secret) < minFIPSSecret && fips140.Enforced() {
		problems = append(problems, fmt.Errorf("client: the secret is shorter than the %d bytes that the FIPS-only mode of this process takes for HMAC", minFIPSSecret))
	}
	tlsConfig, err := cfg.TLS()
	problems = append(problems, err)
	if err := errors.Join(problems...); err != nil {
		return nil, err
	}
	if c.cfg.Timeout <= 0 {
		c.cfg.Timeout = DefaultTimeout
	}
	if c.cfg.Now == nil {
		c.cfg.Now = time.Now
	}
	c.http = &http.Client{
		Transport: &http.Transport{
			Proxy:                  http.ProxyFromEnvironment,
			OnProxyConnectResponse: proxyAnswered,
			DialContext:            (&net.Dialer{Timeout: dialTimeout}).DialContext,
			TLSClientConfig:        tlsConfig,
			TLSHandshakeTimeout:    c.cfg.handshakeTimeout(),
			MaxIdleConnsPerHost:    idlePerHost,
			IdleConnTimeout:        45 * time.Second, // below the server's 60 s, so that it is seldom the server who closes
			DisableCompression:     true,
		},
		// Host is signed: a redirect cannot be followed.
		CheckRedirect: func(*http.Request, []*http.Request) error { return http.ErrUseLastResponse },
	}
	return c, nil
}

// handshakeTimeout is longer where there is no other node to turn to: giving up on a busy one only sends it one more handshake.
func (cfg *Config) handshakeTimeout() time.Duration {
	if len(cfg.Endpoints) > 1 || cfg.HasOthers {
		return dialTimeout
	}
	return max(dialTimeout, cfg.Timeout*2/3)
}

// TLS trusts the servers that the configuration trusts.
func (cfg *Config) TLS() (*tls.Config, error) {
	trust := &tls.Config{MinVersion: tls.VersionTLS12}
	if len(cfg.CA) == 0 && !cfg.OnlyCA {
		return trust, nil
	}
	trust.RootCAs = x509.NewCertPool()
	if !cfg.OnlyCA {
		if system, err := x509.SystemCertPool(); err == nil { // a system may have none
			trust.RootCAs = system
		}
	}
	if len(cfg.CA) > 0 && !trust.RootCAs.AppendCertsFromPEM(cfg.CA) {
		return nil, errors.New("client: the CA holds no PEM certificate")
	}
	return trust, nil
}

// proxyAnswered names a proxy that does not let a call through: nobody else says who has refused.
func proxyAnswered(_ context.Context, proxy *url.URL, _ *http.Request, answer *http.Response) error {
	if answer.StatusCode == http.StatusOK {
		return nil
	}
	return fmt.Errorf("the proxy %s (HTTPS_PROXY) refuses: %s; NO_PROXY names hosts that are asked without it", proxy.Redacted(), answer.Status)
}

// Endpoint is the one that answered last.
func (c *Client) Endpoint() string { return c.cfg.Endpoints[c.current.Load()] }

// Close closes idle connections.
func (c *Client) Close() { c.http.CloseIdleConnections() }

// Call calls an action and decodes the members of its answer into out (JSON), if out is not nil. The response has the request
// id of an error answer, too. An endpoint that cannot be reached, or says that it cannot answer now (503), is passed over for
// the next one, with a fresh nonce. A connection that breaks before the answer is too, for reads and cryptography; for
// a write that leaves open whether it was done, and Call returns ErrOutcomeUnknown.
//
// Errors: *Error for an answer that is one; ErrOutcomeUnknown; otherwise what the last endpoint failed with.
func (c *Client) Call(ctx context.Context, action string, params map[string]string, out any) (Response, error) {
	return c.call(ctx, &call{action: action, version: DefaultVersion, params: params}, out)
}

// CallOwn is Call for an action that is Meridian's own.
func (c *Client) CallOwn(ctx context.Context, action string, params map[string]string, out any) (Response, error) {
	return c.call(ctx, &call{action: action, version: MeridianVersion, params: params}, out)
}

// CallVersion is Call for an action of any API version.
func (c *Client) CallVersion(ctx context.Context, version, action string, params map[string]string, out any) (Response, error) {
	return c.call(ctx, &call{action: action, version: version, params: params}, out)
}

// CallRows calls a batch action of Meridian's own, with rows as package batch of cluster/api describes them; the body of
// the response is rows, too. It is always signed with V3.
func (c *Client) CallRows(ctx context.Context, action string, params map[string]string, rows []byte) (Response, error) {
	return c.call(ctx, &call{action: action, version: MeridianVersion, params: params, rows: rows}, nil)
}

// SendRows is CallRows for an action that answers with members.
func (c *Client) SendRows(ctx context.Context, action string, params map[string]string, rows []byte, out any) (Response, error) {
	return c.call(ctx, &call{action: action, version: MeridianVersion, params: params, rows: rows}, out)
}

// call is one call of an action.
type call struct {
	action, version string
	params          map[string]string
	rows            []byte // of a batch action; the parameters travel in the query then
	stream          bool
}

func (c *Client) call(ctx context.Context, asked *call, out any) (Response, error) {
	action := asked.action
	first := int(c.current.Load())
	var failures []error
	var resp Response
	for i := range c.endpoints {
		at := (first + i) % len(c.endpoints)
		var err error
		resp, err = c.attempt(ctx, c.endpoints[at], asked, out)
		if err == nil || !passOver(ctx, action, err) {
			if at != first {
				c.current.Store(uint32(at))
			}
			return resp, err
		}
		failures = append(failures, err)
	}
	return resp, errors.Join(failures...)
}

// passOver reports whether a failed attempt may be repeated at another endpoint.
func passOver(ctx context.Context, action string, err error) bool {
	if ctx.Err() != nil {
		return false
	}
	if answer, ok := errors.AsType[*Error](err); ok {
		return answer.Status == http.StatusServiceUnavailable
	}
	return notSent(err) || !IsWrite(action) && !errors.Is(err, errAnswer)
}

// notSent reports whether an attempt failed before anybody could act on the request: at the connection or in its
// handshake.
func notSent(err error) bool {
	return errors.Is(err, errNotConnected) || WrongProtocol(err)
}

// WrongProtocol reports whether one side of a connection speaks TLS and the other does not.
func WrongProtocol(err error) bool {
	return errors.As(err, new(tls.RecordHeaderError)) || // net/http has no values for the other two
		strings.Contains(err.Error(), "server gave HTTP response to HTTPS client") ||
		strings.Contains(err.Error(), `malformed HTTP response "\x15\x03`) // a TLS alert
}

// IsWrite reports whether the action may change the region's state, in which case a retry is not safe. An unknown
// action counts as a write.
func IsWrite(action string) bool { return protocol.IsWrite(action) }

// errAnswer marks answers that arrived and cannot be read.
var errAnswer = errors.New("the answer cannot be read")

// attempt sends one request to one endpoint.
func (c *Client) attempt(ctx context.Context, endpoint *url.URL, asked *call, out any) (Response, error) {
	if asked.stream {
		return c.attemptStream(ctx, endpoint, asked)
	}
	ctx, cancel := context.WithTimeout(ctx, c.cfg.Timeout)
	defer cancel()
	return c.exchange(ctx, endpoint, asked, out)
}

func (c *Client) exchange(ctx context.Context, endpoint *url.URL, asked *call, out any) (Response, error) {
	action := asked.action
	signed := c.sign(endpoint, asked)
	defer clear(signed.stringToSign)
	var sent wiper
	if asked.rows == nil { // rows are the caller's
		sent.form = signed.body
	}
	defer sent.end()
	req, err := signed.request(ctx)
	if err != nil {
		return Response{}, err
	}
	resp := Response{Endpoint: endpoint.String()}
	var used connection
	answer, err := c.http.Do(used.follow(sent.follow(req)))
	if err != nil {
		return resp, transportError(action, endpoint, used.explain(err))
	}
	resp.RequestID = answer.Header.Get("X-Acs-Request-Id")
	resp.Region = answer.Header.Get("X-Meridian-Region")
	resp.Node = answer.Header.Get("X-Meridian-Node")
	resp.Index, _ = strconv.ParseUint(answer.Header.Get("X-Meridian-Index"), 10, 64)
	if asked.stream && answer.StatusCode == http.StatusOK {
		resp.Stream = answer.Body
		return resp, nil
	}
	defer answer.Body.Close()
	resp.Body, err = readAnswer(answer)
	switch {
	case errors.Is(err, bounded.ErrTooLong):
		return resp, fmt.Errorf("%s: %w: it is over 8 MiB", endpoint, errAnswer)
	case err != nil:
		clear(resp.Body)
		return resp, transportError(action, endpoint, err)
	}
	if asked.rows != nil && out == nil && answer.StatusCode == http.StatusOK {
		if t := answer.Header.Get("Content-Type"); t != batch.ContentType {
			return resp, fmt.Errorf("%s: %w: it is of type %q, not rows", endpoint, errAnswer, t)
		}
		return resp, nil
	}
	return resp, decode(&resp, answer, signed, out)
}

// readAnswer reads a body, of the length that it was announced with if it was.
func readAnswer(answer *http.Response) ([]byte, error) {
	if n := answer.ContentLength; n >= 0 && n <= maxAnswerBytes {
		b := make([]byte, n)
		_, err := io.ReadFull(answer.Body, b)
		return b, err
	}
	return bounded.Read(answer.Body, "the answer", maxAnswerBytes)
}

// decode reads the members of an answer.
func decode(resp *Response, answer *http.Response, signed *signedRequest, out any) error {
	if answer.StatusCode != http.StatusOK {
		return readError(resp, answer, signed)
	}
	var head struct{ RequestId string }
	if err := json.Unmarshal(resp.Body, &head); err != nil {
		return fmt.Errorf("%s: %w: %v", resp.Endpoint, errAnswer, err)
	}
	if resp.RequestID == "" {
		resp.RequestID = head.RequestId
	}
	if out == nil {
		return nil
	}
	if err := json.Unmarshal(resp.Body, out); err != nil {
		return fmt.Errorf("%s: %w: %v", resp.Endpoint, errAnswer, err)
	}
	return nil
}
