package weir_test

import (
	"context"
	"errors"
	"testing"
	"time"

	"weir.invalid/weir"
)

// work handles this many jobs.
func work(t *testing.T, client *weir.Client, name string, count int, handle weir.Handler) {
	t.Helper()
	ctx, stop := context.WithCancel(background)
	defer stop()
	config := weir.WorkConfig{Subscription: name, Idle: time.Minute}
	is(t, client.Work(ctx, config, func(ctx context.Context, job *weir.Job) error {
		if count--; count == 0 {
			defer stop()
		}
		return handle(ctx, job)
	}), nil)
	equal(t, count, 0)
}

func TestLiveTimeLimitFailsAHungJobAndFreesTheWorker(t *testing.T) {
	client, name := live(t)
	is(t, client.Subscribe(background, weir.SubscriptionConfig{
		Name: name, Patterns: []string{"/" + name},
		Delivery: weir.Delivery{Attempts: 2, RetryDelay: weir.NoDelay},
	}), nil)
	_, err := client.Produce(background, "/"+name, nil)
	is(t, err, nil)
	release, late := make(chan struct{}), make(chan error)
	work(t, client, name, 2, weir.TimeLimit(20*time.Millisecond,
		func(ctx context.Context, job *weir.Job) error {
			<-release
			late <- context.Cause(ctx)
			_, err := job.Reply(background, nil)
			late <- err
			return nil
		}))
	close(release)
	for range 4 {
		is(t, <-late, weir.ErrTimeLimit)
	}
	parked := read(t, client, "/$weir/parked/"+name, weir.ReadConfig{Follow: true, Limit: 1})
	equal(t, parked[0].Attributes.Get("reason"), "weir: the job has exceeded its time limit of 20ms")
}

func TestTimeLimitIgnoresTheResultOfACanceledHandler(t *testing.T) {
	handle := weir.TimeLimit(time.Microsecond, func(ctx context.Context, _ *weir.Job) error {
		<-ctx.Done()
		return nil
	})
	for range 100 {
		is(t, handle(background, &weir.Job{}), weir.ErrTimeLimit)
	}
}

func TestTimeLimitPassesOnOutcomesInTime(t *testing.T) {
	stopped, stop := context.WithCancel(background)
	stop()
	for _, limit := range []time.Duration{0, time.Hour} {
		for _, want := range []error{nil, weir.Park(errors.New("hopeless")), context.Canceled} {
			handle := weir.TimeLimit(limit, func(context.Context, *weir.Job) error { return want })
			is(t, handle(stopped, &weir.Job{}), want)
		}
	}
	defer func() { equal(t, recover(), "bug") }()
	handle := weir.TimeLimit(time.Hour, func(context.Context, *weir.Job) error { panic("bug") })
	_ = handle(background, &weir.Job{})
}
