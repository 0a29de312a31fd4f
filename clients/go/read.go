package weir

import (
	"bufio"
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"io"
	"iter"
	"net/http"
	"strings"
	"time"
)

// The values of [ReadConfig.From] and [SubscriptionConfig.From], besides a cursor.
const (
	Beginning = "beginning"
	End       = "end"
)

// ReadConfig selects events. The zero value selects all that exist now.
//
// Its functions are called between the events, in the goroutine of the loop.
type ReadConfig struct {
	Patterns   []string   // such as "/orders/**"; for an exact name, see QuotePattern
	Attributes Attributes // only events with all these attributes and values
	Parent     string     // only events with this parent
	Latest     bool       // only the last event of each namespace
	Stable     bool       // in the order that is the same on every node

	AnyAttributes Attributes // only events with one of the values of each name

	From       string    // start at a cursor, Beginning or End
	FromID     string    // begin a range of IDs; it cannot continue a read
	Since      time.Time // start at a time
	Last       int       // start this many events before the end
	FromNumber uint64    // start at a number of one namespace, and skip plain events

	Follow bool   // wait for new events, and for the nodes, for ever
	Limit  int    // end after this many events
	Before string // end before this ID
	Until  string // end with this ID

	UntilTime time.Time // end before this time

	WaitFor      string // first wait until the node has all that this cursor covers
	Linearizable bool   // first wait until the node has all acknowledged numbered events

	// OnGone is told of removed events, and lets the read go on. Without it they are an [ErrGone].
	OnGone func(Removal)

	// OnCaughtUp is called once, when only new events can follow.
	OnCaughtUp func()

	// OnCursor gets the positions that come without an event, as at the end. Saving them too
	// spares a later read the events that did not match.
	OnCursor func(cursor string)

	onPlain func() // replaces the warning that plain events were skipped
}

// Read returns an iterator over events. If an answer is cut off, it continues at another node,
// without a gap or a duplicate. An error, including that of ctx, is the last item.
//
// Each loop over the iterator is a new read, whose connection is released when the loop ends.
func (c *Client) Read(ctx context.Context, config ReadConfig) iter.Seq2[Event, error] {
	return func(yield func(Event, error) bool) {
		r := reader{config: config, call: c.newCall(c.timeout), yield: yield}
		if err := r.run(ctx); err != nil {
			yield(Event{}, err)
		}
	}
}

// startOf returns the value of the parameter "from".
func startOf(from, id string) (string, error) {
	if from != "" && id != "" {
		return "", invalid("From and FromID both say where to start: set one of them")
	}
	if from != "" && '0' <= from[0] && from[0] <= '9' {
		return "", invalid("From does not take an ID, which would miss events that arrive late: " +
			"continue from an event's Cursor, or set FromID for a range of IDs")
	}
	return cmp.Or(from, id), nil
}

// A reader is the state of one read, across its connections.
type reader struct {
	config ReadConfig
	call   *call
	yield  func(Event, error) bool

	count      int    // of yielded events
	cursor     string // after the yielded events
	nextNumber uint64 // if set, the better place to resume from: it tells exactly what was read
	replaying  bool   // resumed by number, so marks may lie before the yielded events
	lastGap    Removal
	done       bool
}

func (r *reader) run(ctx context.Context) error {
	config := &r.config
	from, err := startOf(config.From, config.FromID)
	if err != nil {
		return err
	}
	if config.Until != "" && !config.UntilTime.IsZero() {
		return invalid("Until and UntilTime both say where to end: set one of them")
	}
	config.From = from
	r.call.client.warnOfContradictions(ctx, config.Attributes)
	if config.Follow || config.WaitFor != "" {
		r.call.role = held
	}
	if config.Follow {
		r.call.timeout, r.call.patient = forever, true
		r.call.wait = max(r.call.silence/4, 100*time.Millisecond) // between heartbeats
	} else if config.Last > 0 { // a resumed read must not go on to newer events
		config.Limit = min(cmp.Or(config.Limit, config.Last), config.Last)
	}
	if strings.HasPrefix(config.From, "c") {
		r.cursor = config.From
	}
	if r.seesEveryNumber() && config.From == "" && config.Since.IsZero() && config.Last == 0 {
		r.nextNumber = config.FromNumber
	}
	for {
		x, err := r.connect(ctx)
		if err != nil {
			return err
		}
		count, cursor := r.count, r.cursor
		err = r.receive(ctx, x)
		if r.done || r.atLimit() {
			return nil
		}
		if errors.Is(err, ErrGone) || ctx.Err() != nil {
			return cmp.Or(ctx.Err(), err)
		}
		if r.count != count || r.cursor != cursor {
			r.call.progressed()
		}
		if errors.Is(err, errMoved) {
			continue
		}
		if err := r.call.failed(ctx, x.node, err); err != nil {
			return err
		}
	}
}

func (r *reader) seesEveryNumber() bool {
	c := &r.config
	hasConditions := len(c.Attributes)+len(c.AnyAttributes) > 0 || c.Parent != ""
	return c.FromNumber > 0 && !c.Latest && !hasConditions
}

