//go:build measure

package measure

import (
	"bytes"
	"context"
	"crypto/tls"
	"encoding/base64"
	"fmt"
	"io"
	"net"
	"slices"
	"strconv"
	"strings"
	"sync/atomic"
	"time"

	"golang.org/x/net/http2"
	"golang.org/x/net/http2/hpack"

	"meridian/cluster/api/client"
	"meridian/cluster/api/conns"
	"meridian/cluster/protocol/rows"
	"meridian/cmd/meridian/internal/devregion"
	"meridian/cmd/meridian/internal/loadgen"
	"meridian/cmd/meridian/tests/harness"
)

// floodPause is the pause between a slow connection's writes, and before a closed connection is reopened.
const floodPause = 500 * time.Millisecond

// attack describes the behavior of a hostile connection that has no access key.
type attack struct {
	name        string
	protocol    string // the ALPN protocol, or empty for no TLS
	first, drip []byte // the bytes to send once at the start, and the bytes to send after each floodPause
	neverReads  bool   // the connection never reads a response
	light       bool   // the attack uses up connection slots, but little memory
}

func attacks() []attack {
	const post = "POST / HTTP/1.1\r\nHost: 127.0.0.1\r\n"
	distinct := manyHeaders(func(i int64) string { return strconv.FormatInt(i, 36) })
	repeated := manyHeaders(func(int64) string { return "a" })
	long := strings.Repeat("a", 56_000)
	form := "Content-Type: " + formType + "\r\nContent-Length: 65000\r\n\r\n"
	rows := "Authorization: ACS3-HMAC-SHA256 x\r\nContent-Type: " + rows.ContentType + "\r\nContent-Length: 1000000\r\n\r\n"
	aws := "X-Amz-Target: TrentService.Encrypt\r\nContent-Type: application/x-amz-json-1.1\r\n" +
		"Content-Length: 65000\r\n\r\n"

	// The response to a wrong signature quotes the string-to-sign. This request has the longest string-to-sign that is
	// still quoted in full, so its response is large.
	wrong := "/?Action=Encrypt&Version=2016-01-20&SignatureMethod=HMAC-SHA1&SignatureVersion=1.0" +
		"&SignatureNonce=n&Signature=AAAA&AccessKeyId=" +
		devregion.AccessKeyID + "&Timestamp=" + time.Now().UTC().Format(time.RFC3339) + "&Plaintext=" + strings.Repeat("*", 6000)
	unread := bytes.Repeat([]byte("GET "+wrong+" HTTP/1.1\r\nHost: 127.0.0.1\r\n\r\n"), 8)
	slow := func(name, text string) attack {
		return attack{name: name, protocol: "http/1.1", first: []byte(post + text), drip: []byte("a")}
	}
	return []attack{
		{name: "idle", protocol: "http/1.1", light: true},
		{name: "slow handshakes", first: unfinishedHello()},
		slow("slow heads", "Long: "+long),
		slow("distinct headers", distinct+form),
		slow("repeated headers", repeated+"a:"),
		slow("slow bodies", form+long),
		slow("slow AWS bodies", aws+long),
		slow("slow batches", rows+strings.Repeat(long, 5)),
		{name: "unread answers", protocol: "http/1.1", first: unread, drip: unread, neverReads: true},
		{name: "h2 idle", protocol: "h2", first: streams{}.bytes(), light: true},
		{name: "h2 slow heads", protocol: "h2", first: streams{count: 1, path: "/", fields: 1700, openHead: true}.bytes()},
		{name: "h2 packed headers", protocol: "h2",
			first: streams{count: 100, path: "/", fields: 14, cookie: long[:3800], body: 1}.bytes()},
		{name: "h2 slow bodies", protocol: "h2", first: streams{count: 100, path: "/", body: 600}.bytes()},
		// The path is cut to 3,800 bytes, so that it fits into the table of HTTP/2's header compression (HPACK).
		{name: "h2 unread answers", protocol: "h2", first: streams{count: 100, path: wrong[:3800]}.bytes()},
	}
}

