package weir

import (
	"bytes"
	"context"
	"fmt"
	"net/http"
	"strings"
	"time"
)

// replicasWait is the time for which a node waits for other nodes' copies.
const replicasWait = 5 * time.Second

const plainRisk = "the events may have been stored; a key makes a retry safe"

// Produced is the result of storing events.
type Produced struct {
	ID       string // of the first event
	Number   uint64 // of the first event; 0 without an Expectation
	Count    int
	Cursor   string // as ReadConfig.WaitFor, it lets a read at any node see the events
	Repeated bool   // an earlier attempt, or a call with the same key, has stored the events

	Timer string    // with WithDelay or WithTime, the ID of the first timer
	Due   time.Time // of the timers; zero if Repeated

	// Cancelled means that the key belongs to a cancelled timer, so no event will appear.
	Cancelled bool
}

// A ProduceOption configures [Client.Produce], [Client.ProduceBatch] or [Job.Reply].
type ProduceOption func(*produceOptions)

type produceOptions struct {
	key, parent string
	expect      Expectation
	attributes  Attributes
	ttl         time.Duration
	replicas    int
	schedule    schedule
}

// WithKey sets an idempotency key: calls with the same key and namespace are stored once, whatever
// their data. It needs a majority of the nodes. An empty key is no key.
func WithKey(key string) ProduceOption {
	return func(o *produceOptions) { o.key = key }
}

// WithExpect numbers the events, or fails with [ErrVersionConflict] if the expectation does not
// hold. It needs a majority of the nodes.
func WithExpect(expect Expectation) ProduceOption {
	return func(o *produceOptions) { o.expect = expect }
}

// WithAttribute gives each event an attribute.
func WithAttribute(name string, values ...string) ProduceOption {
	return func(o *produceOptions) { o.attributes[name] = values }
}

// WithParent names the event that the new events follow.
func WithParent(id string) ProduceOption {
	return func(o *produceOptions) { o.parent = id }
}

// WithTTL has the events removed after this time. A token needs the right to trim.
func WithTTL(ttl time.Duration) ProduceOption {
	return func(o *produceOptions) { o.ttl = ttl }
}

// WithDelay makes a timer of each event, which appears after this delay, even if that is 0. It
// needs a majority of the nodes. A timer can only expect [AnyVersion].
func WithDelay(delay time.Duration) ProduceOption {
	return func(o *produceOptions) { o.schedule = scheduleAfter(delay) }
}

// WithTime is like [WithDelay], for a time. If that has passed, the events appear at once.
func WithTime(t time.Time) ProduceOption {
	return func(o *produceOptions) { o.schedule = schedule{at: formatDue(t)} }
}

// WithReplicas waits until this many nodes have the events, or else returns [ErrNotReplicated].
// It does not go with a key, an expectation or a timer.
func WithReplicas(count int) ProduceOption {
	return func(o *produceOptions) { o.replicas = count }
}

// isPlain reports whether there are no options but attributes.
func (o produceOptions) isPlain() bool {
	return o.key == "" && o.parent == "" && o.expect == "" && o.ttl == 0 && o.replicas == 0 &&
		o.schedule == schedule{}
}

func collect(options []ProduceOption) produceOptions {
	o := produceOptions{attributes: Attributes{}}
	for _, option := range options {
		option(&o)
	}
	return o
}

// Produce stores an event, and returns when it is on disk.
//
// With a key, an expectation or a timer, it is sent again until a node answers, and is stored once.
// Otherwise a lost answer is an [ErrUnknownOutcome].
//
// Concurrent calls with no options but attributes share requests. Each has its own outcome.
func (c *Client) Produce(
	ctx context.Context, namespace string, data []byte, options ...ProduceOption,
) (Produced, error) {
	o, call := collect(options), c.newCall(c.timeout)
	if o.isPlain() && len(data) <= maxSharedData && strings.HasPrefix(namespace, "/") {
		if _, err := o.attributes.pairs(); err != nil {
			return Produced{}, err
		}
		event := NewEvent{Data: data, Namespace: namespace, Attributes: o.attributes}
		if produced, err := call.share(ctx, event); err != errGoAlone {
			return produced, err
		}
		defer call.slot.release() // in case there is no attempt
	}
	return call.store(ctx, namespace, request{body: bytes.Clone(data)}, o)
}

// ProduceBatch is like [Client.Produce], and stores all of the events or none.
func (c *Client) ProduceBatch(
	ctx context.Context, namespace string, events []NewEvent, options ...ProduceOption,
) (Produced, error) {
	if len(events) == 0 {
		return Produced{}, invalid("a batch needs at least one event")
	}
	o := collect(options)
	body, err := appendEvents(nil, events, o.attributes, '\n')
	if err != nil {
		return Produced{}, err
	}
	return c.newCall(c.timeout).store(ctx, namespace, request{body: body, contentType: jsonLines}, o)
}

// store completes a request that has only its content, and sends it.
func (c *call) store(
	ctx context.Context, namespace string, r request, o produceOptions,
) (Produced, error) {
	attributes, err := o.attributes.pairs()
	if err != nil {
		return Produced{}, err
	}
	r.method, r.path, r.key = http.MethodPost, "/events", o.key
	if r.key == "" && (o.expect != "" || o.schedule != schedule{}) {
		r.key = randomKey() // otherwise a repeat would conflict, or set a second timer
	}
	r.query = params{
		"namespace": namespace,
		"attr":      attributes,
		"parent":    o.parent,
		"expect":    string(o.expect),
		"ttl":       o.ttl,
		"replicas":  o.replicas,
		"delay":     o.schedule.delay,
		"at":        o.schedule.at,
	}
	if o.replicas > 0 {
		c.role, c.wait = held, replicasWait
	}
	answer := struct {
		Produced
		remarks
		Nodes int
	}{Produced: Produced{Count: 1}, Nodes: o.replicas}
	c.client.warnOnce(ctx, o.schedule.warning)
	if err := c.write(ctx, r, plainRisk, &answer); err != nil {
		return Produced{}, err
	}
	c.client.report(ctx, answer.remarks, namespace)
	c.client.warnOnce(ctx, c.warnings...)
	if answer.Cancelled {
		c.client.warnOfCancelledTimer(ctx, namespace, answer.Timer)
	}
	if answer.Nodes < o.replicas {
		return answer.Produced, fmt.Errorf("%w: the events are stored, but so far on %d of %d nodes",
			ErrNotReplicated, answer.Nodes, o.replicas)
	}
	return answer.Produced, nil
}
