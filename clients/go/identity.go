package weir

// A client stays in its cluster, even if another cluster takes over one of its addresses. A node
// names its cluster in each answer, and refuses a request that names another.
//
// Each write also names the client's last id in that cluster, so that any node keeps their order.
// A read of events or timers names it too, so that any node first waits for the client's writes.

import (
	"context"
	"errors"
	"fmt"
	"net/http"
	"strings"
)

var errWrongCluster = errors.New("wrong cluster")

// startInCluster starts an exchange that has no effect if its node is in another cluster.
func (c *Client) startInCluster(ctx context.Context, x *exchange, r request, token string) error {
	header := r.header(token)
	if uuid := c.cluster.Load(); uuid != nil {
		header.Set("If-Weir-Cluster", *uuid)
	}
	if last := c.lastID.Load(); last != nil && r.followsWrites() {
		header.Set("Weir-Last-Id", *last)
	}
	if err := x.start(ctx, r, header); err != nil {
		return err
	}
	found, status := x.response.Header.Get("Weir-Cluster"), x.response.StatusCode
	// A refused token may mean a foreign node, whose cluster must not be adopted. The probe checks
	// no token.
	if found == "" || found == "none" || r.path == probePath || status == http.StatusUnauthorized ||
		status == http.StatusForbidden || status == http.StatusMisdirectedRequest {
		return nil
	}
	if err := c.adopt(found); err != nil {
		return err
	}
	c.raiseLastID(x.response.Header.Get("Weir-Last-Id"))
	return nil
}

func (r request) followsWrites() bool {
	return r.method == http.MethodPost ||
		(r.method == http.MethodGet && (r.path == "/events" || strings.HasPrefix(r.path, "/timers")))
}

// raiseLastID keeps the higher id, because concurrent or repeated writes may name older events.
func (c *Client) raiseLastID(found string) {
	if found == "" {
		return
	}
	for last := c.lastID.Load(); last == nil || *last < found; last = c.lastID.Load() {
		c.lastID.CompareAndSwap(last, &found)
	}
}

// adopt makes the first cluster that it sees the client's own, and refuses all others.
func (c *Client) adopt(found string) error {
	c.cluster.CompareAndSwap(nil, &found)
	if own := *c.cluster.Load(); own != found {
		return fmt.Errorf("%w: this node belongs to cluster %s, not to %s; check the addresses",
			errWrongCluster, found, own)
	}
	return nil
}
