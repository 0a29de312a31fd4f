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
	Unlimited               = -1 // for Attempts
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
	Attributes Attributes // only events with these attributes
	Stable     bool       // in the order that is the same on every node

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
	attributes, err := config.Attributes.pairs()
	if err != nil {
		return err
	}
	query := config.Delivery.params()
	switch config.Delivery.RetryDelay {
	case 0:
		query["retry-delay"] = time.Second
	case NoDelay:
		delete(query, "retry-delay") // it is the nodes' default, and older nodes refuse the name
	}
	query["namespace"], query["attr"] = config.Patterns, attributes
	query["from"], query["since"] = config.From, config.Since
	query["group-key"] = config.GroupKey
	if config.Stable {
		query["order"] = "stable"
	}
	r := request{method: http.MethodPut, path: subscriptionPath(config.Name), query: query}
	err = c.newCall(c.timeout).do(ctx, r, &struct{}{})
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
	r := request{method: http.MethodPatch, path: subscriptionPath(name), query: change.params()}
	err := c.newCall(c.timeout).do(ctx, r, &struct{}{})
	switch refusalOf(err).Status {
	case http.StatusMethodNotAllowed, http.StatusNotImplemented:
		return fmt.Errorf("%w; to change a subscription, upgrade weir on all nodes", err)
	}
	return err
}
