package weir

import (
	"container/list"
	"context"
	"errors"
	"sync"
	"time"
)

var errNoPlace = errors.New("all connections were busy: raise Config.MaxConnections or Timeout")

// A pool is a semaphore that serves its waiters in order. Unlike with a channel, a waiter keeps its
// position while it checks whether its node is still the current one.
type pool struct {
	mutex   sync.Mutex
	free    int
	waiting list.List // of *place
}

// A place is a share of a pool, or a position in its queue.
type place struct {
	pool     *pool         // nil after release
	granted  chan struct{} // nil if there was no need to wait
	position *list.Element // nil once granted
}

// tryTake returns a free place, or nil.
func (p *pool) tryTake() *place {
	p.mutex.Lock()
	defer p.mutex.Unlock()
	if p.free == 0 {
		return nil
	}
	p.free--
	return &place{pool: p}
}

// join returns a place, which may not be granted yet.
func (p *pool) join() *place {
	p.mutex.Lock()
	defer p.mutex.Unlock()
	own := &place{pool: p}
	if p.free > 0 {
		p.free--
	} else {
		own.granted, own.position = make(chan struct{}), p.waiting.PushBack(own)
	}
	return own
}

// release gives up the place or the position. It ignores nil, and a second call.
func (own *place) release() {
	if own == nil || own.pool == nil {
		return
	}
	p := own.pool
	own.pool = nil
	p.mutex.Lock()
	defer p.mutex.Unlock()
	if own.position != nil {
		p.waiting.Remove(own.position)
	} else if first := p.waiting.Front(); first != nil {
		next := p.waiting.Remove(first).(*place)
		next.position = nil
		close(next.granted)
	} else {
		p.free++
	}
}

// await takes a place in a pool of the node n. It returns errMoved if the client leaves that node,
// and errNoPlace after the limit.
func (c *Client) await(ctx context.Context, n *node, p *pool, limit time.Duration) (*place, error) {
	own := p.join()
	if own.granted == nil {
		return own, nil
	}
	for start := time.Now(); ; {
		granted := false
		select {
		case <-own.granted:
			granted = true
		case <-time.After(min(c.silence(), limit-time.Since(start))):
		case <-ctx.Done():
		}
		var err error
		switch {
		case ctx.Err() != nil:
			err = ctx.Err()
		case time.Since(start) >= limit && !granted:
			err = errNoPlace
		case c.choose(ctx) != n:
			err = errMoved
		case granted:
			return own, nil
		default:
			continue
		}
		own.release()
		return nil, err
	}
}