// manyHeaders returns 490 headers of 100 bytes. net/http rejects more than 500, and the server should have to hold
// these in memory.
func manyHeaders(name func(i int64) string) string {
	value := strings.Repeat("a", 100)
	var headers strings.Builder
	for i := range int64(490) {
		headers.WriteString(name(i) + ":" + value + "\n")
	}
	return headers.String()
}

func attackNamed(name string) attack {
	all := attacks()
	return all[slices.IndexFunc(all, func(n attack) bool { return n.name == name })]
}

// unfinishedHello returns three of the four TLS records of a maximum-size ClientHello.
func unfinishedHello() []byte {
	return bytes.Repeat(append([]byte{22, 3, 1, 0x40, 0, 1, 0, 0xff, 0}, make([]byte, 0x4000-4)...), 3)
}

// streams describes the requests to send on one HTTP/2 connection. The connection's flow control window is zero, so the
// server cannot send it any response body.
type streams struct {
	count, fields int
	path, cookie  string
	openHead      bool
	body          int // how many bytes of the body to send; the body is never finished
}

// bytes returns the frames of the requests. It ignores errors, because it only writes to memory.
func (s streams) bytes() []byte {
	out := bytes.NewBufferString(http2.ClientPreface)
	head := new(bytes.Buffer)
	frames := http2.NewFramer(out, nil)
	encoder := hpack.NewEncoder(head)
	_ = frames.WriteSettings(http2.Setting{ID: http2.SettingInitialWindowSize})
	_ = frames.WriteSettingsAck()
	field := hpack.HeaderField{Name: "a"}
	if s.cookie != "" {
		field = hpack.HeaderField{Name: "cookie", Value: s.cookie}
	}
	fields := append([]hpack.HeaderField{
		{Name: ":method", Value: "POST"}, {Name: ":scheme", Value: "https"}, {Name: ":authority", Value: "127.0.0.1"},
		{Name: ":path", Value: s.path},
	}, slices.Repeat([]hpack.HeaderField{field}, s.fields)...)
	for i := range uint32(s.count) {
		head.Reset()
		for _, field := range fields {
			_ = encoder.WriteField(field)
		}
		_ = frames.WriteHeaders(http2.HeadersFrameParam{StreamID: 2*i + 1, BlockFragment: head.Bytes(),
			EndHeaders: !s.openHead, EndStream: s.body == 0})
		if s.body > 0 {
			_ = frames.WriteData(2*i+1, false, make([]byte, s.body))
		}
	}
	return out.Bytes()
}

// startAttack keeps the given number of hostile connections open to an address. It returns once that many have sent
// their first bytes. If the server leaves some waiting, it returns once all have been dialed and conns.HeaderTimeout
// has passed.
func (f *flooded) startAttack(n attack, to string, connections int) (stop func()) {
	var dialed, made atomic.Int64
	began := time.Now()
	stop = repeatInBackground(f.T, connections, floodPause, func(ctx context.Context) {
		if raw, err := f.dial(ctx, floodAddress, to); err == nil {
			dialed.Add(1)
			defer raw.Close()
			defer context.AfterFunc(ctx, func() { _ = raw.Close() })()
			n.play(ctx, raw, &made)
		}
	})
	f.await("the flood has connected", func() bool {
		return made.Load() >= int64(connections) || dialed.Load() >= int64(connections) && time.Since(began) > conns.HeaderTimeout
	})
	return stop
}

// play runs the attack on one connection until a write fails, which means that the server has closed the connection.
func (n attack) play(ctx context.Context, c net.Conn, made *atomic.Int64) {
	// The TLS settings minimize the CPU time that the flood itself uses.
	if n.protocol != "" {
		c = tls.Client(c, &tls.Config{
			InsecureSkipVerify: true, NextProtos: []string{n.protocol}, CurvePreferences: []tls.CurveID{tls.X25519},
			DynamicRecordSizingDisabled: true,
		})
	}
	ctx, closed := context.WithCancel(ctx)
	defer closed()
	if !n.neverReads {
		go func() { _, _ = io.Copy(io.Discard, c); closed() }()
	}
	_, err := c.Write(n.first)
	for made.Add(1); err == nil && sleepUnlessDone(ctx, floodPause); {
		_, err = c.Write(n.drip)
	}
}

