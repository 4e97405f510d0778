package api

import (
	"log/slog"
	"net"
	"net/http"
	"net/netip"
	"time"

	"meridian/cluster/api/conns"
)

const (
	// MaxHeaderBytes bounds the head of a request: a request line of 9 KiB is normal, for plaintext travels in the query.
	MaxHeaderBytes = 64 << 10
	// An answer has answerTimeout to leave, and a second for each slowestAnswer bytes.
	answerTimeout = 10 * time.Second
	slowestAnswer = 32 << 10
)

// HTTPServer returns an http.Server that serves s within the limits of the protocol. Serve it on a Listener of s, with TLS or
// without; Shutdown is the caller's.
func (s *Server) HTTPServer() *http.Server {
	return conns.Watch(&http.Server{
		Handler:           s,
		ReadHeaderTimeout: conns.HeadTimeout,
		ReadTimeout:       15 * time.Second,
		WriteTimeout:      45 * time.Second, // from the end of the head until the answer sets its own
		IdleTimeout:       60 * time.Second,
		// net/http allows 4 KiB beyond this for its own reading ahead.
		MaxHeaderBytes: MaxHeaderBytes - 4096,
		HTTP2: &http.HTTP2Config{
			MaxConcurrentStreams:          100,      // the fewest that RFC 9113 recommends
			MaxReadFrameSize:              16 << 10, // a frame takes its memory as soon as it is announced
			MaxReceiveBufferPerConnection: 128 << 10, MaxReceiveBufferPerStream: 64 << 10, WriteByteTimeout: answerTimeout,
		},
		// "OPTIONS *" is answered like any other method that is not served.
		DisableGeneralOptionsHandler: true,
		ErrorLog:                     slog.NewLogLogger(s.cfg.Logger.Handler(), slog.LevelDebug),
	})
}

// Listener counts the connections of l among those of s. Those from proxies, and no others, begin with the PROXY protocol.
func (s *Server) Listener(l net.Listener, proxies []netip.Prefix) net.Listener {
	return s.guard.Listener(l, proxies)
}
