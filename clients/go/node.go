package weir

import (
	"cmp"
	"context"
	"crypto/tls"
	"errors"
	"net"
	"net/http"
	"net/url"
	"strings"
	"sync/atomic"
	"time"
)

const (
	maxFirstConnectTime = 3 * time.Second // while other nodes are untried
	maxSilence          = 10 * time.Second
	minProbeTime        = 2 * time.Second
	searchPause         = 5 * time.Second

	// minIdleConnections leaves room for the connections of workers, which are outside the pool.
	minIdleConnections = 64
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

	places      pool                      // for Config.MaxConnections
	lanes       pool                      // see share.go
	silentSince atomic.Pointer[time.Time] // the start of the oldest attempt since its last bytes
	signs       atomic.Uint64             // counts the ends of its silence

	// The transports are used without an http.Client, which would follow redirects.
	transport *http.Transport
	probe     *http.Transport // asks a legacy node for its cluster
	legacy    atomic.Bool     // see identity.go
}

func (c *Client) newNode(address string, tlsConfig *tls.Config, places int) (*node, error) {
	// A malformed URL may contain a token, so the errors do not quote it.
	u, err := url.Parse(address)
	if err != nil || (u.Scheme != "http" && u.Scheme != "https") || u.Hostname() == "" {
		return nil, invalid(`the URL of a node looks like "http://localhost:3000"`)
	}
	if u.User != nil || strings.ContainsAny(address, "?#") {
		return nil, invalid("a URL must not have a user, query or fragment: use Config.Token")
	}
	if u.Scheme == "http" {
		tlsConfig = nil
	} else {
		tlsConfig = cmp.Or(tlsConfig, &tls.Config{}).Clone()
		tlsConfig.NextProtos = nil // the transports speak only HTTP/1.1
	}
	n := &node{url: strings.TrimRight(u.String(), "/")}
	n.places.free, n.lanes.free = places, lanesPerNode
	open := func(ctx context.Context, _, address string) (net.Conn, error) {
		return dial(ctx, address, tlsConfig, ctx.Value(limitsKey{}).(limits))
	}
	checkAndOpen := func(ctx context.Context, network, address string) (net.Conn, error) {
		if n.legacy.Load() {
			// ctx is not passed on: the request's trace must not see the probe.
			err := c.checkStatus(context.Background(), n, ctx.Value(limitsKey{}).(limits))
			if err != nil {
				return nil, err
			}
		}
		return open(ctx, network, address)
	}
	n.transport = &http.Transport{
		DialContext:           checkAndOpen,
		DialTLSContext:        checkAndOpen,
		DisableCompression:    true,
		MaxIdleConnsPerHost:   max(places, minIdleConnections),
		IdleConnTimeout:       30 * time.Second, // well before a node or proxy would close it
		ExpectContinueTimeout: time.Second,
	}
	n.probe = n.transport.Clone()
	n.probe.DialContext, n.probe.DialTLSContext = open, open
	n.probe.DisableKeepAlives = true
	return n, nil
}

// expectAnswer starts to count the node's silence, unless an earlier attempt has done so.
func (n *node) expectAnswer() {
	now := time.Now()
	n.silentSince.CompareAndSwap(nil, &now)
}

func (n *node) clearSilence() {
	n.silentSince.Store(nil)
	n.signs.Add(1)
}

func (n *node) silentFor() time.Duration {
	if since := n.silentSince.Load(); since != nil {
		return time.Since(*since)
	}
	return 0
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
	limit, timedOut := max(minProbeTime, time.Duration(c.probeTime.Load())), false
	answersOK := func(n *node, r request, token string) bool {
		x, err := c.startInCluster(ctx, &exchange{node: n, limits: uniformLimits(limit)}, r, token)
		x.Close()
		timedOut = timedOut || isTimeout(err)
		return err == nil && x.response.StatusCode == http.StatusOK
	}
	show := request{method: http.MethodGet, path: subscriptionPath(subscription)}
	for _, n := range c.nodes {
		if answersOK(n, r, "") && (subscription == "" || answersOK(n, show, c.tokens.last())) {
			c.move(c.current.Load(), n)
			c.probeTime.Store(0)
			return true
		}
	}
	if timedOut {
		c.probeTime.Store(int64(min(2*limit, c.silence())))
	}
	later := time.Now().Add(searchPause)
	c.nextSearch.Store(&later)
	return false
}
