package weir

import (
	"cmp"
	"context"
	"crypto/tls"
	"encoding/json"
	"errors"
	"fmt"
	"math"
	"math/rand/v2"
	"net/http"
	"slices"
	"strings"
	"time"
	"unicode"
)

const (
	forever       = time.Duration(math.MaxInt64)
	maxRetryAfter = 10 * time.Second
)

// After these refusals nothing is stored, and another node or a later attempt may succeed.
var retryable = []string{
	"busy", "disk_full", "no_leader", "not_member", "out_of_reach", "shutting_down", "slow",
	"wrong_cluster",
}

// A role says how a call uses its node.
type role int

const (
	pooled role = iota // each attempt needs a place in the node's pool
	urgent             // about leases, which must not end in the pool's queue
	held               // the node holds its answer back on purpose, which is not silence
)

// A call is the series of attempts at one request.
type call struct {
	client  *Client
	role    role
	timeout time.Duration // since the start, or the last progress
	silence time.Duration // in the first round
	wait    time.Duration // for which a node may hold its answer back on purpose
	once    bool          // give up as soon as the outcome is in doubt
	patient bool          // outlast failures of the token function
	slot    *place        // if set, it is released after the first attempt; see share.go
	tag     *tag          // of a plain produce; see tag.go

	// afterDenial replaces a long poll whose token was refused. Otherwise the expiry of the next
	// token during the poll would look like a second refusal.
	afterDenial *request

	start    time.Time
	count    int // of failures
	failures map[*node]error
	next     *node         // of the next repeat
	inDoubt  bool          // a failed attempt may have had its effect
	suspect  *node         // of the first such attempt
	raised   time.Duration // replaces silence after a round with timeouts
	signs    uint64        // of the node, when the last attempt began
	warnings []string      // the Weir-Warning headers of the successful answer
}

func (c *Client) newCall(timeout time.Duration) *call {
	return &call{client: c, timeout: timeout, silence: min(c.silence(), timeout/2), start: time.Now()}
}

// progressed gives the call its whole time again.
func (c *call) progressed() {
	c.start, c.count, c.raised = time.Now(), 0, 0
	clear(c.failures)
}

func (c *call) left() time.Duration {
	left := c.timeout - max(0, time.Since(c.start)-c.wait)
	if c.tag.isRepeat() {
		return min(left, time.Until(c.tag.deadline))
	}
	return left
}

func (c *call) limits() limits {
	silence := max(c.silence, c.raised)
	if c.tag.isRepeat() {
		share := c.left() / time.Duration(len(c.client.nodes)) // silent nodes must not use it all
		silence = min(silence, max(share, minRepeatTime))
	}
	l := uniformLimits(silence)
	if nodes := len(c.client.nodes); nodes > 1 && c.count < nodes {
		l.connect = min(l.connect, maxFirstConnectTime)
	}
	if c.once {
		l.answer = max(l.answer, c.left()) // there is no second attempt to save time for
	}
	if c.tag != nil && c.tag.lane != nil {
		l.answer = max(l.answer, c.left()-settleTime) // a slow node gets what the repeats do not need
	}
	l.answer = c.wait + min(l.answer, forever-c.wait)
	return l
}

// do sends the request until a node answers, and decodes the JSON into result.
func (c *call) do(ctx context.Context, r request, result any) error {
	return c.send(ctx, r, func(x *exchange) error { return decodeAnswer(x, result) })
}

func decodeAnswer(x *exchange, result any) error {
	defer x.Close()
	body, err := x.readAll()
	if err != nil {
		return err
	}
	return json.Unmarshal(body, result)
}

// write is like do, for a request that only its key or tag makes safe to repeat. risk describes an
// unknown outcome of a request without a key.
func (c *call) write(ctx context.Context, r request, risk string, result any) error {
	c.once = r.key == ""
	err := c.do(ctx, r, &receipt{result})
	if err == nil {
		c.client.lanes.keep(c.tag)
	}
	// An earlier attempt may still be stored, unless the version is already too high for it.
	if err == nil || !c.inDoubt || refusalOf(err).versionPassed {
		return err
	}
	if r.key != "" {
		risk = fmt.Sprintf("the events may have been stored; try again with the key %q", r.key)
		if c.tag != nil {
			risk += " and WithLocal at " + c.suspect.url
			risk += ", because another node may store them again"
		}
	}
	return &UnknownOutcomeError{Key: r.key, Cause: err, risk: risk, contextErr: ctx.Err()}
}

