package weir

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"maps"
	"net/http"
	"net/url"
	"time"
)

// These values of [Delivery] turn a setting off, because zero leaves it unset.
const (
	Unlimited               = -1 // for Attempts, Rate.Jobs and Client.LimitRate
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

	From   string    // start at a cursor, Beginning or End
	FromID string    // start at this ID
	Since  time.Time // start at a time

	// GroupKey names the events that go to one worker at a time: "none", "namespace", a count of
	// the namespace's components, or "attribute:NAME".
	GroupKey string

	Delivery Delivery

	// Update applies the fields of Delivery that are not zero to an existing subscription, where a
	// difference would otherwise be an [ErrConflict]. Other differences still are.
	Update bool

	// Rate limits the deliveries, as [Client.LimitRate] does. If the subscription has another limit
	// already, only Update replaces it.
	Rate Rate
}

// A Rate is a count of jobs in each period. The zero value leaves a subscription's limit as it is.
type Rate struct {
	Jobs   int
	Period time.Duration
}

// text has the form in which a node describes the rate, so that the two can be compared.
func (r Rate) text() string {
	if r.Jobs == Unlimited {
		return "none"
	}
	period := milliseconds(r.Period)
	for _, unit := range []struct {
		millis int64
		name   string
	}{{86_400_000, "d"}, {3_600_000, "h"}, {60_000, "m"}, {1000, "s"}} {
		if period%unit.millis == 0 {
			return fmt.Sprintf("%d/%d%s", r.Jobs, period/unit.millis, unit.name)
		}
	}
	return fmt.Sprintf("%d/%dms", r.Jobs, period)
}

func subscriptionPath(name string) string {
	return "/subscriptions/" + url.PathEscape(name)
}

// Subscribe creates a durable subscription unless it exists, so a program can call it at each
// start. It returns [ErrConflict] if the subscription has another definition.
func (c *Client) Subscribe(ctx context.Context, config SubscriptionConfig) error {
	from, err := startOf(config.From, config.FromID)
	if err != nil {
		return err
	}
	query := params{
		"namespace": config.Patterns,
		"from":      from,
		"since":     config.Since,
		"group-key": config.GroupKey,
	}
	if config.Stable {
		query["order"] = "stable"
	}
	if err := query.addSelection(config.Attributes, config.AnyAttributes); err != nil {
		return err
	}
	if r := config.Rate; r != (Rate{}) && r.Jobs != Unlimited && (r.Jobs <= 0 || r.Period <= 0) {
		return invalid("Rate needs positive Jobs and a positive Period")
	}
	c.warnOfContradictions(ctx, config.Attributes)
	var present wireDelivery
	if config.Update {
		present, err = c.subscribeAndUpdate(ctx, config.Name, query, config.Delivery)
	} else {
		present, err = c.putSubscription(ctx, config.Name, query, config.Delivery)
	}
	switch {
	case err == nil:
		return c.applyRate(ctx, config, cmp.Or(present.Rate, "none"))
	case refusalOf(err).Type == "exists" && !config.Update:
		return fmt.Errorf("%w; to change attempts, ack wait, concurrency or retry delays, "+
			"pass SubscriptionConfig.Update", err)
	}
	return err
}

// applyRate takes a request of its own, because a definition has no rate.
func (c *Client) applyRate(ctx context.Context, config SubscriptionConfig, present string) error {
	wanted := config.Rate.text()
	if config.Rate == (Rate{}) || wanted == present {
		return nil
	}
	if present != "none" && !config.Update {
		c.warnOnce(ctx, fmt.Sprintf("the subscription %q keeps its rate of %s; to change that to %s, "+
			"pass SubscriptionConfig.Update", config.Name, present, wanted))
		return nil
	}
	return c.patchSubscription(ctx, config.Name, params{"rate": wanted})
}

// wireDelivery holds the settings in a node's description of a subscription.
type wireDelivery struct {
	Attempts, Concurrency int
	Rate                  string

	AckWait       int64 `json:"ack_wait_ms"`
	RetryDelay    int64 `json:"retry_delay_ms"`
	RetryDelayMax int64 `json:"retry_delay_max_ms"`
}

// changesTo returns the fields of wanted that differ.
func (w wireDelivery) changesTo(wanted Delivery) Delivery {
	if max(0, wanted.Attempts) == w.Attempts && wanted.Attempts >= Unlimited {
		wanted.Attempts = 0
	}
	if wanted.Concurrency == w.Concurrency {
		wanted.Concurrency = 0
	}
	if milliseconds(wanted.AckWait) == w.AckWait {
		wanted.AckWait = 0
	}
	if milliseconds(wanted.RetryDelayMax) == w.RetryDelayMax {
		wanted.RetryDelayMax = 0
	}
	if milliseconds(wanted.RetryDelay) == w.RetryDelay { // NoDelay rounds to 0
		wanted.RetryDelay = 0
	}
	return wanted
}

func (c *Client) putSubscription(
	ctx context.Context, name string, definition params, d Delivery,
) (present wireDelivery, err error) {
	r := request{method: http.MethodPut, path: subscriptionPath(name), query: d.params()}
	maps.Copy(r.query, definition)
	err = c.newCall(c.timeout).do(ctx, r, &present)
	return present, err
}

// subscribeAndUpdate changes the settings only after the node has confirmed that the rest of the
// definition is the same.
func (c *Client) subscribeAndUpdate(
	ctx context.Context, name string, definition params, wanted Delivery,
) (wireDelivery, error) {
	present, err := c.putSubscription(ctx, name, definition, wanted)
	if refusalOf(err).Type == "exists" {
		same := wanted // if it was deleted in the meantime
		show := request{method: http.MethodGet, path: subscriptionPath(name)}
		if err := c.newCall(c.timeout).do(ctx, show, &present); err == nil {
			same = Delivery{ // without delays, a PUT does not compare them
				Attempts:    cmp.Or(present.Attempts, Unlimited),
				AckWait:     time.Duration(present.AckWait) * time.Millisecond,
				Concurrency: present.Concurrency,
			}
		} else if !errors.Is(err, ErrNotFound) {
			return present, err
		}
		present, err = c.putSubscription(ctx, name, definition, same)
	}
	if err != nil {
		return present, err
	}
	// Even a PUT that succeeds does not compare the settings that were changed after the creation.
	if change := present.changesTo(wanted); change != (Delivery{}) {
		return present, c.patchSubscription(ctx, name, change.params())
	}
	return present, nil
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

// LimitRate delivers at most this many jobs in each period, to all workers together.
// [Unlimited] removes the limit.
func (c *Client) LimitRate(ctx context.Context, name string, jobs int, period time.Duration) error {
	return c.patchSubscription(ctx, name, params{"rate": Rate{jobs, period}.text()})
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
	return c.newCall(c.timeout).do(ctx, r, &struct{}{})
}
