package weir

import (
	"context"
	"crypto/tls"
	"errors"
	"net"
	"sync/atomic"
	"syscall"
	"time"
)

// limits bound the waits of one attempt. They measure silence, not total time.
type limits struct {
	answer  time.Duration // for the next bytes of the upload or the answer
	step    time.Duration // for reaching the node, and for each step of TLS
	connect time.Duration // for the TCP handshake alone
}

func uniformLimits(d time.Duration) limits { return limits{d, d, d} }

// limitsKey is the context key under which a request passes its limits to dial.
type limitsKey struct{}

// dial opens a connection, with TLS unless config is nil.
func dial(ctx context.Context, address string, config *tls.Config, l limits) (net.Conn, error) {
	connecting, cancel := context.WithCancelCause(ctx)
	defer cancel(nil)
	timer := time.AfterFunc(l.step, func() { cancel(errSilent) })
	defer timer.Stop()
	dialer := net.Dialer{Timeout: l.step, Control: func(_, _ string, socket syscall.RawConn) error {
		timer.Reset(l.connect) // the name lookup is over
		return socket.Control(limitUnsentBytes)
	}}
	raw, err := dialer.DialContext(connecting, "tcp", address)
	if err != nil {
		if errors.Is(context.Cause(connecting), errSilent) {
			err = errSilent
		}
		return nil, err
	}
	if config == nil {
		return &connection{Conn: raw}, nil
	}
	if config.ServerName == "" {
		config = config.Clone()
		config.ServerName, _, _ = net.SplitHostPort(address) // in ASCII, unlike the URL's host
	}
	handshake := &handshakeConn{raw, l.step}
	secure := tls.Client(handshake, config)
	if err = secure.HandshakeContext(ctx); err == nil {
		handshake.step = 0
		err = raw.SetDeadline(time.Time{})
	}
	if err != nil {
		raw.Close()
		return nil, err
	}
	return &connection{Conn: secure}, nil
}

// A handshakeConn gives each step of a TLS handshake its own deadline, until step is 0.
type handshakeConn struct {
	net.Conn
	step time.Duration
}

func (c *handshakeConn) Read(p []byte) (int, error) {
	if c.step != 0 {
		if err := c.SetDeadline(time.Now().Add(c.step)); err != nil {
			return 0, err
		}
	}
	return c.Conn.Read(p)
}

// A connection tells the exchange that uses it what net/http has written.
type connection struct {
	net.Conn
	user atomic.Pointer[exchange]
}

func (c *connection) Write(p []byte) (int, error) {
	x := c.user.Load()
	start, wasSent := time.Now(), x.sent.Swap(true)
	n, err := c.Conn.Write(p)
	switch {
	case err == nil:
		x.uploaded(time.Since(start))
	case n == 0 && !wasSent:
		x.sent.Store(false)
	default:
		// The node may have answered before it closed. After a failed write, net/http would
		// discard that answer. If there is none, its read fails.
		return len(p), nil
	}
	return n, err
}

func isTimeout(err error) bool {
	var network net.Error
	return errors.Is(err, errSilent) || (errors.As(err, &network) && network.Timeout())
}
