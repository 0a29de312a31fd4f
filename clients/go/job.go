package weir

import (
	"context"
	"errors"
	"strings"
	"sync/atomic"
	"time"
)

const maxReasonBytes = 200

// A Job is an event that a worker holds under a lease.
type Job struct {
	Event
	Attempt int // from 1

	worker      *worker
	lease       string
	correlation *text                   // nil if the node is too old
	released    atomic.Bool             // the lease needs neither extension nor return
	overdue     atomic.Bool             // the time limit has passed
	ctx         context.Context         // of the handler
	cancel      context.CancelCauseFunc // called when the lease is lost
}

// Reply is [Job.ReplyIn] the job's namespace followed by "/reply", where callers look by default.
func (j *Job) Reply(ctx context.Context, data []byte, options ...ProduceOption) (Produced, error) {
	return j.ReplyIn(ctx, j.Namespace+"/reply", data, options...)
}

// ReplyIn stores a child of the job. Its attribute "correlation" is that of the job, or else the ID
// that the job's producer got. To report a failure to the caller, add the attribute "error".
//
// Only the first reply is stored, even if the job is delivered again. That needs a majority of the
// nodes; with WithKey(""), one node is enough, and each reply is stored.
//
// If the job's own subscription would get the reply, the error is [ErrBadRequest].
func (j *Job) ReplyIn(
	ctx context.Context, namespace string, data []byte, options ...ProduceOption,
) (Produced, error) {
	if j.overdue.Load() { // this reply would displace that of the next attempt
		return Produced{}, ErrTimeLimit
	}
	if j.correlation == nil {
		detail := "the node that gave this job is too old for replies: upgrade weir on all nodes"
		return Produced{}, &APIError{Type: "needs_upgrade", Detail: detail, Part: -1}
	}
	subscription := j.worker.config.Subscription
	options = append([]ProduceOption{
		WithParent(j.ID),
		WithAttribute("correlation", string(*j.correlation)),
		WithKey("reply-" + subscription + "-" + j.ID),
		func(o *produceOptions) { o.subscription = subscription },
	}, options...)
	return j.worker.client.Produce(ctx, namespace, data, options...)
}

// RetryAfter wraps the error of a [Handler], so that the job comes again after this delay instead
// of the subscription's. A delay of 0 means at once. If err is nil, so is the result.
func RetryAfter(err error, delay time.Duration) error {
	if err == nil {
		return nil
	}
	return &retryError{err, max(delay, 0)}
}

type retryError struct {
	error
	delay time.Duration
}

func (e *retryError) Unwrap() error { return e.error }

// Park wraps the error of a [Handler], so that the job is parked at once with the error's text,
// whatever attempts it has left. If err is nil, so is the result.
func Park(err error) error {
	if err == nil {
		return nil
	}
	return &parkError{err}
}

type parkError struct{ error }

func (e *parkError) Unwrap() error { return e.error }

// failureParams describes a handler's failure. A node takes only short UTF-8 without NUL.
func failureParams(failure error) params {
	reason := strings.ReplaceAll(failure.Error(), "\x00", "?")
	return params{"reason": strings.ToValidUTF8(reason[:min(len(reason), maxReasonBytes)], "?")}
}

func nackParams(failure error) params {
	query := failureParams(failure)
	var retry *retryError
	if errors.As(failure, &retry) {
		query["delay"] = formatDuration(retry.delay)
	}
	return query
}
