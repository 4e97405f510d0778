package client

import (
	"context"
	"errors"
	"fmt"
	"io"
	"net/url"
	"time"
)

// Download is CallOwn for an answer of any length. The timeout is for each wait, not for the whole.
func (c *Client) Download(ctx context.Context, action string, params map[string]string) (Response, error) {
	return c.call(ctx, &call{action: action, version: MeridianVersion, params: params, stream: true}, nil)
}

func (c *Client) attemptStream(ctx context.Context, endpoint *url.URL, asked *call) (Response, error) {
	ctx, cancel := context.WithCancelCause(ctx)
	stall := time.AfterFunc(c.cfg.Timeout, func() { cancel(context.DeadlineExceeded) })
	resp, err := c.exchange(ctx, endpoint, asked, nil)
	stall.Stop()
	if err != nil {
		cancel(nil)
		return resp, err
	}
	resp.Stream = &stream{resp.Stream, resp.Endpoint, stall, c.cfg.Timeout, cancel}
	return resp, nil
}

// ErrBrokenOff marks a download that ends before its end.
var ErrBrokenOff = errors.New("has stopped sending")

type stream struct {
	body     io.ReadCloser
	endpoint string
	stall    *time.Timer
	timeout  time.Duration
	cancel   context.CancelCauseFunc
}

func (s *stream) Read(b []byte) (int, error) {
	s.stall.Reset(s.timeout)
	defer s.stall.Stop()
	n, err := s.body.Read(b)
	if err != nil && err != io.EOF {
		err = fmt.Errorf("%s %w (%v)", s.endpoint, ErrBrokenOff, err)
	}
	return n, err
}

func (s *stream) Close() error {
	defer s.cancel(nil)
	return s.body.Close()
}
