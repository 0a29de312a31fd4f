package weir

import (
	"bytes"
	"context"
	"crypto/tls"
	"errors"
	"io"
	"net"
	"net/http"
	"net/http/httptrace"
	"net/url"
	"strings"
	"sync/atomic"
	"time"
)

const (
	maxConnectTime = 3 * time.Second
	maxSilence     = 10 * time.Second
	probeTime      = 2 * time.Second
	searchPause    = 5 * time.Second
	largeBody      = 1 << 20

	// maxDocument fits the largest event, 64 MiB, if JSON escapes each of its bytes.
	maxDocument = 400 << 20
)

var (
	errSilent  = errors.New("timed out")
	errNotWeir = errors.New("the answer is not from weir: check the URL or proxy")
	errMoved   = errors.New("the client has changed to a better node")
	errTooLong = errors.New("the answer is too long to be from weir")
)

// A node is one address of the cluster.
type node struct {
	url  string
	next *node

	// The transports are used without an http.Client, which would follow redirects.
	transport *http.Transport
	probe     *http.Transport // asks a legacy node for its cluster
	legacy    atomic.Bool     // see identity.go
}

func (c *Client) newNode(address string, tlsConfig *tls.Config) (*node, error) {
	// A malformed URL may contain a token, so the errors do not quote it.
	u, err := url.Parse(address)
	if err != nil || (u.Scheme != "http" && u.Scheme != "https") || u.Hostname() == "" {
		return nil, invalid(`the URL of a node looks like "http://localhost:3000"`)
	}
	if u.User != nil || strings.ContainsAny(address, "?#") {
		return nil, invalid("a URL must not have a user, query or fragment: use Config.Token")
	}
	if tlsConfig != nil {
		tlsConfig = tlsConfig.Clone()
		tlsConfig.NextProtos = nil // the transports speak only HTTP/1.1
	}
	dialer := &net.Dialer{Timeout: min(maxConnectTime, c.timeout/2)}
	n := &node{url: strings.TrimRight(u.String(), "/")}
	n.transport = &http.Transport{
		DialContext: func(ctx context.Context, network, address string) (net.Conn, error) {
			if n.legacy.Load() {
				// ctx is not passed on: the request's trace must not see the probe.
				if err := c.checkStatus(context.Background(), n); err != nil {
					return nil, err
				}
			}
			return dialer.DialContext(ctx, network, address)
		},
		TLSClientConfig:       tlsConfig,
		TLSHandshakeTimeout:   c.silence(),
		DisableCompression:    true,
		MaxIdleConnsPerHost:   64,
		IdleConnTimeout:       30 * time.Second, // well before a node or proxy would close it
		ExpectContinueTimeout: time.Second,
	}
	n.probe = n.transport.Clone()
	n.probe.DialContext = dialer.DialContext
	n.probe.DisableKeepAlives = true
	return n, nil
}

// silence returns the time after which a node that sends nothing has failed.
func (c *Client) silence() time.Duration {
	return min(maxSilence, c.timeout/2)
}

// findBetterNode changes to a node that reaches more members than a node that is cut off has said.
// That node must know the subscription, unless its name is empty.
func (c *Client) findBetterNode(ctx context.Context, reach *int, subscription string) bool {
	next := c.nextSearch.Load()
	if reach == nil || len(c.nodes) == 1 || (next != nil && time.Now().Before(*next)) {
		return false
	}
	query := params{"read": true, "reach": *reach + 1}
	r := request{method: http.MethodGet, path: "/readyz", query: query}
	for _, n := range c.nodes {
		if c.answersOK(ctx, n, r, "") && (subscription == "" || c.knows(ctx, n, subscription)) {
			c.current.Store(n)
			return true
		}
	}
	later := time.Now().Add(searchPause)
	c.nextSearch.Store(&later)
	return false
}

func (c *Client) knows(ctx context.Context, n *node, subscription string) bool {
	token, err := c.tokens.get(ctx, nil)
	r := request{method: http.MethodGet, path: subscriptionPath(subscription)}
	return err == nil && c.answersOK(ctx, n, r, *token)
}

func (c *Client) answersOK(ctx context.Context, n *node, r request, token string) bool {
	x, err := c.startInCluster(ctx, &exchange{node: n, silence: probeTime}, r, token)
	x.Close()
	return err == nil && x.response.StatusCode == http.StatusOK
}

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
	silence  time.Duration
	sent     atomic.Bool // the request may have reached the node
	response *http.Response
	watchdog *time.Timer
	cancel   context.CancelCauseFunc
}

// start sends the request, and reads the head of the answer. Close must follow in any case.
func (x *exchange) start(ctx context.Context, via *http.Transport, r request, h http.Header) error {
	ctx, x.cancel = context.WithCancelCause(ctx)
	x.watchdog = time.AfterFunc(x.silence, func() { x.cancel(errSilent) })
	defer x.watchdog.Stop()

	ctx = httptrace.WithClientTrace(ctx, &httptrace.ClientTrace{
		// A POST asks for a second connection only if it wrote nothing to the first.
		GetConn: func(string) { x.sent.Store(false) },
		GotConn: func(httptrace.GotConnInfo) { x.sent.Store(true) },
	})
	target := x.node.url + r.path + r.query.encode()
	req, err := http.NewRequestWithContext(ctx, r.method, target, bytes.NewReader(r.body))
	if err != nil {
		return err
	}
	req.Header = h
	if len(r.body) > largeBody {
		req.GetBody = func() (io.ReadCloser, error) {
			return io.NopCloser(upload{x, bytes.NewReader(r.body)}), nil
		}
		req.Body, _ = req.GetBody()
	}
	x.response, err = via.RoundTrip(req)
	return err
}

func (x *exchange) Read(p []byte) (int, error) {
	x.watchdog.Reset(x.silence)
	defer x.watchdog.Stop()
	return x.response.Body.Read(p)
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

// An upload is a request body whose progress counts as a sign of life.
type upload struct {
	exchange *exchange
	body     io.Reader
}

func (u upload) Read(p []byte) (int, error) {
	u.exchange.watchdog.Reset(u.exchange.silence)
	return u.body.Read(p)
}