// A receipt decodes the answer to a write, so that another service's JSON is not a success.
type receipt struct{ result any }

func (r *receipt) UnmarshalJSON(b []byte) error {
	var proof struct{ ID, Cursor string }
	if json.Unmarshal(b, &proof) != nil || (proof.ID == "" && proof.Cursor == "") {
		return errNotWeir
	}
	return json.Unmarshal(b, r.result)
}

// send tries the nodes until accept, which must close the exchange, takes a successful answer.
func (c *call) send(ctx context.Context, r request, accept func(*exchange) error) error {
	if strings.ContainsFunc(r.key, unicode.IsControl) {
		return invalid("the key must not contain control characters")
	}
	var refused *string // the token that the last attempt had, if it was refused
	rechecked := false
	for ctx.Err() == nil {
		token, err := c.token(ctx, refused)
		if err != nil {
			return err
		}
		x, err := c.attempt(ctx, r, *token, accept)
		if x == nil || err == nil {
			return err
		}
		mayRenew := refused == nil && c.client.tokens.fetch != nil
		switch refusal := refusalOf(err); {
		case mayRenew && refusal.Status == http.StatusUnauthorized:
			refused, r = token, *cmp.Or(c.afterDenial, &r)
			continue
		case mayRenew && refusal.Type == "denied" && !rechecked:
			// If the token has expired during the request, the next attempt gets a 401.
			rechecked, r = true, *cmp.Or(c.afterDenial, &r)
			continue
		}
		refused, rechecked = nil, false
		if err := c.judge(ctx, x, err); err != nil {
			return err
		}
	}
	return ctx.Err()
}

// judge returns nil if another attempt is to follow the failed one.
func (c *call) judge(ctx context.Context, x *exchange, err error) error {
	switch effect, refusal := effectOf(x, err), refusalOf(err); {
	case refusal.Type == "unsettled":
		c.inDoubt, c.suspect = true, cmp.Or(c.suspect, x.node)
		return err
	case effect == inDoubt:
		c.inDoubt, c.suspect = true, cmp.Or(c.suspect, x.node)
		c.tag.noteLoss()
	case effect == refusedForGood:
		// The refusal of a repeat says nothing about the earlier attempts.
		if !c.tag.isRepeat() || slices.Contains(lastingStatuses, refusal.Status) {
			return err
		}
	}
	return c.failed(ctx, x.node, err)
}

// An effect is what a failed attempt has done.
type effect int

const (
	refusedForNow  effect = iota // nothing; another node or a later attempt may succeed
	refusedForGood               // nothing; other nodes would refuse too
	inDoubt
)

func effectOf(x *exchange, err error) effect {
	switch refusal := refusalOf(err); {
	case !x.sent, refusal.Status == http.StatusTooManyRequests,
		slices.Contains(retryable, refusal.Type):
		return refusedForNow
	case refusal.Status != 0 && refusal.Status < 500, refusal.Status == http.StatusNotImplemented:
		return refusedForGood
	}
	return inDoubt
}

// token returns a token other than refused, which may be nil.
func (c *call) token(ctx context.Context, refused *string) (*string, error) {
	if !c.patient {
		return c.client.tokens.get(ctx, refused)
	}
	for round := 1; ; round++ {
		token, err := c.client.tokens.getAside(ctx, refused, min(c.left(), c.client.timeout))
		if err == nil || ctx.Err() != nil {
			return token, cmp.Or(ctx.Err(), err)
		}
		// The function's error is left out, because it may quote a secret.
		const text = "the token function has failed, or has not returned"
		if c.left() <= 0 {
			return nil, fmt.Errorf("%w (%s)", ErrUnavailable, text)
		}
		c.client.log.WarnContext(ctx, "weir: "+text+"; trying again")
		if err := sleep(ctx, min(c.left(), pauseAfter(round))); err != nil {
			return nil, err
		}
	}
}

// attempt sends the request to the current node, and passes a successful answer to accept. The
// exchange is nil if the call has ended while it waited for a place in the pool.
func (c *call) attempt(
	ctx context.Context, r request, token string, accept func(*exchange) error,
) (*exchange, error) {
	defer c.slot.release()
	n := cmp.Or(c.next, c.client.choose(ctx))
	for c.role == pooled && c.next == nil { // a repeat in the pool would hold up other calls
		own, err := c.client.await(ctx, n, &n.places, c.left())
		if err == nil {
			defer own.release()
			break
		}
		if err == errNoPlace && len(c.failures) > 0 {
			return nil, c.unavailable()
		}
		if err == errNoPlace {
			return nil, fmt.Errorf("%w (%s: %w)", ErrUnavailable, n.url, err)
		}
		if err != errMoved {
			return nil, err
		}
		n = c.client.choose(ctx)
	}
	attemptAt := c.attemptAt
	if c.tag != nil {
		attemptAt = c.attemptTagged
	}
	x, err := attemptAt(ctx, n, r, token)
	if err == nil {
		err = accept(x)
	}
	return x, err
}

