package loadgen

import (
	"bufio"
	"bytes"
	"context"
	"crypto/tls"
	"errors"
	"fmt"
	"io"
	"net"
	"strconv"
	"time"
)

// Endpoint is a server to connect to.
type Endpoint struct {
	Address string      // HOST:PORT
	TLS     *tls.Config // nil for plain HTTP
}

const (
	dialTimeout    = 3 * time.Second
	readBufferSize = 16 << 10
	maxBody        = 16 << 20 // enough for the response to any batch
)

// Conn is a minimal HTTP/1.1 client on one keep-alive connection. It is not safe for concurrent use.
type Conn struct {
	c               net.Conn
	r               *bufio.Reader
	body            []byte
	stopCloseOnDone func() bool // cancels the close that Dial scheduled for when its context is done
}

// Dial opens a connection that is closed when ctx is done.
func Dial(ctx context.Context, e Endpoint) (*Conn, error) {
	limited, cancel := context.WithTimeout(ctx, dialTimeout)
	defer cancel()
	var c net.Conn
	var err error
	if e.TLS != nil {
		cfg := e.TLS.Clone()
		cfg.NextProtos = []string{"http/1.1"}
		c, err = (&tls.Dialer{Config: cfg}).DialContext(limited, "tcp", e.Address)
	} else {
		c, err = (&net.Dialer{}).DialContext(limited, "tcp", e.Address)
	}
	if err != nil {
		return nil, err
	}
	stop := context.AfterFunc(ctx, func() { _ = c.Close() }) // a call in progress then fails
	return &Conn{c: c, r: bufio.NewReaderSize(c, readBufferSize), stopCloseOnDone: stop}, nil
}

// Close closes the connection.
func (c *Conn) Close() error {
	c.stopCloseOnDone()
	return c.c.Close()
}

// errClosing means that the response was complete and had "Connection: close".
var errClosing = errors.New("the server is closing the connection")

// Do sends the raw bytes of a request and returns the response's status and body. The body is valid until the next
// call. After any error the connection must not be reused; with errClosing the response is still valid.
func (c *Conn) Do(request []byte, timeout time.Duration) (status int, body []byte, err error) {
	if err := c.c.SetDeadline(time.Now().Add(timeout)); err != nil {
		return 0, nil, err
	}
	if _, err := c.c.Write(request); err != nil {
		return 0, nil, err
	}
	return c.readResponse()
}

// readResponse reads one HTTP/1.1 response, which must be chunked or have a Content-Length. The body is valid until the
// next read. If the server announces that it will close the connection, the response comes with errClosing.
func (c *Conn) readResponse() (status int, body []byte, err error) {
	line, err := c.readLine()
	if err != nil {
		return 0, nil, err
	}
	if len(line) < 12 || !bytes.HasPrefix(line, []byte("HTTP/1.1 ")) {
		return 0, nil, errors.New("the response is not HTTP/1.1")
	}
	status, err = strconv.Atoi(string(line[9:12]))
	if err != nil {
		return 0, nil, errors.New("the response has no status")
	}
	length := int64(-1)
	chunked := false
	closing := false
	for {
		line, err = c.readLine()
		if err != nil {
			return 0, nil, err
		}
		if len(line) == 0 {
			break
		}
		name, value, ok := bytes.Cut(line, []byte(":"))
		value = bytes.TrimSpace(value)
		switch {
		case !ok:
			return 0, nil, errors.New("the response has an invalid header")
		case bytes.EqualFold(name, []byte("Content-Length")):
			length, err = strconv.ParseInt(string(value), 10, 64)
			if err != nil || length < 0 {
				return 0, nil, errors.New("the response has an invalid Content-Length")
			}
		case bytes.EqualFold(name, []byte("Transfer-Encoding")):
			chunked = bytes.EqualFold(value, []byte("chunked"))
		case bytes.EqualFold(name, []byte("Connection")):
			closing = bytes.EqualFold(value, []byte("close"))
		}
	}
	switch {
	case chunked:
		err = c.readChunks()
	case length > maxBody:
		err = errTooLong
	case length >= 0:
		err = c.readBody(int(length))
	default:
		err = errors.New("the response has no length")
	}
	if err == nil && closing {
		err = errClosing
	}
	return status, c.body, err
}

var errTooLong = fmt.Errorf("the response is longer than %d bytes", maxBody)

// readLine returns the next line without its line break. The result is valid until the next read.
func (c *Conn) readLine() ([]byte, error) {
	line, err := c.r.ReadSlice('\n')
	if errors.Is(err, bufio.ErrBufferFull) {
		return nil, errTooLong
	}
	if err != nil {
		return nil, err
	}
	return bytes.TrimSuffix(line[:len(line)-1], []byte("\r")), nil
}

// readBody reads exactly n bytes into c.body, reusing that buffer if it is large enough.
func (c *Conn) readBody(n int) error {
	if cap(c.body) < n {
		c.body = make([]byte, n)
	}
	c.body = c.body[:n]
	_, err := io.ReadFull(c.r, c.body)
	return err
}

// readChunks reads a chunked body (RFC 9112, 7.1).
func (c *Conn) readChunks() error {
	c.body = c.body[:0]
	for {
		line, err := c.readLine()
		if err != nil {
			return err
		}
		size, _, _ := bytes.Cut(line, []byte(";"))
		n, err := strconv.ParseUint(string(bytes.TrimSpace(size)), 16, 32)
		if err != nil {
			return errors.New("the response has an invalid chunk")
		}
		if n == 0 {
			for { // trailers
				line, err = c.readLine()
				if err != nil || len(line) == 0 {
					return err
				}
			}
		}
		if uint64(len(c.body))+n > maxBody {
			return errTooLong
		}
		at := len(c.body)
		c.body = append(c.body, make([]byte, n)...)
		if _, err := io.ReadFull(c.r, c.body[at:]); err != nil {
			return err
		}
		line, err = c.readLine()
		if err != nil {
			return err
		}
		if len(line) != 0 {
			return errors.New("the response has an invalid chunk")
		}
	}
}
