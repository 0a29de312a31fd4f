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

const forever = time.Duration(math.MaxInt64)

// After these refusals nothing is stored, and another node or a later attempt may succeed.
var retryable = []string{
	"busy", "disk_full", "no_leader", "not_member", "shutting_down", "slow", "wrong_cluster",
}

// A call is the series of attempts at one request.
type call struct {
	client  *Client
	timeout time.Duration // since the start, or the last progress
	silence time.Duration
	wait    time.Duration // for which a node may hold its answer back on purpose
	once    bool          // give up as soon as the outcome is in doubt

	// afterDenial replaces a long poll whose token was refused. Otherwise the expiry of the next
	// token during the poll would look like a second refusal.
	afterDenial *request

	start    time.Time
	count    int // of failures
	failures map[*node]error
	inDoubt  bool // a failed attempt may have had its effect
}

func (c *Client) newCall(timeout time.Duration) *call {
	return &call{
		client:   c,
		timeout:  timeout,
		silence:  min(c.silence(), timeout/2),
		start:    time.Now(),
		failures: map[*node]error{},
	}
}

// progressed gives the call its whole time again.
func (c *call) progressed() {
	c.start, c.count = time.Now(), 0
	clear(c.failures)
}

// do sends the request until a node answers, and decodes the JSON into result.
func (c *call) do(ctx context.Context, r request, result any) error {
	return c.send(ctx, r, func(x *exchange) error {
		defer x.Close()
		body, err := x.readAll()
		if err != nil {
			return err
		}
		return json.Unmarshal(body, result)
	})
}

// write is like do, for a request that only its key makes safe to repeat. risk describes an
// unknown outcome of a request without a key.
func (c *call) write(ctx context.Context, r request, risk string, result any) error {
	if r.key == "" {
		c.once, c.silence = true, c.timeout // there is no second attempt to save time for
	}
	err := c.do(ctx, r, &receipt{result})
	// An earlier attempt may still be stored, unless the version is already too high for it.
	if err == nil || !c.inDoubt || refusalOf(err).versionPassed {
		return err
	}
	if r.key != "" {
		risk = fmt.Sprintf("the events may have been stored; try again with the key %q", r.key)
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
		token, err := c.client.tokens.get(ctx, refused)
		if err != nil {
			return err
		}
		x, err := c.attempt(ctx, r, *token)
		if err == nil {
			if err = accept(x); err == nil {
				return nil
			}
		}
		mayRenew := refused == nil && c.client.tokens.fetch != nil
		switch refusal := refusalOf(err); {
		case mayRenew && refusal.Status == http.StatusUnauthorized:
			refused, r = token, *cmp.Or(c.afterDenial, &r)
			continue
		case mayRenew && refusal.Type == "denied" && !rechecked && !c.once:
			// If the token has expired during the request, the next attempt gets a 401.
			rechecked, r = true, *cmp.Or(c.afterDenial, &r)
			continue
		case !x.sent.Load() || slices.Contains(retryable, refusal.Type):
			// The attempt had no effect.
		case refusal.Status != 0 && refusal.Status < 500, refusal.Status == http.StatusNotImplemented:
			return err
		default:
			c.inDoubt = true
		}
		refused, rechecked = nil, false
		if err := c.failed(ctx, x.node, err); err != nil {
			return err
		}
	}
	return ctx.Err()
}

// attempt sends the request to the current node. After an error, the exchange is closed.
func (c *call) attempt(ctx context.Context, r request, token string) (*exchange, error) {
	x := &exchange{node: c.client.current.Load(), silence: c.wait + min(c.silence, forever-c.wait)}
	x, err := c.client.startInCluster(ctx, x, r, token)
	if err == nil && x.response.StatusCode/100 == 2 {
		return x, nil
	}
	defer x.Close()
	if err != nil {
		return x, err
	}
	body, err := x.readAll()
	if err != nil {
		return x, err
	}
	return x, parseProblem(x.response.StatusCode, body)
}

// failed moves on to the next node, after a pause if all have failed. An error ends the call.
func (c *call) failed(ctx context.Context, n *node, cause error) error {
	// A deadline counts against the node. Otherwise callers with short deadlines would never
	// leave a silent one.
	if !errors.Is(ctx.Err(), context.Canceled) {
		c.client.leave(n)
	}
	if err := ctx.Err(); err != nil {
		return err
	}
	if c.failures[n] == nil {
		c.client.log.WarnContext(ctx, "weir: node failed", "node", n.url, "error", cause)
	}
	if c.once && c.inDoubt {
		return fmt.Errorf("%s: %w", n.url, cause)
	}
	c.failures[n] = cause
	c.count++
	nodes := c.client.nodes
	left := c.timeout - max(0, time.Since(c.start)-c.wait)
	if left <= 0 || !slices.ContainsFunc(nodes, c.mayRecover) {
		return c.unavailable()
	}
	if c.count%len(nodes) != 0 {
		return nil
	}
	pause := min(time.Second, 25*time.Millisecond<<min(c.count/len(nodes), 10))
	return sleep(ctx, min(left, pause/2+rand.N(pause/2)))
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
