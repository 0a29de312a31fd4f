package weir

import (
	"bytes"
	"context"
	"io"
	"math"
	"net/http"
	"strconv"
	"strings"
	"sync/atomic"
	"time"
)

const (
	largeBody   = 1 << 20
	uploadPiece = 32 << 10
	maxHead     = 1 << 20

	continueTime    = time.Second            // for the answer to "Expect: 100-continue"
	earlyAnswerTime = 100 * time.Millisecond // for an answer after a failed write

	// bufferTime is ample for filling the network's buffers, which even a frozen node allows.
	bufferTime = 200 * time.Millisecond

	// Buffers hide the end of an upload, so it gets additional time, as if the link had this rate.
	timePerUploadedByte = time.Millisecond / 16

	// maxDocument fits the largest event, 64 MiB, if JSON escapes each of its bytes.
	maxDocument = 400 << 20
)

// A request is the part of an HTTP request that is the same for every node.
type request struct {
	method, path string
	query        params
	contentType  string
	key          string
	tag, node    string // of one attempt; see tag.go
	body         []byte
}

var keyEscaper = strings.NewReplacer(`\`, `\\`, `"`, `\"`)

func (r request) header(token string) http.Header {
	header := http.Header{"User-Agent": {"weir-go"}}
	if token != "" {
		header.Set("Authorization", "Bearer "+token)
	}
	if r.contentType != "" {
		header.Set("Content-Type", r.contentType)
	}
	if r.key != "" {
		header.Set("Idempotency-Key", `"`+keyEscaper.Replace(r.key)+`"`)
	}
	if r.tag != "" {
		header.Set("Weir-Tag", r.tag)
	}
	if r.node != "" {
		header.Set("If-Weir-Node", r.node)
	}
	if len(r.body) > largeBody {
		// A node that refuses an upload closes the connection, which can destroy its answer.
		header.Set("Expect", "100-continue")
	}
	return header
}

// An exchange is one attempt at a request, and the body of its answer. It fails if the node is
// silent for too long; the time between calls of Read does not count.
type exchange struct {
	node     *node
	limits   limits
	probe    bool // its handshakes end with its context
	sent     bool // the request may have reached the node
	response *http.Response

	ctx        context.Context
	connection *connection // nil after the end of the answer
	unwatch    func() bool // keeps the end of ctx from aborting the connection
	uploaded   bool        // the whole request was written
}

// start sends the request, and reads the head of the answer. Close must follow in any case.
func (x *exchange) start(ctx context.Context, r request, header http.Header) (err error) {
	x.ctx = ctx
	if x.connection, err = x.connect(); err != nil {
		return x.cause(err)
	}
	x.unwatch = context.AfterFunc(ctx, x.connection.abort)
	if ctx.Err() != nil {
		return context.Cause(ctx)
	}
	x.connection.allowance = maxHead
	if err := x.converse(r, header); err != nil {
		return x.cause(err)
	}
	x.connection.silence, x.connection.allowance = x.limits.answer, math.MaxInt64
	x.node.clearSilence()
	return nil
}

// connect lets a new connection outlast its call, and keeps it for the next. Otherwise calls whose
// deadlines are shorter than the handshakes would never get one.
func (x *exchange) connect() (*connection, error) {
	n, ctx, l := x.node, x.ctx, x.limits
	if c := n.idle.take(); c != nil {
		return c, nil
	}
	if x.probe {
		return dial(ctx, n.address, n.tls, l)
	}
	var c *connection
	done := make(chan error)
	go func() {
		var err error
		c, err = dial(context.WithoutCancel(ctx), n.address, n.tls, l)
		select {
		case done <- err:
		case <-ctx.Done():
			if err == nil {
				n.idle.keep(c)
			}
		}
	}()
	select {
	case err := <-done:
		return c, err
	case <-ctx.Done():
		return nil, ctx.Err()
	}
}

// converse writes the request, and sets the response unless it fails.
func (x *exchange) converse(r request, header http.Header) error {
	c, hidden := x.connection, min(time.Duration(len(r.body))*timePerUploadedByte, x.limits.step/2)
	silence := hidden + min(x.limits.answer, forever-hidden)
	first := min(len(r.body), uploadPiece)
	if len(r.body) > largeBody {
		first = 0
	}
	c.silence = silence
	written, err := c.Write(x.node.encode(r, header, r.body[:first]))
	if x.sent = written > 0; err != nil {
		if c.silence = earlyAnswerTime; x.sent && x.readFinalHead() == nil {
			return nil
		}
		return err
	}
	if len(r.body) > largeBody {
		c.silence = min(continueTime, silence)
		_, late := c.input.Peek(1)
		if c.silence = silence; late != errSilent {
			if err := x.readHead(); err != nil || x.response != nil {
				return err
			}
		}
	}
	if x.uploaded = first == len(r.body); !x.uploaded {
		stop := x.upload(r.body[first:])
		defer func() { x.uploaded = stop() }()
	}
	return x.readFinalHead()
}

// upload writes in the background, because a node or proxy may answer early and read no more.
// stop ends it, and reports whether all was written.
func (x *exchange) upload(body []byte) (stop func() bool) {
	stream, silence, start := x.connection.stream, x.connection.silence, time.Now()
	var stopped atomic.Bool
	whole := make(chan bool)
	go func() {
		for {
			_ = stream.SetDeadline(time.Now().Add(silence)) // also for the read of the answer
			if len(body) == 0 || stopped.Load() {
				break
			}
			n, err := stream.Write(body[:min(len(body), uploadPiece)])
			if err != nil {
				break // the read gets an earlier answer, or fails too
			}
			if body = body[n:]; time.Since(start) > bufferTime {
				x.node.clearSilence()
			}
		}
		whole <- len(body) == 0
	}()
	return func() bool {
		stopped.Store(true)
		_ = stream.SetWriteDeadline(time.Now())
		return <-whole
	}
}

func (x *exchange) readFinalHead() (err error) {
	for err == nil && x.response == nil {
		err = x.readHead()
	}
	return err
}

// readHead reads one head, and sets the response unless that is an interim answer.
func (x *exchange) readHead() error {
	response, err := http.ReadResponse(x.connection.input, nil)
	if err == nil && response.StatusCode >= http.StatusOK {
		x.response = response
	}
	return err
}

// encode returns the head of a request to this node, followed by the start of its body.
func (n *node) encode(r request, header http.Header, start []byte) []byte {
	out := bytes.NewBuffer(make([]byte, 0, 384+len(start)))
	out.WriteString(r.method + " " + n.prefix + r.path + r.query.encode() + " HTTP/1.1\r\n")
	header.Set("Host", n.host)
	if r.method != http.MethodGet {
		header.Set("Content-Length", strconv.Itoa(len(r.body)))
	}
	_ = header.Write(out) // it replaces line breaks in values
	return append(append(out.Bytes(), "\r\n"...), start...)
}

// cause replaces the error of a connection that the end of the context has aborted.
func (x *exchange) cause(err error) error {
	if x.ctx.Err() != nil {
		return context.Cause(x.ctx)
	}
	return err
}

// Read gives the connection back at the end of the answer.
func (x *exchange) Read(p []byte) (int, error) {
	if x.connection == nil {
		return 0, io.EOF
	}
	n, err := x.response.Body.Read(p)
	if n > 0 {
		x.node.clearSilence()
	}
	if err == nil {
		return n, nil
	}
	if err != io.EOF {
		return n, x.cause(err)
	}
	if x.unwatch() && x.uploaded && !x.response.Close {
		x.node.idle.keep(x.connection)
		x.connection = nil
	}
	x.Close()
	return n, io.EOF
}

func (x *exchange) readAll() ([]byte, error) {
	body, err := io.ReadAll(io.LimitReader(x, maxDocument))
	if len(body) == maxDocument {
		return nil, errTooLong
	}
	return body, err
}

// Close does not close the response's body, which would wait for the rest of the answer.
func (x *exchange) Close() {
	if x.connection != nil {
		x.unwatch()
		x.connection.abort()
		x.connection = nil
	}
}