// attemptAt sends the request to one node. After an error, the exchange is closed.
func (c *call) attemptAt(ctx context.Context, n *node, r request, token string) (*exchange, error) {
	c.signs = n.signs.Load()
	if c.role != held {
		n.expectAnswer()
	}
	x := &exchange{node: n, limits: c.limits()}
	err := c.client.startInCluster(ctx, x, r, token)
	if err == nil && x.response.StatusCode/100 == 2 {
		c.warnings = x.response.Header.Values("Weir-Warning")
		return x, nil
	}
	defer x.Close()
	if err != nil {
		return x, err
	}
	body, err := x.readAll()
	if x.response.StatusCode == http.StatusTooManyRequests {
		return x, tooManyRequests(x.response.Header)
	}
	if err != nil {
		return x, err
	}
	return x, parseProblem(x.response.StatusCode, body)
}

// failed moves on to the next node, after a pause if all have failed. An error ends the call.
func (c *call) failed(ctx context.Context, n *node, cause error) error {
	// A deadline counts against a node that has sent nothing meanwhile, to any call. So callers with
	// short deadlines leave a silent node soon, but not a node that only holds their own answers.
	isSilent := n.signs.Load() == c.signs
	isAtFault := ctx.Err() == nil || (isSilent && !errors.Is(ctx.Err(), context.Canceled))
	// Repeats take their own turns, or they would lead other calls back to the failed node.
	if isAtFault && c.next == nil {
		c.client.leave(n)
	}
	// The first one stays unless the node is silent, because it needs no other node there.
	if c.tag.isRepeat() && c.next == nil && !isTimeout(cause) {
		c.next = n
	} else if c.tag.isRepeat() {
		c.next = n.next
	}
	if err := ctx.Err(); err != nil {
		return err
	}
	if last := c.failures[n]; last == nil || refusalOf(last).Status != refusalOf(cause).Status {
		c.client.log.WarnContext(ctx, "weir: node failed", "node", n.url, "error", cause)
	}
	if c.once && c.inDoubt {
		return fmt.Errorf("%s: %w", n.url, cause)
	}
	if c.failures == nil {
		c.failures = map[*node]error{}
	}
	c.failures[n] = cause
	c.count++
	nodes := c.client.nodes
	if c.left() <= 0 || !slices.ContainsFunc(nodes, c.mayRecover) {
		return c.unavailable()
	}
	if c.count%len(nodes) != 0 {
		return nil
	}
	return c.endRound(ctx)
}

// endRound pauses. If a node has timed out, the network may be slow, so the limits double.
func (c *call) endRound(ctx context.Context) error {
	pause, timedOut := pauseAfter(c.count/len(c.client.nodes)), false
	for _, err := range c.failures {
		pause, timedOut = max(pause, refusalOf(err).retryAfter), timedOut || isTimeout(err)
	}
	if timedOut {
		c.raised = 2 * min(max(c.silence, c.raised), c.timeout/2, c.client.timeout/2)
	}
	return sleep(ctx, min(c.left(), pause))
}

// pauseAfter returns the pause after a failed round, which counts from 1.
func pauseAfter(round int) time.Duration {
	pause := min(time.Second, 25*time.Millisecond<<min(round, 10))
	return pause/2 + rand.N(pause/2)
}

func (c *call) mayRecover(n *node) bool {
	err := c.failures[n]
	var untrusted *tls.CertificateVerificationError
	return !errors.As(err, &untrusted) && !errors.Is(err, errWrongCluster) &&
		refusalOf(err).Type != "wrong_cluster"
}

func (c *call) unavailable() error {
	var causes []string
	for _, n := range c.client.nodes {
		if err := c.failures[n]; err != nil {
			causes = append(causes, n.url+": "+strings.TrimPrefix(err.Error(), "weir: "))
		}
	}
	return fmt.Errorf("%w (%s)", ErrUnavailable, strings.Join(causes, "; "))
}

func sleep(ctx context.Context, d time.Duration) error {
	select {
	case <-time.After(d):
		return nil
	case <-ctx.Done():
		return ctx.Err()
	}
}
