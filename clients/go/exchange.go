package weir

import (
	"bytes"
	"context"
	"io"
	"net/http"
	"net/http/httptrace"
	"strings"
	"sync/atomic"
	"time"
)

const (
	largeBody = 1 << 20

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
	body         []byte // net/http may still read it after the call, so it is never the user's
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
		// With the canonical spelling, net/http would repeat the request by itself, and hide
		// that its first attempt may be stored.
		const name = "idempotency-key"
		header[name] = []string{`"` + keyEscaper.Replace(r.key) + `"`}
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
	upload   time.Duration // replaces limits.answer until the head of the answer
	writing  time.Duration // the total time of its writes
	sent     atomic.Bool   // the request may have reached the node
	response *http.Response
	watchdog *time.Timer
	cancel   context.CancelCauseFunc
}

// start sends the request, and reads the head of the answer. Close must follow in any case.
func (x *exchange) start(ctx context.Context, via *http.Transport, r request, h http.Header) error {
	ctx, x.cancel = context.WithCancelCause(ctx)
	hidden := min(time.Duration(len(r.body))*timePerUploadedByte, x.limits.step/2)
	x.upload = hidden + min(x.limits.answer, forever-hidden)
	x.watchdog = time.AfterFunc(forever, func() { x.cancel(errSilent) })
	defer x.watchdog.Stop()

	ctx = httptrace.WithClientTrace(context.WithValue(ctx, limitsKey{}, x.limits),
		&httptrace.ClientTrace{
			GetConn: func(string) { x.watchdog.Stop() }, // dial has its own limits
			GotConn: func(info httptrace.GotConnInfo) {
				x.watchdog.Reset(x.upload)
				info.Conn.(*connection).user.Store(x)
			},
		})
	target := x.node.url + r.path + r.query.encode()
	req, err := http.NewRequestWithContext(ctx, r.method, target, bytes.NewReader(r.body))
	if err != nil {
		return err
	}
	req.Header = h
	if x.response, err = via.RoundTrip(req); err == nil {
		x.sent.Store(true)
		x.node.clearSilence()
	}
	return err
}

// uploaded notes that a part of the request was written, which took this long.
func (x *exchange) uploaded(took time.Duration) {
	x.watchdog.Reset(x.upload)
	if x.writing += took; x.writing > bufferTime {
		x.node.clearSilence()
	}
}

func (x *exchange) Read(p []byte) (int, error) {
	x.watchdog.Reset(x.limits.answer)
	defer x.watchdog.Stop()
	n, err := x.response.Body.Read(p)
	if n > 0 {
		x.node.clearSilence()
	}
	return n, err
}

func (x *exchange) readAll() ([]byte, error) {
	body, err := io.ReadAll(io.LimitReader(x, maxDocument))
	if len(body) == maxDocument {
		return nil, errTooLong
	}
	return body, err
}

func (x *exchange) Close() {
	if x.response != nil {
		x.response.Body.Close()
	}
	x.cancel(nil)
}