// authenticatedFloods names the kinds of authenticated flood.
var authenticatedFloods = []string{"symmetric", "asymmetric", "key pairs", "batches", "writes"}

// floodRequests returns the request for an authenticated flood, and another caller's request that competes for
// the same resource.
func (f *flooded) floodRequests(name string) (flood, other apiCall) {
	switch name {
	case "symmetric":
		flood = f.encryption(4096)
	case "asymmetric":
		flood = f.signing()
	case "key pairs":
		flood = newRSAKey
	case "batches":
		return f.export(), f.signing()
	case "writes":
		flood = apiCall{action: "CreateKey"}
	}
	return flood, flood
}

var newRSAKey = apiCall{action: "CreateKey", params: map[string]string{"KeySpec": "RSA_2048", "KeyUsage": "SIGN/VERIFY"}}

// createPair creates an asymmetric key, and returns its id and that of its version.
func (f *flooded) createPair(params map[string]string) (keyID, versionID string) {
	c := f.Client(f.region)
	key := harness.Must[harness.KeyResponse](f.T, c, "CreateKey", params).KeyMetadata
	versions := harness.Must[struct {
		KeyVersions struct {
			KeyVersion []struct{ KeyVersionId string }
		}
	}](f.T, c, "ListKeyVersions", map[string]string{"KeyId": key.KeyId}).KeyVersions.KeyVersion
	return key.KeyId, versions[0].KeyVersionId
}

func (f *flooded) signing() apiCall {
	key, version := f.createPair(newRSAKey.params)
	return apiCall{action: "AsymmetricSign", params: map[string]string{
		"KeyId": key, "KeyVersionId": version, "Algorithm": "RSA_PSS_SHA_256", "Digest": loadgen.RandomBase64(32),
	}}
}

func (f *flooded) export() apiCall {
	c := f.Client(f.region)
	var transport struct {
		PublicKey           []byte
		TransportKeyVersion int
	}
	f.await("there is a transport key", func() bool {
		_, err := c.CallMeridian(f.T.Context(), "GetTransportKey", nil, &transport)
		return err == nil
	})
	dataKeyParams := map[string]string{"KeyId": f.key, "NumberOfBytes": "256"}
	dataKey := harness.Must[harness.CryptResponse](f.T, c, "GenerateDataKey", dataKeyParams)
	blob, err := base64.StdEncoding.DecodeString(dataKey.CiphertextBlob)
	f.check(err)
	row := rows.AppendBytes(rows.AppendBytes(nil, blob), "")
	return apiCall{
		action: "ExportDataKeys",
		params: map[string]string{"To": f.region.ID, "TransportKeyVersion": fmt.Sprint(transport.TransportKeyVersion)},
		rows:   append(rows.AppendBytes(nil, transport.PublicKey), bytes.Repeat(row, rows.MaxRows)...),
	}
}

// startAuthenticatedFlood starts callers that keep sending the given request, signed with the access key floodKey, from
// the default source address. It returns once the node has received as many requests as there are callers.
func (f *flooded) startAuthenticatedFlood(q apiCall, callers int) (calls *callCounts, stop func()) {
	calls = newCallCounts()
	clients := make(chan *client.Client, callers)
	for range callers {
		c, _ := f.clientOf(floodKey, client.V3)
		clients <- c
	}
	stop = repeatInBackground(f.T, callers, 0, func(ctx context.Context) {
		c := <-clients
		defer c.Close()
		for err := q.sendWith(ctx, c); ctx.Err() == nil; err = q.sendWith(ctx, c) {
			calls.add(err)
			if err != nil {
				sleepUnlessDone(ctx, floodPause)
			}
		}
	})
	f.await("the flood is being served", func() bool {
		calls.mu.Lock()
		done, throttled := calls.done, calls.throttled
		calls.mu.Unlock()
		return done > 0 && done+throttled+int(f.metric("requests_in_flight")) >= callers
	})
	return calls, stop
}

func (q apiCall) sendWith(ctx context.Context, c *client.Client) (err error) {
	if q.rows != nil {
		_, err = c.CallRows(ctx, q.action, q.params, q.rows)
	} else {
		_, err = c.Call(ctx, q.action, q.params, nil)
	}
	return err
}

const formType = "application/x-www-form-urlencoded"
