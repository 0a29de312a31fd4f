package weir

import (
	"context"
	"fmt"
	"net/http"
	"net/url"
	"strings"
	"time"
)

// These values of [Delivery] turn a setting off, because zero leaves it unset.
const (
	Unlimited               = -1 // for Attempts, and for Client.LimitRate
	NoDelay   time.Duration = -1 // for RetryDelay
)

// Delivery holds the settings of a subscription that can be changed later. A zero field means the
// default in [Client.Subscribe], and no change in [Client.UpdateSubscription].
type Delivery struct {
	Attempts      int           // park a job after this many failures; 10 by default
	AckWait       time.Duration // the duration of a lease; 30 seconds by default
	Concurrency   int           // the most workers that hold jobs at once
	RetryDelay    time.Duration // after a failure, doubled for each earlier one; 1 second by default
	RetryDelayMax time.Duration // the limit of that doubling; 5 minutes by default
}

func (d Delivery) params() params {
	query := params{
		"attempts":        d.Attempts,
		"concurrency":     d.Concurrency,
		"ack-wait":        d.AckWait,
		"retry-delay":     d.RetryDelay,
		"retry-delay-max": d.RetryDelayMax,
	}
	if d.RetryDelay == NoDelay {
		query["retry-delay"] = formatDuration(0)
	}
	if d.Attempts == Unlimited {
		query["attempts"] = "0"
	}
	return query
}

// SubscriptionConfig defines a durable subscription. Only Name is required.
type SubscriptionConfig struct {
	Name       string
	Patterns   []string
	Attributes Attributes // only events with all these attributes and values
	Stable     bool       // in the order that is the same on every node

	AnyAttributes Attributes // only events with one of the values of each name

	From  string    // start at a cursor, an event's ID, Beginning or End
	Since time.Time // start at a time

	// GroupKey names the events that go to one worker at a time: "none", "namespace", a count of
	// the namespace's components, or "attribute:NAME".
	GroupKey string

	Delivery Delivery
}

func subscriptionPath(name string) string {
	return "/subscriptions/" + url.PathEscape(name)
}

// Subscribe creates a durable subscription unless it exists, so a program can call it at each
// start. It returns [ErrConflict] if the subscription has another definition.
//
// While a node runs weir 1.0.0, RetryDelay must be [NoDelay].
func (c *Client) Subscribe(ctx context.Context, config SubscriptionConfig) error {
	query := config.Delivery.params()
	if err := query.addSelection(config.Attributes, config.AnyAttributes); err != nil {
		return err
	}
	c.warnOfContradictions(ctx, config.Attributes)
	switch config.Delivery.RetryDelay {
	case 0:
		query["retry-delay"] = time.Second
	case NoDelay:
		delete(query, "retry-delay") // it is the nodes' default, and older nodes refuse the name
	}
	query["namespace"] = config.Patterns
	query["from"], query["since"] = config.From, config.Since
	query["group-key"] = config.GroupKey
	if config.Stable {
		query["order"] = "stable"
	}
	r := request{method: http.MethodPut, path: subscriptionPath(config.Name), query: query}
	err := c.newCall(c.timeout).do(ctx, r, &struct{}{})
	if len(config.AnyAttributes) > 0 {
		return err // only an upgrade helps with an old node
	}
	refusal := refusalOf(err)
	if strings.HasPrefix(refusal.parameter, "retry-delay") ||
		(refusal.Type == "needs_upgrade" && config.Delivery.RetryDelay != NoDelay) {
		return fmt.Errorf("%w; upgrade weir on all nodes, or set RetryDelay to weir.NoDelay "+
			"and no RetryDelayMax", err)
	}
	return err
}

// UpdateSubscription changes the settings that are not zero. The position, the leases and the
// counts of attempts stay. After any error, it is safe to repeat.
func (c *Client) UpdateSubscription(ctx context.Context, name string, change Delivery) error {
	return c.patchSubscription(ctx, name, change.params())
}

// PauseSubscription stops the deliveries. The workers stay connected, and finish their jobs.
func (c *Client) PauseSubscription(ctx context.Context, name string) error {
	return c.patchSubscription(ctx, name, params{"paused": "true"})
}

// ResumeSubscription ends a pause.
func (c *Client) ResumeSubscription(ctx context.Context, name string) error {
	return c.patchSubscription(ctx, name, params{"paused": "false"})
}

// LimitRate delivers at most this many jobs in each period, to all workers together and evenly
// spaced. [Unlimited] removes the limit.
func (c *Client) LimitRate(ctx context.Context, name string, jobs int, period time.Duration) error {
	rate := fmt.Sprintf("%d/%s", jobs, formatDuration(period))
	if jobs == Unlimited {
		rate = "none"
	}
	return c.patchSubscription(ctx, name, params{"rate": rate})
}

// SubscriptionState describes a durable subscription.
type SubscriptionState struct {
	Cursor string // the position up to which all jobs are finished
	Paused bool
	Rate   string // the limit, such as "100/1s"; empty if there is none
}

// Subscription returns the state of a durable subscription, or [ErrNotFound].
func (c *Client) Subscription(ctx context.Context, name string) (SubscriptionState, error) {
	var state SubscriptionState
	r := request{method: http.MethodGet, path: subscriptionPath(name)}
	err := c.newCall(c.timeout).do(ctx, r, &state)
	return state, err
}

func (c *Client) patchSubscription(ctx context.Context, name string, query params) error {
	r := request{method: http.MethodPatch, path: subscriptionPath(name), query: query}
	err := c.newCall(c.timeout).do(ctx, r, &struct{}{})
	switch refusalOf(err).Status {
	case http.StatusMethodNotAllowed, http.StatusNotImplemented:
		return fmt.Errorf("%w; to change a subscription, upgrade weir on all nodes", err)
	}
	return err
}
