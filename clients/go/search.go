package weir

import (
	"context"
	"net/http"
	"sync"
	"sync/atomic"
	"time"
)

const (
	minProbeTime = 2 * time.Second
	searchPause  = 5 * time.Second
	searchPoll   = time.Second
)

// A search looks for a better node beside the reading of one tail or worker. Each address has its
// own probe, so a silent one delays neither the reader nor the others.
type search struct {
	client       *Client
	subscription string // which the better node must know, unless it is empty

	ctx       context.Context
	cancel    context.CancelFunc // nil while there is no search
	nextRound time.Time
	probes    sync.WaitGroup
	probed    sync.Map // has the nodes whose probes are running
	found     atomic.Pointer[node]
}

// changeNode changes to a node that was found to reach more members, or else searches on. reach is
// from the node's last answer, and nil unless it is cut off. It never waits for a node.
func (s *search) changeNode(ctx context.Context, reach *int) bool {
	c := s.client
	switch found := s.found.Load(); {
	case reach == nil || len(c.nodes) == 1:
		s.stop()
	case found != nil:
		c.move(c.current.Load(), found)
		s.stop()
		return true
	case !time.Now().Before(s.nextRound):
		if s.cancel == nil {
			s.ctx, s.cancel = context.WithCancel(ctx)
		}
		s.nextRound = time.Now().Add(searchPause)
		for _, n := range c.nodes {
			if _, running := s.probed.LoadOrStore(n, nil); !running {
				s.probes.Add(1)
				go s.probe(n, *reach)
			}
		}
	}
	return false
}

// limitWait shortens a worker's poll during a search, because it changes nodes only between polls.
func (s *search) limitWait(wait time.Duration) time.Duration {
	if s.cancel == nil {
		return wait
	}
	return min(wait, searchPoll)
}

func (s *search) stop() {
	if s.cancel != nil {
		s.cancel()
		s.probes.Wait()
		s.found.Store(nil)
		s.cancel, s.nextRound = nil, time.Time{}
	}
}

func (s *search) probe(n *node, reach int) {
	defer s.probes.Done()
	defer s.probed.Delete(n)
	if s.accepts(n, "/readyz", params{"read": true, "reach": reach + 1}, "") &&
		(s.subscription == "" ||
			s.accepts(n, subscriptionPath(s.subscription), nil, s.client.tokens.last())) {
		s.found.CompareAndSwap(nil, n)
	}
}

func (s *search) accepts(n *node, path string, query params, token string) bool {
	x := &exchange{node: n, limits: uniformLimits(max(minProbeTime, s.client.silence())), probe: true}
	defer x.Close()
	r := request{method: http.MethodGet, path: path, query: query}
	return s.client.startInCluster(s.ctx, x, r, token) == nil && x.response.StatusCode == http.StatusOK
}
