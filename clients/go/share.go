package weir

// Plain produces share requests when there are many. A node has a few slots, each for one attempt.
// A produce that finds a free slot goes alone. The others wait in a queue, and the next free slot
// sends them as one batch. If its first attempt certainly had no effect, each caller goes on alone,
// and so gets its own outcome. If it is in doubt, the batch is repeated whole, without a slot.

import (
	"container/list"
	"context"
	"errors"
	"fmt"
	"net/http"
	"slices"
	"strconv"
	"sync"
	"time"
)

const (
	slotsPerNode    = 4
	maxSharedData   = 64 << 10 // of one event
	maxSharedEvents = 1000
	maxSharedBytes  = 1 << 20

	counterDigits = 20 // an ID is a counter and a node's number
	idDigits      = 25
)

// errGoAlone tells a caller that its event is not stored, and needs a request of its own.
var errGoAlone = errors.New("the shared request had no effect")

// A sharing is the queue of the produces that wait for a slot.
type sharing struct {
	mutex     sync.Mutex
	queue     list.List // of *sharer
	gathering bool      // a goroutine waits for a slot, to take the oldest of the queue
}

// A sharer is a caller whose event travels in a shared request.
type sharer struct {
	namespace string
	line      []byte
	done      chan struct{} // closed when result and err are set
	result    Produced
	err       error

	// Under sharing.mutex:
	position *list.Element
	request  *sharedRequest // nil while it is in the queue
}

type sharedRequest struct {
	sharers []*sharer
	waiting int // under sharing.mutex: the sharers that have not given up
	cancel  context.CancelFunc
}

// share stores the event with a shared request, or returns errGoAlone. In that case the call may
// have got a slot for its first attempt.
func (c *call) share(ctx context.Context, event NewEvent) (Produced, error) {
	// From here on there is a token, so no slot waits for the token function.
	if _, err := c.token(ctx, nil); err != nil {
		return Produced{}, err
	}
	if err := ctx.Err(); err != nil {
		return Produced{}, err
	}
	if c.slot = c.client.choose(ctx).slots.tryTake(); c.slot != nil {
		return Produced{}, errGoAlone
	}
	line, err := appendEvent(make([]byte, 0, len(event.Data)+len(event.Namespace)+32), event, nil)
	if err != nil || len(line) >= maxSharedBytes {
		return Produced{}, errGoAlone
	}
	own := &sharer{namespace: event.Namespace, line: line, done: make(chan struct{})}
	c.client.enqueue(own)
	expiry := time.NewTimer(c.left())
	defer expiry.Stop()
	select {
	case <-own.done:
		return own.result, own.err
	case <-ctx.Done():
		err = ctx.Err()
	case <-expiry.C:
		err = errSilent
	}
	if c.client.sharing.withdraw(own) {
		if err == errSilent {
			err = fmt.Errorf("%w (earlier produces took all of Config.Timeout, "+
				"or Config.MaxConnections is too low)", ErrUnavailable)
		}
		return Produced{}, err
	}
	select {
	case <-own.done:
		if own.err == nil || own.err == errGoAlone {
			return own.result, own.err
		}
	default:
	}
	return Produced{}, &UnknownOutcomeError{Cause: err, risk: plainRisk, contextErr: ctx.Err()}
}

func (c *Client) enqueue(own *sharer) {
	s := &c.sharing
	s.mutex.Lock()
	defer s.mutex.Unlock()
	own.position = s.queue.PushBack(own)
	if !s.gathering {
		s.gathering = true
		go c.gather()
	}
}

// withdraw reports whether the sharer was still in the queue. The last sharer that leaves a
// request aborts it.
func (s *sharing) withdraw(own *sharer) bool {
	s.mutex.Lock()
	defer s.mutex.Unlock()
	if own.request == nil {
		s.queue.Remove(own.position)
		return true
	}
	if own.request.waiting--; own.request.waiting == 0 {
		own.request.cancel()
	}
	return false
}

