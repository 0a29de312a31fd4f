package weir

import (
	"cmp"
	"math"
	"math/rand/v2"
	"sync"
	"time"
)

const (
	defaultRetryDelay    = time.Second
	defaultRetryDelayMax = 5 * time.Minute
	longestDelay         = math.MaxUint32 * time.Millisecond // that a node accepts
)

// backoffs holds the retry delays that this client has given for each subscription. Its workers
// apply them if the subscription has no delay of its own.
type backoffs struct {
	mutex  sync.Mutex
	byName map[string]Delivery
}

func (b *backoffs) remember(name string, given Delivery) {
	if given.RetryDelay == 0 && given.RetryDelayMax == 0 {
		return
	}
	b.mutex.Lock()
	defer b.mutex.Unlock()
	old := b.byName[name]
	b.byName[name] = Delivery{
		RetryDelay:    cmp.Or(given.RetryDelay, old.RetryDelay),
		RetryDelayMax: cmp.Or(given.RetryDelayMax, old.RetryDelayMax),
	}
}

// after returns the delay after the failure of this attempt, which counts from 1.
func (b *backoffs) after(name string, attempt int) time.Duration {
	b.mutex.Lock()
	given := b.byName[name]
	b.mutex.Unlock()
	first := float64(max(0, cmp.Or(given.RetryDelay, defaultRetryDelay)))
	most := float64(cmp.Or(given.RetryDelayMax, defaultRetryDelayMax))
	delay := max(first, min(math.Ldexp(first, min(attempt-1, 64)), most))
	return time.Duration(min(delay*(1+rand.Float64()/4), float64(longestDelay)))
}
