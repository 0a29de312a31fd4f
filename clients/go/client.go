// Package weir is a client for weir, the clustered event stream server.
//
// A [Client] talks to one node over HTTP, and moves to the next if that node fails. It resumes
// reads, extends leases, and repeats a write only if that cannot store it twice.
//
// A call that returns an error has stored no events, unless the error matches [ErrUnknownOutcome]
// or [ErrNotReplicated].
package weir

import (
	"cmp"
	"context"
	"crypto/tls"
	"fmt"
	"log/slog"
	"regexp"
	"slices"
	"strings"
	"sync/atomic"
	"time"
)

// Config configures a [Client]. Only URLs is required.
type Config struct {
	// URLs are the nodes of one cluster, such as "http://localhost:3000".
	URLs []string

	// Token supplies the access token. For a fixed one, use [StaticToken].
	Token TokenFunc

	// TLS configures https URLs. By default, the system's certificates verify the nodes.
	TLS *tls.Config

	// Timeout is the time for which a call tries the nodes, 30 seconds by default. Tails and
	// workers try for ever. A silent node is left after half of it, or 10 seconds at most.
	Timeout time.Duration

	// MaxConnections limits the requests under way at each node, 32 by default. Further calls wait
	// for their turn, within Timeout. Tails, workers and the repeats of plain produces have their
	// own connections.
	MaxConnections int

	// Cluster is the UUID of the only cluster that the client may use. The default is the first
	// cluster that answers.
	Cluster string

	// Logger gets warnings, such as those about failed nodes. The default is [slog.Default].
	Logger *slog.Logger
}

// A Client is a connection to a cluster. It is safe for concurrent use.
type Client struct {
	current  atomic.Pointer[node] // gets all requests until it fails
	nodes    []*node
	cluster  atomic.Pointer[string] // nil until the UUID is known
	lastID   atomic.Pointer[string] // the highest Weir-Last-Id; nil before the first write
	tokens   *tokenCache
	sharing  sharing
	lanes    idleLanes
	timeout  time.Duration
	log      *slog.Logger
	warnings warnings

	lastMixedWarning atomic.Int64 // in minutes of Unix time
}

var uuidSyntax = regexp.MustCompile(`^[0-9a-f]{8}(-[0-9a-f]{4}){3}-[0-9a-f]{12}$`)

// New returns a client. It does not contact a node.
func New(config Config) (*Client, error) {
	if len(config.URLs) == 0 {
		return nil, invalid("Config.URLs needs at least one node")
	}
	if config.Timeout < 0 {
		return nil, invalid("Config.Timeout must not be negative")
	}
	if config.MaxConnections < 0 {
		return nil, invalid("Config.MaxConnections must not be negative")
	}
	c := &Client{
		timeout: cmp.Or(config.Timeout, 30*time.Second),
		log:     cmp.Or(config.Logger, slog.Default()),
	}
	c.tokens = &tokenCache{
		fetch: config.Token, timeout: c.timeout, log: c.log, lock: make(chan struct{}, 1),
	}
	if uuid := strings.ToLower(config.Cluster); uuid != "" {
		if !uuidSyntax.MatchString(uuid) {
			return nil, invalid("Config.Cluster must be the UUID that weir status shows")
		}
		c.cluster.Store(&uuid)
	}
	for i, url := range config.URLs {
		n, err := c.newNode(url, config.TLS, cmp.Or(config.MaxConnections, 32))
		if err != nil {
			return nil, fmt.Errorf("%w (Config.URLs[%d])", err, i)
		}
		c.nodes = append(c.nodes, n)
	}
	for i, n := range c.nodes {
		n.next = c.nodes[(i+1)%len(c.nodes)]
	}
	c.current.Store(c.nodes[0])
	return c, nil
}

// Close closes the idle connections. To end running calls, cancel their contexts.
func (c *Client) Close() {
	for _, n := range c.nodes {
		n.idle.close()
	}
}

// choose returns the node for an attempt. A node's silence counts across calls, because callers
// may cancel each of them before it times out.
func (c *Client) choose(ctx context.Context) *node {
	n := c.current.Load()
	if n.next != n && n.silentFor() >= c.silence() && c.leave(n) {
		c.log.WarnContext(ctx, "weir: node failed", "node", n.url, "error", errSilent)
	}
	return c.current.Load()
}

// leave moves on from a failed node, unless another goroutine has done so.
func (c *Client) leave(n *node) bool {
	return c.move(n, n.next)
}

// move reports whether from was still the current node.
func (c *Client) move(from, to *node) bool {
	if c.current.Load() != from {
		return false
	}
	to.clearSilence() // an attempt may have begun there just as the client left it
	defer from.clearSilence()
	return c.current.CompareAndSwap(from, to)
}

// remarks are the fields in which a node comments on a successful request.
type remarks struct {
	Mixed  bool
	Remark string
}

// report logs remarks. The warning comes once a minute at most.
func (c *Client) report(ctx context.Context, r remarks, namespaces ...string) {
	if r.Mixed {
		if minute := time.Now().Unix() / 60; c.lastMixedWarning.Swap(minute) != minute {
			c.log.WarnContext(ctx, "weir: plain events in a numbered namespace make Update fail; "+
				"produce with an expectation, such as AnyVersion", "namespaces", namespaces)
		}
	} else if r.Remark != "" {
		c.log.DebugContext(ctx, "weir: remark", "text", r.Remark, "namespaces", namespaces)
	}
}

// warnOfContradictions logs the names for which a selection demands several values at once.
func (c *Client) warnOfContradictions(ctx context.Context, all Attributes) {
	for name, values := range all {
		if slices.ContainsFunc(values, func(value string) bool { return value != values[0] }) {
			c.log.WarnContext(ctx, "weir: an event must have all the given values of an attribute; "+
				"for any of them, use AnyAttributes", "attribute", name)
		}
	}
}
