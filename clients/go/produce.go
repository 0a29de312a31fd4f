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
	Nodes    int    // that had plain events on disk at the answer; 0 if the node does not tell

	Timer string    // with WithDelay or WithTime, the ID of the first timer
	Due   time.Time // of the timers; zero if Repeated

	// Cancelled means that the key belongs to a cancelled timer, so no event will appear.
	Cancelled bool
}

// A ProduceOption configures [Client.Produce], [Client.ProduceBatch] or [Job.Reply].
type ProduceOption func(*produceOptions)

type produceOptions struct {
	key, parent string
	local       bool
	expect      Expectation
	attributes  Attributes
	ttl         time.Duration
	replicas    int
	schedule    schedule

	subscription string // of the job that the event answers
}

// WithKey sets an idempotency key: calls with the same key and namespace are stored once, whatever
// their data. It needs a majority of the nodes. An empty key is no key.
func WithKey(key string) ProduceOption {
	return func(o *produceOptions) { o.key = key }
}

// WithLocal lets the key of [WithKey] need only one node, which never stores a key that it already
// has. Two nodes may both store it, if neither has the other's event yet. It does not go with an
// expectation or a timer.
func WithLocal() ProduceOption {
	return func(o *produceOptions) { o.local = true }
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
// It does not go with an expectation, a timer, or a key that is not local.
func WithReplicas(count int) ProduceOption {
	return func(o *produceOptions) { o.replicas = count }
}

// isPlain reports whether there are no options but attributes.
func (o produceOptions) isPlain() bool {
	return o.key == "" && o.parent == "" && o.expect == "" && o.ttl == 0 && o.replicas == 0 &&
		o.schedule == schedule{} && !o.local && o.subscription == ""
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
// If the answer is lost, it is sent again, and is stored once. If the node that may have a plain
// event stays out of reach for 10 seconds, the error is [ErrUnknownOutcome].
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
	if r.key == "" || o.local {
		c.tag = &tag{}
	}
	r.query = params{
		"local":     o.local,
		"namespace": namespace,
		"attr":      attributes,
		"parent":    o.parent,
		"expect":    string(o.expect),
		"ttl":       o.ttl,
		"replicas":  o.replicas,
		"delay":     o.schedule.delay,
		"at":        o.schedule.at,

		"subscription": o.subscription,
	}
	if o.replicas > 0 {
		c.role, c.wait = held, replicasWait
	}
	answer := struct {
		Produced
		remarks
	}{Produced: Produced{Count: 1}}
	c.client.warnOnce(ctx, o.schedule.warning)
	if err := c.write(ctx, r, plainRisk, &answer); err != nil {
		return Produced{}, err
	}
	c.client.report(ctx, answer.remarks, namespace)
	c.client.warnOnce(ctx, c.warnings...)
	if answer.Cancelled {
		c.client.warnOfCancelledTimer(ctx, namespace, answer.Timer)
	}
	if answer.Nodes != 0 && answer.Nodes < o.replicas {
		return answer.Produced, fmt.Errorf("%w: the events are stored, but so far on %d of %d nodes",
			ErrNotReplicated, answer.Nodes, o.replicas)
	}
	return answer.Produced, nil
}