// gather waits for a slot and a connection, and sends the oldest events of the queue.
func (c *Client) gather() {
	ctx, cancel := context.WithCancel(context.Background())
	defer cancel()
	var n *node
	var slot, connection *place
	for err := errMoved; err != nil; {
		slot.release()
		n = c.choose(ctx)
		if slot, err = c.await(ctx, n, &n.slots, forever); err == nil {
			connection, err = c.await(ctx, n, &n.places, forever)
		}
	}
	release := func() {
		connection.release()
		slot.release()
	}
	defer release()
	if sharers, body := c.takeSharers(cancel); len(sharers) > 0 {
		first, err := c.sendShared(ctx, n, sharers, body, release)
		answerSharers(sharers, first, err)
	}
}

// takeSharers moves the oldest sharers into a request, and leaves the others to a new goroutine.
func (c *Client) takeSharers(cancel context.CancelFunc) ([]*sharer, []byte) {
	s, r, size := &c.sharing, &sharedRequest{cancel: cancel}, 0
	s.mutex.Lock()
	for s.queue.Len() > 0 && len(r.sharers) < maxSharedEvents {
		next := s.queue.Front().Value.(*sharer)
		if size+len(next.line)+1 > maxSharedBytes {
			break
		}
		s.queue.Remove(next.position)
		next.request, r.sharers, size = r, append(r.sharers, next), size+len(next.line)+1
	}
	r.waiting = len(r.sharers)
	if s.gathering = s.queue.Len() > 0; s.gathering {
		go c.gather()
	}
	s.mutex.Unlock()

	body := make([]byte, 0, size)
	for _, each := range r.sharers {
		body = append(append(body, each.line...), '\n')
	}
	return r.sharers, body
}

// sendShared sends a shared request. It calls release after the first attempt, and before it logs,
// because the logger may produce events.
func (c *Client) sendShared(
	ctx context.Context, n *node, sharers []*sharer, body []byte, release func(),
) (Produced, error) {
	call := c.newCall(c.timeout)
	call.tag = &tag{}
	r := request{
		method: http.MethodPost, path: "/events", query: params{}, contentType: jsonLines, body: body,
	}
	answer := struct {
		Produced
		remarks
	}{Produced: Produced{Count: 1}}
	x, err := call.attemptTagged(ctx, n, r, c.tokens.last())
	if err == nil {
		err = decodeAnswer(x, &receipt{&answer})
	}
	if err != nil {
		effect := effectOf(x, err)
		hasLeft := effect != refusedForGood && ctx.Err() == nil
		if hasLeft {
			c.leave(n) // before the next request takes the slot
		}
		release()
		if effect != inDoubt {
			if hasLeft {
				c.log.WarnContext(ctx, "weir: node failed", "node", n.url, "error", err)
			}
			return Produced{}, errGoAlone
		}
		if err = call.judge(ctx, x, err); err == nil {
			err = call.do(ctx, r, &receipt{&answer})
		}
	}
	if err == nil && (answer.Count != len(sharers) || len(answer.ID) != idDigits) {
		err = errNotWeir
	}
	if err != nil {
		return Produced{}, err
	}
	c.lanes.keep(call.tag)
	release()
	c.warnOnce(ctx, call.warnings...)
	if answer.remarks != (remarks{}) {
		c.report(ctx, answer.remarks, namespacesOf(sharers)...)
	}
	return answer.Produced, nil
}

// answerSharers gives each caller its result. The events of a batch have consecutive counters.
func answerSharers(sharers []*sharer, first Produced, err error) {
	var counter uint64
	if err == nil {
		counter, err = strconv.ParseUint(first.ID[:counterDigits], 10, 64)
	}
	for i, each := range sharers {
		switch err {
		case nil:
			id := fmt.Sprintf("%0*d%s", counterDigits, counter+uint64(i), first.ID[counterDigits:])
			each.result = first
			each.result.ID, each.result.Count = id, 1
		case errGoAlone:
			each.err = err
		default:
			each.err = &UnknownOutcomeError{Cause: err, risk: plainRisk}
		}
		close(each.done)
	}
}

func namespacesOf(sharers []*sharer) (namespaces []string) {
	for _, each := range sharers {
		namespaces = append(namespaces, each.namespace)
	}
	slices.Sort(namespaces)
	return slices.Compact(namespaces)
}
