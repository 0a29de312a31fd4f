package weir

import (
	"context"
	"fmt"
	"strings"
	"sync/atomic"
	"unicode"
)

// A TokenFunc returns an access token. A client calls it at first use, and again when a node
// refuses the token; never concurrently. Its error ends the call that needed the token.
type TokenFunc func(context.Context) (string, error)

// StaticToken returns a TokenFunc for a token that never changes.
func StaticToken(token string) TokenFunc {
	return func(context.Context) (string, error) { return token, nil }
}

// tokenCache holds the last result of a TokenFunc. Each result has its own pointer, so that
// requests that were refused together cause only one call.
type tokenCache struct {
	fetch   TokenFunc
	lock    chan struct{} // held during fetch; unlike a mutex, it lets a waiter give up
	current atomic.Pointer[string]
}

// get returns the current token, or a new one if the current one is stale. stale may be nil.
func (t *tokenCache) get(ctx context.Context, stale *string) (*string, error) {
	if t.fetch == nil {
		return new(string), nil
	}
	if token := t.current.Load(); token != stale {
		return token, nil
	}
	select {
	case t.lock <- struct{}{}:
		defer func() { <-t.lock }()
	case <-ctx.Done():
		return nil, ctx.Err()
	}
	if token := t.current.Load(); token != stale {
		return token, nil
	}
	token, err := t.fetch(ctx)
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
