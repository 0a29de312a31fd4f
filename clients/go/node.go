package weir

import (
	"bufio"
	"bytes"
	"cmp"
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
	url     string
	host    string      // in ASCII, as for the header
	address string      // likewise, but always with a port
	prefix  string      // of each path
	tls     *tls.Config // nil for plain HTTP
	next    *node

	places      pool                      // for Config.MaxConnections
	slots       pool                      // see share.go
	silentSince atomic.Pointer[time.Time] // the start of the oldest attempt since its last bytes
	signs       atomic.Uint64             // counts the ends of its silence

	target atomic.Pointer[target] // nil before the first plain produce

	idle idleConnections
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
		tlsConfig.NextProtos = nil // the client speaks only HTTP/1.1
	}
	n := &node{url: strings.TrimRight(u.String(), "/"), tls: tlsConfig}
	n.prefix = strings.TrimRight(u.EscapedPath(), "/")
	if n.host, err = asciiHost(u); err != nil {
		return nil, invalid("the URL of a node has an invalid host name")
	}
	name := (&url.URL{Host: n.host}).Hostname()
	if strings.Contains(u.Hostname(), ":") {
		name = u.Hostname() // with the zone of an IPv6 address, which the header lacks
	}
	port := map[string]string{"http": "80", "https": "443"}[u.Scheme]
	n.address = net.JoinHostPort(name, cmp.Or(u.Port(), port))
	n.places.free, n.slots.free = places, slotsPerNode
	n.idle.limit = max(places, minIdleConnections)
	return n, nil
}

// asciiHost lets net/http encode an international name, for which it has no public function.
func asciiHost(u *url.URL) (string, error) {
	var head bytes.Buffer
	if err := (&http.Request{URL: &url.URL{Host: u.Host}}).Write(&head); err != nil {
		return "", err
	}
	r, err := http.ReadRequest(bufio.NewReader(&head))
	if err != nil {
		return "", err
	}
	return r.Host, nil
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
