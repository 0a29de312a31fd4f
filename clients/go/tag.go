package weir

// A tag names a plain produce, so that the nodes recognize a repeat and store the events once. It
// has a lane, which one produce uses at a time, and the numbers of the first and the present
// attempt. A repeat also names the nodes that may have the produce, and its receiver asks them.

import (
	"context"
	"errors"
	"fmt"
	"net/http"
	"slices"
	"strconv"
	"strings"
	"sync"
	"time"
)

const (
	settleTime    = 10 * time.Second // for the repeats, after the first loss
	minRepeatTime = time.Second
	maxNamedNodes = 4
	probePath     = "/livez"

	// A process that is restored from a snapshot must not share a lane with its other copies.
	maxLaneIdleTime = 10 * time.Second
)

var errNoTags = errors.New("this node is too old to recognize a repeat")

// After these statuses, a further repeat would be refused too.
var lastingStatuses = []int{400, 401, 403, 413, 501}

type lane struct {
	name      string
	attempts  uint64
	idleSince time.Time // by the wall clock alone
}

// idleLanes is a stack, so that a client uses few entries of a node's table.
type idleLanes struct {
	mutex sync.Mutex
	stack []*lane
}

func (l *idleLanes) take() *lane {
	l.mutex.Lock()
	defer l.mutex.Unlock()
	if last := len(l.stack) - 1; last >= 0 {
		if own := l.stack[last]; time.Since(own.idleSince).Abs() < maxLaneIdleTime {
			l.stack = l.stack[:last]
			return own
		}
	}
	l.stack = nil
	return &lane{name: randomKey()}
}

// keep takes the lane of a successful produce. It ignores a produce that was sent without a tag.
func (l *idleLanes) keep(t *tag) {
	if t == nil || t.lane == nil {
		return
	}
	t.lane.idleSince = time.Now().Round(0)
	l.mutex.Lock()
	defer l.mutex.Unlock()
	l.stack = append(l.stack, t.lane)
}

// A target describes who answers at an address.
type target struct {
	takesTags  bool
	uuid       string // of the node; empty for a balancer
	hasChanged bool   // another node has answered here before
}

// learn notes the node of an answer, unless the address already takes tags.
func (n *node) learn(x *exchange) {
	if known, uuid := n.target.Load(), x.nodeUUID(); known == nil || (!known.takesTags && uuid != "") {
		n.target.CompareAndSwap(known, &target{takesTags: uuid != "", uuid: uuid})
	}
}

// correct reports whether the attempt was refused because it has expected another node. The first
// such node may be a replacement. A second one, or one that knows no tags, shows a balancer.
func (n *node) correct(known *target, x *exchange, err error) bool {
	refusal, uuid := refusalOf(err), x.nodeUUID()
	isOld := refusal.Status == http.StatusNotImplemented && uuid == ""
	if known.uuid == "" || (refusal.Type != "wrong_node" && !isOld) {
		return false
	}
	if known.hasChanged {
		uuid = ""
	}
	n.target.CompareAndSwap(known, &target{takesTags: true, uuid: uuid, hasChanged: true})
	return true
}

func (x *exchange) nodeUUID() string {
	if x.response == nil {
		return ""
	}
	return x.response.Header.Get("Weir-Node")
}

// A tag is the state of one produce across its attempts.
type tag struct {
	lane      *lane // nil before the first tagged attempt
	first     uint64
	firstSent time.Time
	latest    string    // the uuid that the last attempt has expected
	suspects  []string  // the uuids of the attempts in doubt; an empty one means any member
	deadline  time.Time // of the repeats
}

func (t *tag) isRepeat() bool {
	return t != nil && len(t.suspects) > 0
}

// stamp returns the request for the next attempt.
func (t *tag) stamp(r request, uuid string) request {
	t.lane.attempts++
	if t.isRepeat() {
		// The monotonic clock may stop while the machine sleeps, and the wall clock may go back.
		age := max(time.Since(t.firstSent), time.Since(t.firstSent.Round(0)))
		repeat := strconv.FormatInt(milliseconds(age), 10)
		if len(t.suspects) <= maxNamedNodes && !slices.Contains(t.suspects, "") {
			repeat += "." + strings.Join(t.suspects, ".")
		}
		r.query["repeat"] = repeat
	} else {
		t.first, t.firstSent = t.lane.attempts, time.Now()
	}
	t.latest = uuid
	r.tag, r.node = fmt.Sprintf("%s.%d.%d", t.lane.name, t.first, t.lane.attempts), uuid
	return r
}

// noteLoss records that the last attempt may have been stored.
func (t *tag) noteLoss() {
	if t == nil || t.lane == nil {
		return
	}
	if !t.isRepeat() {
		t.deadline = time.Now().Add(settleTime)
	}
	if !slices.Contains(t.suspects, t.latest) {
		t.suspects = append(t.suspects, t.latest)
	}
}

// attemptTagged is [call.attemptAt] for a plain produce.
func (c *call) attemptTagged(
	ctx context.Context, n *node, r request, token string,
) (*exchange, error) {
	if known := n.target.Load(); known == nil || (!known.takesTags && c.tag.isRepeat()) {
		if x, err := c.askForNode(ctx, n, token); err != nil {
			return x, err
		}
	}
	for {
		known := n.target.Load()
		if !known.takesTags && c.tag.isRepeat() {
			return &exchange{node: n}, errNoTags
		}
		if c.once = !known.takesTags; c.once {
			c.tag.lane = nil // of refused attempts
			x, err := c.attemptAt(ctx, n, r, token)
			n.learn(x) // it may have been upgraded
			return x, err
		}
		if c.tag.lane == nil {
			c.tag.lane = c.client.lanes.take()
		}
		x, err := c.attemptAt(ctx, n, c.tag.stamp(r, known.uuid), token)
		if err == nil || !n.correct(known, x, err) {
			return x, err
		}
	}
}

// askForNode learns the target of an address. A proxy may refuse this path and still pass produces.
func (c *call) askForNode(ctx context.Context, n *node, token string) (*exchange, error) {
	c.once = false
	x, err := c.attemptAt(ctx, n, request{method: http.MethodGet, path: probePath}, token)
	if err == nil {
		_, err = x.readAll()
		x.Close()
	}
	if err != nil && effectOf(x, err) != refusedForGood {
		x.sent = false // the produce has not left
		return x, err
	}
	n.learn(x)
	return x, nil
}
