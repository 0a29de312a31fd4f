package weir

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"math/rand/v2"
	"net/http"
	"slices"
	"time"
)

// UpdateConfig configures [Client.Update]. Only Namespace is required.
type UpdateConfig struct {
	Namespace string

	// Key is an idempotency key. If events were stored with it before, Update returns their
	// result, whatever the decision is now.
	Key string

	// FromNumber is the first number of the history, 1 by default.
	FromNumber uint64

	// OnGone accepts a history with gaps, and is told of them. Without it they are an [ErrGone].
	OnGone func(Removal)

	// SkipPlain leaves out the namespace's plain events. Without it they are an [ErrConflict].
	SkipPlain bool
}

// A DecideFunc returns the events that follow from a history, if any. It may be called several
// times, so it must have no side effects, and must not change the events' data.
type DecideFunc func(history []Event) ([]NewEvent, error)

// Update reads the numbered events of a namespace, and appends the events that decide returns. If
// another client appends first, it starts over, until the client's timeout has passed.
//
// An error of decide is returned as it is. If decide returns no events, the result is zero.
func (c *Client) Update(
	ctx context.Context, config UpdateConfig, decide DecideFunc,
) (Produced, error) {
	h := history{config: config, version: cmp.Or(config.FromNumber, 1) - 1}
	var start time.Time
	for pause := 2 * time.Millisecond; ; pause = min(2*pause, 100*time.Millisecond) {
		var events []NewEvent
		err := h.catchUp(ctx, c)
		if err == nil {
			events, err = decide(slices.Clone(h.events))
		} else if !errors.Is(err, ErrGone) && !errors.Is(err, ErrConflict) {
			return Produced{}, err
		}
		if err != nil || len(events) == 0 {
			// The events of an earlier call with the key may be the reason.
			first, keyErr := c.findKey(ctx, config)
			if first.Repeated || keyErr != nil {
				return first, keyErr
			}
			return Produced{}, err
		}
		if start.IsZero() {
			start = time.Now() // the first read may have been long
		}
		produced, err := c.ProduceBatch(ctx, config.Namespace, events,
			WithExpect(AtVersion(h.version)), WithKey(config.Key))
		conflict := refusalOf(err)
		if !conflict.versionPassed || time.Since(start) >= c.timeout {
			return produced, err
		}
		h.reported = conflict.Version
		if err := sleep(ctx, rand.N(pause)); err != nil {
			return Produced{}, err
		}
	}
}

// findKey returns the result of the produce that had the key, or zero. The leader checks the key
// before the version, so a request with an unreachable version is a repeat, or is refused.
func (c *Client) findKey(ctx context.Context, config UpdateConfig) (Produced, error) {
	if config.Key == "" {
		return Produced{}, nil
	}
	var first Produced
	err := c.newCall(c.timeout).do(ctx, request{
		method:      http.MethodPost,
		path:        "/events",
		query:       params{"namespace": config.Namespace, "expect": uint64(1<<53 - 1)},
		key:         config.Key,
		contentType: jsonLines,
		body:        []byte(`{"data":""}`),
	}, &first)
	if errors.Is(err, ErrConflict) {
		return Produced{}, nil
	}
	return first, err
}

// history holds the events that an Update has read so far.
type history struct {
	config   UpdateConfig
	events   []Event
	version  uint64
	reported uint64 // the version of the last conflict
}

func (h *history) catchUp(ctx context.Context, c *Client) error {
	hasPlain := false
	config := ReadConfig{
		Patterns:     []string{QuotePattern(h.config.Namespace)},
		FromNumber:   h.version + 1,
		Linearizable: true,
		onPlain:      func() { hasPlain = true },
	}
	if h.config.OnGone != nil {
		config.OnGone = func(removal Removal) {
			h.version = max(h.version, removal.LastNumber)
			h.config.OnGone(removal)
		}
	}
	for event, err := range c.Read(ctx, config) {
		if err != nil {
			return err
		}
		h.events = append(h.events, event)
		h.version = max(h.version, event.Number)
	}
	if hasPlain && !h.config.SkipPlain {
		return fmt.Errorf("%w: %s has plain events, which the state would lack: produce them "+
			"again with an expectation and a new key, and remove them with `weir rm ID`, or set "+
			"SkipPlain. If it has only plain events, produce them to a new namespace",
			ErrConflict, h.config.Namespace)
	}
	h.version = max(h.version, h.reported) // a notice may lack the missing numbers
	return nil
}
