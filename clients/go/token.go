package weir

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"strings"
	"sync/atomic"
	"time"
	"unicode"
)

// A TokenFunc returns an access token. A client calls it at first use, and again when a node
// refuses the token; never concurrently. Its context is canceled after the client's timeout, and
// the next call then gets twice the time.
//
// Its error ends the call that needed the token. Only tails, and workers without Idle, log the
// failure and call it again.
type TokenFunc func(context.Context) (string, error)

// StaticToken returns a TokenFunc for a token that never changes.
func StaticToken(token string) TokenFunc {
	return func(context.Context) (string, error) { return token, nil }
}

var errTokenLate = errors.New("weir: the token function has not returned in time")

// tokenCache holds the last result of a TokenFunc. Each result has its own pointer, so that
// requests that were refused together cause only one call.
type tokenCache struct {
	fetch   TokenFunc
	timeout time.Duration
	log     *slog.Logger
	lock    chan struct{} // held during fetch; unlike a mutex, it lets a waiter give up
	limit   time.Duration // under lock: the time for the next fetch
	current atomic.Pointer[string]
}

var noToken = new(string)

// cached returns the current token, or nil if that is stale or missing.
func (t *tokenCache) cached(stale *string) *string {
	if t.fetch == nil {
		return noToken
	}
	if token := t.current.Load(); token != stale {
		return token
	}
	return nil
}

// last returns the current token, without calling the function.
func (t *tokenCache) last() string {
	if token := t.cached(nil); token != nil {
		return *token
	}
	return ""
}

// get returns the current token, or a new one if the current one is stale. stale may be nil.
func (t *tokenCache) get(ctx context.Context, stale *string) (*string, error) {
	if token := t.cached(stale); token != nil {
		return token, nil
	}
	select {
	case t.lock <- struct{}{}:
		defer func() { <-t.lock }()
	case <-time.After(t.timeout):
		return nil, errTokenLate
	case <-ctx.Done():
		return nil, ctx.Err()
	}
	if token := t.cached(stale); token != nil {
		return token, nil
	}
	token, err := t.invoke(ctx)
	if err != nil {
		return nil, fmt.Errorf("weir: getting a token: %w", err)
	}
	token = strings.TrimSpace(token)
	if strings.ContainsFunc(token, unicode.IsControl) {
		return nil, invalid("the token must not contain control characters")
	}
	t.current.Store(&token)
	return &token, nil
}

// invoke calls the function within its limit. The caller holds the lock.
func (t *tokenCache) invoke(ctx context.Context) (string, error) {
	limit, start := max(t.limit, t.timeout), time.Now()
	limited, cancel := context.WithCancelCause(ctx)
	defer cancel(nil)
	timer := time.AfterFunc(limit, func() {
		t.log.WarnContext(ctx, "weir: the token function is too slow, and is canceled", "after", limit)
		cancel(errTokenLate)
	})
	defer timer.Stop()
	token, err := t.fetch(limited)
	if context.Cause(limited) == errTokenLate {
		t.limit = 2 * min(limit, forever/2)
		if err != nil {
			err = errTokenLate // not context.Canceled, which would look like the caller's own
		}
	} else if err == nil && time.Since(start) < t.timeout {
		t.limit = 0
	}
	return token, err
}

// getAside is like get, but returns after limit or with ctx even if the function does not. A token
// that comes later is kept.
func (t *tokenCache) getAside(
	ctx context.Context, stale *string, limit time.Duration,
) (*string, error) {
	if token := t.cached(stale); token != nil {
		return token, nil
	}
	var (
		token    *string
		err      error
		panicked any
	)
	done := make(chan struct{})
	go func() {
		defer close(done)
		defer func() { panicked = recover() }()
		token, err = t.get(ctx, stale)
	}()
	select {
	case <-done:
		if panicked != nil {
			panic(panicked)
		}
		return token, err
	case <-time.After(limit):
		return nil, errTokenLate
	case <-ctx.Done():
		return nil, ctx.Err()
	}
}
