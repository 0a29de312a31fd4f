package weir

import (
	"context"
	"fmt"
	"iter"
	"net/http"
	"net/url"
	"time"
)

const pageTimers = 1000

// A Timer is an event that waits for its time. See [WithDelay] and [WithTime].
type Timer struct {
	ID         string
	Namespace  string
	Due        time.Time
	Numbered   bool          // the event will get a number
	TTL        time.Duration // of the event, from its firing; 0 if it stays
	Parent     string
	Attributes Attributes
	Data       []byte
	Cut        bool // Data is incomplete; a list has at most 1 KiB of it
}

type wireTimer struct {
	wireEvent
	Due           time.Time
	Numbered, Cut bool
	TTLMillis     int64 `json:"ttl_ms"`
}

func (w *wireTimer) timer() Timer {
	e := w.event()
	return Timer{
		ID: e.ID, Namespace: e.Namespace, Parent: e.Parent, Attributes: e.Attributes, Data: e.Data,
		Due: w.Due, Numbered: w.Numbered, Cut: w.Cut,
		TTL: time.Duration(w.TTLMillis) * time.Millisecond,
	}
}

// A schedule makes timers of events. It holds texts, so that a delay of 0 differs from none.
type schedule struct {
	delay, at string
	warning   string // if the caller probably meant another time
}

func scheduleAfter(delay time.Duration) schedule {
	s := schedule{delay: formatDuration(delay)}
	if delay > 0 && delay < time.Millisecond {
		s.warning = "a timer's delay is below a millisecond; a bare number means nanoseconds, " +
			"so multiply it by a unit such as time.Second"
	}
	return s
}

func (c *Client) warnOfCancelledTimer(ctx context.Context, namespace, id string) {
	c.warnOnce(ctx, fmt.Sprintf("no timer was set in %q, because the key belongs to the cancelled "+
		"timer %s; to set another timer, use a new key", namespace, id))
}

// formatDue rounds up, so that no timer fires early.
func formatDue(t time.Time) string {
	return t.Add(time.Millisecond - 1).UTC().Format(timeLayout)
}

// TimersConfig selects timers. The zero value selects all that the token may read.
type TimersConfig struct {
	Pattern string // such as "/orders/**"
	WaitFor string // first wait until the node has all that this cursor covers

	// Linearizable also finds a timer that was just set at another node. It needs a majority.
	Linearizable bool
}

// Timers returns an iterator over the waiting timers, by due time. An error is the last item.
func (c *Client) Timers(ctx context.Context, config TimersConfig) iter.Seq2[Timer, error] {
	return func(yield func(Timer, error) bool) {
		query := params{"namespace": config.Pattern, "wait-for": config.WaitFor, "limit": pageTimers}
		query["linearizable"] = config.Linearizable
		for query["from"] != "" {
			var page struct {
				Timers []wireTimer
				Next   string
			}
			r := request{method: http.MethodGet, path: "/timers", query: query}
			call := c.newCall(c.timeout)
			if config.WaitFor != "" {
				call.role = held
			}
			if err := call.do(ctx, r, &page); err != nil {
				yield(Timer{}, err)
				return
			}
			for _, row := range page.Timers {
				if !yield(row.timer(), nil) {
					return
				}
			}
			query["from"] = page.Next
		}
	}
}

// Timer returns the waiting timer with this ID, or [ErrNotFound].
func (c *Client) Timer(ctx context.Context, id string) (Timer, error) {
	return c.showTimer(ctx, id, nil)
}

// LinearizableTimer is like [Client.Timer], but also finds a timer that was just set at another
// node. It needs a majority of the nodes.
func (c *Client) LinearizableTimer(ctx context.Context, id string) (Timer, error) {
	return c.showTimer(ctx, id, params{"linearizable": true})
}

func (c *Client) showTimer(ctx context.Context, id string, query params) (Timer, error) {
	var row wireTimer
	if err := c.callTimer(ctx, http.MethodGet, id, query, &row); err != nil {
		return Timer{}, err
	}
	return row.timer(), nil
}

// CancelTimer returns true if the timer never fires, and false if it has fired or is unknown.
// After an error the timer may be cancelled. It is safe to call again.
func (c *Client) CancelTimer(ctx context.Context, id string) (bool, error) {
	var answer struct{ Cancelled bool }
	err := c.callTimer(ctx, http.MethodDelete, id, nil, &receipt{&answer})
	return answer.Cancelled, err
}

func (c *Client) callTimer(ctx context.Context, method, id string, query params, result any) error {
	r := request{method: method, path: "/timers/" + url.PathEscape(id), query: query}
	return c.newCall(c.timeout).do(ctx, r, result)
}