func (r *reader) atLimit() bool {
	return r.config.Limit > 0 && r.count >= r.config.Limit
}

// connect asks for the rest of the read.
func (r *reader) connect(ctx context.Context) (opened *exchange, err error) {
	c := &r.config
	query := params{
		"namespace":    c.Patterns,
		"parent":       c.Parent,
		"latest":       c.Latest,
		"from-number":  cmp.Or(r.nextNumber, c.FromNumber),
		"follow":       c.Follow,
		"before":       c.Before,
		"until":        c.Until,
		"wait-for":     c.WaitFor,
		"linearizable": c.Linearizable,
		"heartbeat":    r.call.wait,
		"cursors":      true,
	}
	if err := query.addSelection(c.Attributes, c.AnyAttributes); err != nil {
		return nil, err
	}
	if !c.UntilTime.IsZero() {
		query["until"] = c.UntilTime
	}
	if c.Stable {
		query["order"] = "stable"
	}
	if c.Limit != 0 {
		query["limit"] = c.Limit - r.count
	}
	if c.OnGone != nil {
		query["on-gone"] = "continue"
	}
	switch {
	case r.nextNumber != 0:
		r.replaying = r.count > 0
		if r.replaying && c.onPlain != nil {
			query["from"] = "@" // only an answer's end tells of plain events, so pass all again
		}
	case r.cursor != "" && r.cursor != c.From:
		query["from"] = r.cursor
	default:
		query["from"], query["since"], query["last"] = c.From, c.Since, c.Last
	}
	req := request{method: http.MethodGet, path: "/events", query: query}
	err = r.call.send(ctx, req, func(x *exchange) error {
		opened = x
		return nil
	})
	return opened, err
}

// receive handles the lines of one answer, until the read is done or the answer fails.
func (r *reader) receive(ctx context.Context, x *exchange) error {
	defer x.Close()
	better := search{client: r.call.client}
	defer better.stop()
	lines := bufio.NewReaderSize(x, 32<<10)
	var fast scanner
	for !r.done && ctx.Err() == nil {
		line, err := readLine(lines)
		if err != nil {
			return err
		}
		if event, ok := fast.event(line); ok {
			r.deliver(event)
			continue
		}
		var decoded wireLine
		switch err := json.Unmarshal(line, &decoded); {
		case err != nil:
			return err
		case decoded.Mark == "error":
			return parseProblem(0, line)
		case decoded.Mark != "":
			r.note(ctx, &decoded)
			if r.done {
				_, _ = lines.Peek(1) // the end of the body frees the connection for reuse
			} else if decoded.Mark == "heartbeat" && better.changeNode(ctx, decoded.Reach) {
				return errMoved
			}
		case decoded.ID != "":
			r.deliver(decoded.event())
		default:
			return errNotWeir
		}
	}
	return ctx.Err()
}

// readLine returns a whole line, which is valid until the next call.
func readLine(r *bufio.Reader) ([]byte, error) {
	var long []byte
	for len(long) < maxDocument {
		switch piece, err := r.ReadSlice('\n'); {
		case err == bufio.ErrBufferFull:
			long = append(long, piece...)
		case err == io.EOF:
			return nil, io.ErrUnexpectedEOF // a complete answer ends with a mark
		case long == nil:
			return piece, err
		default:
			return append(long, piece...), err
		}
	}
	return nil, errTooLong
}

func (r *reader) deliver(event Event) {
	r.count++
	r.cursor = cmp.Or(event.Cursor, r.cursor)
	r.replaying = false
	if r.seesEveryNumber() {
		r.nextNumber = event.Number + 1
	}
	r.done = !r.yield(event, nil)
}

func (r *reader) note(ctx context.Context, mark *wireLine) {
	config := &r.config
	if mark.Mixed && config.onPlain != nil {
		config.onPlain()
	} else {
		r.call.client.report(ctx, mark.remarks, config.Patterns...)
	}
	if gap := mark.removal(); mark.Mark == "gone" && config.OnGone != nil && !r.lastGap.covers(gap) {
		r.lastGap = gap
		config.OnGone(gap)
	}
	if mark.Cursor != "" && mark.Cursor != r.cursor && !r.replaying {
		r.cursor = mark.Cursor
		if config.OnCursor != nil {
			config.OnCursor(r.cursor)
		}
	}
	r.done = mark.Mark == "end"
	if config.OnCaughtUp != nil && (mark.Mark == "caught-up" || (r.done && !r.atLimit())) {
		config.OnCaughtUp()
		config.OnCaughtUp = nil
	}
}

// covers reports whether r has all numbers of other, as when a resumed read meets a gap again.
func (r Removal) covers(other Removal) bool {
	return other.LastNumber != 0 && other.LastNumber <= r.LastNumber &&
		cmp.Or(other.FirstNumber, other.LastNumber) >= r.FirstNumber
}
