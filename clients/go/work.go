package weir

import (
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"net/http"
	"net/url"
	"slices"
	"time"
)

const (
	pollWait = 20 * time.Second

	// stopGrace limits each request of a stopping worker. If one fails, its leases just end.
	stopGrace = 5 * time.Second
)

var errPanicked = errors.New("the handler has panicked")

// WorkConfig configures [Client.Work]. Only Subscription is required.
type WorkConfig struct {
	Subscription string
	Batch        int           // fetch up to this many jobs at once; 1 by default
	Idle         time.Duration // if set, stop when no job has come for this long
	OnGone       func(Removal) // is told of removed jobs; by default, they are logged
}

// A Handler does a job. If it returns nil, the job is acknowledged. Otherwise the job comes again
// after a delay (see [RetryAfter]), or is parked with the error's text after its last attempt.
// To park it at once, see [Park].
//
// ctx is canceled when the worker stops, or with the cause [ErrLeaseLost]. A handler may run for
// ever, unless it has a [TimeLimit].
type Handler func(ctx context.Context, job *Job) error

// Work calls handle for the jobs of a subscription, one at a time, and extends their leases in the
// meantime. A job may come twice. To work in parallel, call Work from several goroutines.
//
// Work waits for the nodes for ever, unless Idle is set. To stop it, cancel ctx. It waits for the
// handler, gives the unfinished jobs back without counting an attempt, and returns nil. That
// includes the current job, if the handler's error matches that of ctx.
//
// If handle panics, its job fails, the other jobs go back, and the panic continues.
func (c *Client) Work(ctx context.Context, config WorkConfig, handle Handler) error {
	w := &worker{client: c, config: config, handle: handle}
	w.better = search{client: c, subscription: config.Subscription}
	defer w.better.stop()
	idle := cmp.Or(config.Idle, forever)
	for lastJob := time.Now(); ctx.Err() == nil; {
		jobs, ackWait, err := w.fetch(ctx, max(0, min(pollWait, idle-time.Since(lastJob))))
		switch {
		case err != nil && ctx.Err() == nil:
			return err
		case len(jobs) > 0:
			if err := w.runBatch(ctx, jobs, ackWait); err != nil {
				return err
			}
			lastJob = time.Now()
		case time.Since(lastJob) >= idle:
			w.reportEnd(ctx)
			return nil
		}
	}
	return nil
}

type worker struct {
	client *Client
	config WorkConfig
	handle Handler
	reach  *int // of the last answer, if the node is cut off
	better search
}

type wireJobs struct {
	AckWaitMillis int64 `json:"ack_wait_ms"`
	Gone          *wireRemoval
	Reach         *int
	Events        []struct {
		wireEvent
		Attempt     int
		Lease       string
		Correlation *text
	}
}

func (w *worker) request(verb string, query params) request {
	path := subscriptionPath(w.config.Subscription) + "/" + verb
	return request{method: http.MethodPost, path: path, query: query}
}

// reportEnd tells the cluster that the run has ended as planned, so the worker is not silent.
func (w *worker) reportEnd(ctx context.Context) {
	path := "/followers/" + url.PathEscape(w.config.Subscription) + "/report"
	report := request{method: http.MethodPost, path: path, query: params{"ended": "true"}}
	// The work is done, whatever becomes of the report.
	_ = w.client.newCall(stopGrace).do(ctx, report, &struct{}{})
}

// fetch returns the next jobs, and the duration of their leases.
func (w *worker) fetch(ctx context.Context, wait time.Duration) ([]*Job, time.Duration, error) {
	// Only now, because the better node may lack the last jobs.
	w.better.changeNode(ctx, w.reach)
	wait = w.better.limitWait(wait)
	id := randomKey() // a repeat with this ID gets the jobs of a lost answer
	poll := w.request("next", params{"limit": w.config.Batch, "request": id, "wait": wait})
	immediate := w.request("next", params{"limit": w.config.Batch, "request": id})
	call := w.client.newCall(w.client.timeout)
	call.role, call.wait, call.afterDenial = held, wait, &immediate
	if w.config.Idle == 0 {
		call.timeout, call.patient = forever, true
	}
	var answer wireJobs
	err := call.do(ctx, poll, &answer)
	if err != nil && ctx.Err() != nil && call.inDoubt {
		// Jobs may have been on their way. One more attempt gets them, so that they can go back.
		graceful, cancel := withGrace(ctx)
		defer cancel()
		call.timeout = 0
		err = call.do(graceful, immediate, &answer)
	}
	if err != nil {
		return nil, 0, err
	}
	w.reach = answer.Reach
	if answer.Gone != nil && w.config.OnGone != nil {
		w.config.OnGone(answer.Gone.removal())
	} else if answer.Gone != nil {
		w.warn(ctx, "jobs were removed", "names", answer.Gone.Names, "maybe", answer.Gone.Maybe)
	}
	var jobs []*Job
	for _, leased := range answer.Events {
		job := &Job{Event: leased.event(), Attempt: leased.Attempt, worker: w, lease: leased.Lease}
		job.correlation = leased.Correlation
		job.ctx, job.cancel = context.WithCancelCause(ctx)
		jobs = append(jobs, job)
	}
	return jobs, time.Duration(answer.AckWaitMillis) * time.Millisecond, nil
}

