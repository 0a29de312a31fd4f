package weir

import (
	"context"
	"encoding/json"
	"net/http"
	"strconv"
	"time"
)

// A Transaction has parts in any namespaces, which are stored together or not at all.
type Transaction struct {
	Parts []Part

	// Key is an optional idempotency key. It counts in the namespace of the first event.
	Key string
}

// A Part of a transaction is made by [Append], [Check], [TrimKeep], [TrimBefore] or [Cancel].
type Part struct {
	namespace string
	expect    Expectation
	events    []NewEvent
	trim      map[string]uint64
	schedule  schedule
	cancel    *string
}

// Append stores events. If expect is "", they get no numbers.
func Append(namespace string, expect Expectation, events ...NewEvent) Part {
	return Part{namespace: namespace, expect: expect, events: events}
}

// Check makes the transaction depend on the version of a namespace.
func Check(namespace string, expect Expectation) Part {
	return Part{namespace: namespace, expect: expect}
}

// TrimKeep removes all but the newest count numbered events of a namespace.
func TrimKeep(namespace string, count uint64) Part {
	return Part{namespace: namespace, trim: map[string]uint64{"keep": count}}
}

// TrimBefore removes the events of a namespace whose numbers are lower than number.
func TrimBefore(namespace string, number uint64) Part {
	return Part{namespace: namespace, trim: map[string]uint64{"before": number}}
}

// Cancel cancels the namespace's timer with this ID. If that is too late, the other parts go on.
func Cancel(namespace, timer string) Part {
	return Part{namespace: namespace, cancel: &timer}
}

// After returns a copy of an [Append] whose events are timers, as with [WithDelay].
func (p Part) After(delay time.Duration) Part {
	p.schedule = scheduleAfter(delay)
	return p
}

// At returns a copy of an [Append] whose events are timers, as with [WithTime].
func (p Part) At(t time.Time) Part {
	p.schedule = schedule{at: formatDue(t)}
	return p
}

func (p Part) appendLine(b []byte) ([]byte, error) {
	namespace, err := json.Marshal(encodeText(p.namespace))
	if err != nil {
		return nil, err
	}
	b = append(append(b, `{"namespace":`...), namespace...)
	if version, err := strconv.ParseUint(string(p.expect), 10, 64); err == nil {
		b = appendMember(b, "expect", version)
	} else if p.expect != "" {
		b = appendMember(b, "expect", p.expect)
	}
	if p.trim != nil {
		b = appendMember(b, "trim", p.trim)
	}
	if p.cancel != nil {
		b = appendMember(b, "cancel", p.cancel)
	}
	if p.schedule.delay != "" {
		b = appendMember(b, "delay", p.schedule.delay)
	} else if p.schedule.at != "" {
		b = appendMember(b, "at", p.schedule.at)
	}
	if len(p.events) > 0 {
		if b, err = appendEvents(append(b, `,"events":[`...), p.events, nil, ','); err != nil {
			return nil, err
		}
		b = append(b, ']')
	}
	return append(b, "}\n"...), nil
}

// Committed is the result of a transaction.
type Committed struct {
	ID       string // of the first event, if any
	Number   uint64 // of the first event, if it has one
	Cursor   string
	Repeated bool         // an earlier attempt, or a call with the same key, has stored it
	Parts    []PartResult // if Repeated, only Count, Timer and Cancelled; empty without timers
}

// A PartResult is the result of one [Part].
type PartResult struct {
	ID      string // of the first event, if any
	Number  uint64 // of the first event, if it has one
	Count   int
	Version uint64 // with an Expectation, the version after the part
	Removed uint64 // the count of trimmed events

	Timer string    // with After or At, the ID of the first timer; a repeat may lack it
	Due   time.Time // of the timers

	// Cancelled means that the timer never fires: that of a Cancel, or in a repeat, the part's own.
	Cancelled bool
}

// Transact stores all parts or none. It needs a majority of the nodes. If one part is at fault,
// the [APIError] has its index.
//
// After a lost answer the transaction is sent again, and is stored once. The exception has trims
// but no events: a late first attempt could remove newer events, so it is an [ErrUnknownOutcome].
func (c *Client) Transact(ctx context.Context, tx Transaction) (Committed, error) {
	r := request{method: http.MethodPost, path: "/transactions", contentType: jsonLines, key: tx.Key}
	var (
		writes bool
		plain  []string
		err    error
	)
	for _, part := range tx.Parts {
		if r.body, err = part.appendLine(r.body); err != nil {
			return Committed{}, err
		}
		hasEvents := len(part.events) > 0
		if hasEvents && r.key == "" {
			r.key = randomKey()
		}
		if hasEvents && part.expect == "" {
			plain = append(plain, part.namespace)
		}
		writes = writes || hasEvents || part.trim != nil
		c.warnOnce(ctx, part.schedule.warning)
	}
	var answer struct {
		Committed
		remarks
	}
	call := c.newCall(c.timeout)
	if writes {
		err = call.write(ctx, r, "the trim may have had its effect, or may still have it", &answer)
	} else {
		err = call.do(ctx, r, &answer)
	}
	if err != nil {
		return Committed{}, err
	}
	c.report(ctx, answer.remarks, plain...)
	c.warnOnce(ctx, call.warnings...)
	for i, result := range answer.Parts {
		if result.Cancelled && i < len(tx.Parts) && tx.Parts[i].cancel == nil {
			c.warnOfCancelledTimer(ctx, tx.Parts[i].namespace, result.Timer)
		}
	}
	return answer.Committed, nil
}
