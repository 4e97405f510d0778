package client

import (
	"context"
	"errors"
	"fmt"
	"io"
	"time"
)

// Download calls an action of [MeridianVersion] and returns its body, which may have any length, in Response.Stream.
// The caller must close the stream. The timeout applies to the response headers and to each read, not to the whole
// download. Download does not fail over once the stream has started.
func (c *Client) Download(ctx context.Context, action string, params map[string]string) (Response, error) {
	return c.call(ctx, &apiCall{action: action, version: MeridianVersion, params: params, stream: true}, nil)
}

// ErrDownloadInterrupted matches the error of a download whose connection broke or stalled before the end.
var ErrDownloadInterrupted = errors.New("stopped sending")

// downloadStream is a response body that cancels its request if a single read takes longer than the timeout.
type downloadStream struct {
	body       io.ReadCloser
	endpoint   string
	stallTimer *time.Timer
	timeout    time.Duration
	cancel     context.CancelCauseFunc
}

func (s *downloadStream) Read(b []byte) (int, error) {
	s.stallTimer.Reset(s.timeout)
	defer s.stallTimer.Stop()
	n, err := s.body.Read(b)
	if err != nil && err != io.EOF {
		err = fmt.Errorf("%s %w (%v)", s.endpoint, ErrDownloadInterrupted, err)
	}
	return n, err
}

func (s *downloadStream) Close() error {
	defer s.cancel(nil)
	return s.body.Close()
}