func (w *worker) runBatch(ctx context.Context, jobs []*Job, ackWait time.Duration) error {
	// A handler that finishes its job after the stop still needs the lease.
	extending, stopExtending := context.WithCancel(context.WithoutCancel(ctx))
	stopped := make(chan struct{})
	go func() {
		defer close(stopped)
		w.extend(extending, jobs, ackWait)
	}()
	defer func() {
		stopExtending()
		<-stopped
		if err := w.settle(ctx, "return", nil, jobs...); err != nil {
			w.warn(ctx, "could not give jobs back", "error", err)
		}
		for _, job := range jobs {
			job.cancel(nil)
		}
	}()
	for _, job := range jobs {
		if ctx.Err() != nil || job.released.Load() {
			continue
		}
		if err := w.run(ctx, job); err != nil {
			return err
		}
	}
	return nil
}

// run calls the handler, and reports the outcome even if it panics.
func (w *worker) run(ctx context.Context, job *Job) (err error) {
	failure := errPanicked
	defer func() {
		switch {
		case failure == nil:
			err = w.settle(ctx, "ack", nil, job)
		case errors.As(failure, new(*parkError)):
			w.warn(ctx, "job given up", "id", job.ID, "error", failure)
			err = w.settle(ctx, "park", failureParams(failure), job)
		case errors.Is(failure, ctx.Err()) || errors.Is(failure, context.Cause(ctx)):
			// The stop has interrupted the job, so it goes back with the rest of the batch.
		default:
			w.warn(ctx, "job failed", "id", job.ID, "attempt", job.Attempt, "error", failure)
			err = w.settle(ctx, "nack", nackParams(failure), job)
		}
	}()
	failure = w.handle(job.ctx, job)
	if errors.Is(context.Cause(job.ctx), ErrLeaseLost) {
		w.warn(ctx, "lease lost, so the job may come again", "id", job.ID)
	}
	return nil
}

// settle ends the leases that the jobs still have. It returns only errors that end the worker.
func (w *worker) settle(ctx context.Context, verb string, query params, jobs ...*Job) error {
	graceful, cancel := withGrace(ctx)
	defer cancel()
	err := w.post(graceful, w.client.timeout, verb, query, jobs...)
	for _, job := range jobs {
		job.released.Store(true)
	}
	if errors.Is(err, ErrLeaseLost) || errors.Is(err, ErrUnavailable) || graceful.Err() != nil {
		w.warn(ctx, "could not "+verb+" a job, so it may come again", "error", err)
		return nil
	}
	return err
}

// extend renews the leases until ctx is done.
func (w *worker) extend(ctx context.Context, jobs []*Job, ackWait time.Duration) {
	for sleep(ctx, max(ackWait/4, time.Millisecond)) == nil {
		err := w.post(ctx, ackWait/2, "extend", nil, jobs...)
		if err != nil && ctx.Err() == nil && !errors.Is(err, ErrLeaseLost) {
			w.warn(ctx, "could not extend leases", "error", err)
		}
		lost := refusalOf(err).lostLeases // the node has extended the others
		for _, job := range jobs {
			if slices.Contains(lost, job.lease) {
				job.released.Store(true)
				job.cancel(ErrLeaseLost)
			}
		}
	}
}

// post sends the leases that the jobs still have, if any.
func (w *worker) post(
	ctx context.Context, timeout time.Duration, verb string, query params, jobs ...*Job,
) error {
	var leases []string
	for _, job := range jobs {
		if !job.released.Load() {
			leases = append(leases, job.lease)
		}
	}
	if len(leases) == 0 {
		return nil
	}
	r := w.request(verb, query)
	r.body, _ = json.Marshal(map[string][]string{"leases": leases}) // strings cannot fail
	call := w.client.newCall(timeout)
	call.role, call.patient = urgent, true
	return call.do(ctx, r, &struct{}{})
}

func (w *worker) warn(ctx context.Context, message string, args ...any) {
	log := w.client.log.With("subscription", w.config.Subscription)
	log.WarnContext(ctx, "weir: "+message, args...)
}

// withGrace returns a context that outlives parent by stopGrace.
func withGrace(parent context.Context) (context.Context, context.CancelFunc) {
	ctx, cancel := context.WithCancel(context.WithoutCancel(parent))
	stop := context.AfterFunc(parent, func() {
		_ = sleep(ctx, stopGrace)
		cancel()
	})
	return ctx, func() {
		stop()
		cancel()
	}
}
