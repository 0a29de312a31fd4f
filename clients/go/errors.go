package weir

import (
	"encoding/json"
	"errors"
	"fmt"
	"net/http"
	"strconv"
	"strings"
	"time"
)

// Test for these errors with [errors.Is].
var (
	// ErrBadRequest means that the request is invalid or too large.
	ErrBadRequest = errors.New("weir: bad request")

	// ErrDenied means that the token is missing, is invalid, or lacks a right.
	ErrDenied = errors.New("weir: access denied")

	// ErrNotFound means that the subscription or timer does not exist.
	ErrNotFound = errors.New("weir: not found")

	// ErrGone means that events were removed before they were read.
	ErrGone = errors.New("weir: events are gone")

	// ErrConflict means that the request contradicts the state of a namespace or subscription.
	ErrConflict = errors.New("weir: conflict")

	// ErrVersionConflict is the conflict with a namespace that is not at the expected version.
	ErrVersionConflict = fmt.Errorf("%w: unexpected version", ErrConflict)

	// ErrLeaseLost is the conflict with a job that is, or will be, delivered again.
	ErrLeaseLost = fmt.Errorf("%w: lease lost", ErrConflict)

	// ErrTimeLimit means that a handler has needed longer than its [TimeLimit].
	ErrTimeLimit = errors.New("weir: the job has exceeded its time limit")

	// ErrUnavailable means that no node has served the request in time. No events were stored.
	ErrUnavailable = errors.New("weir: no node has served the request")

	// ErrUnknownOutcome means that a write may have been stored. See [UnknownOutcomeError].
	ErrUnknownOutcome = errors.New("weir: unknown outcome")

	// ErrNotReplicated means that the events are stored, but so far on fewer nodes than
	// [WithReplicas] asks for. The result that comes with it is valid.
	ErrNotReplicated = errors.New("weir: not replicated")
)

func invalid(detail string) error {
	return fmt.Errorf("%w: %s", ErrBadRequest, detail)
}

// An APIError is a node's refusal. It wraps the matching Err variable, if there is one.
type APIError struct {
	Status int    // the HTTP status, or 0 if there is none, as in the middle of a read
	Type   string // such as "version_conflict"; empty if the answer is not from weir
	Detail string // a sentence for people

	// DetailCode tells apart some cases of one Type, such as "unknown_token". It may be empty.
	DetailCode string

	Version   uint64 // with ErrVersionConflict, the actual version
	Part      int    // the index of the transaction's part that is at fault, or -1
	Namespace string // with a conflict, the namespace of that part

	Maybe                bool   // with ErrGone, the node cannot tell whether an event was missed
	FirstRemainingNumber uint64 // with ErrGone in a read by number, the number after the gap
	RestoredCursor       string // where to go on, if a cursor is ahead of a restored backup

	versionPassed bool // the namespace is beyond the expected version
	lostLeases    []string
	retryAfter    time.Duration
}

func (e *APIError) Error() string { return "weir: " + e.Detail }

func (e *APIError) Unwrap() error {
	switch e.Type {
	case "", "needs_upgrade":
		return nil
	case "version_conflict":
		return ErrVersionConflict
	case "lease_lost":
		return ErrLeaseLost
	case "gone":
		return ErrGone
	}
	switch e.Status {
	case http.StatusBadRequest, http.StatusRequestEntityTooLarge,
		http.StatusRequestHeaderFieldsTooLarge:
		return ErrBadRequest
	case http.StatusUnauthorized, http.StatusForbidden:
		return ErrDenied
	case http.StatusNotFound:
		return ErrNotFound
	case http.StatusConflict:
		return ErrConflict
	}
	return nil
}

// refusalOf returns the APIError in err, or an empty one.
func refusalOf(err error) *APIError {
	refusal := new(APIError)
	errors.As(err, &refusal)
	return refusal
}

// tooManyRequests converts the status 429, which comes from a proxy that has passed nothing on.
func tooManyRequests(header http.Header) *APIError {
	seconds, _ := strconv.ParseUint(header.Get("Retry-After"), 10, 32) // a date counts as 0
	return &APIError{
		Status:     http.StatusTooManyRequests,
		Detail:     "HTTP status 429, too many requests",
		Part:       -1,
		retryAfter: min(time.Duration(seconds)*time.Second, maxRetryAfter),
	}
}

// parseProblem converts an error answer, or the error mark of a read.
func parseProblem(status int, body []byte) *APIError {
	var p struct {
		Type, Detail, Expectation string

		DetailCode           string `json:"detail_code"`
		Version              uint64
		Part                 int
		Namespace            text
		Maybe                bool
		FirstRemainingNumber uint64 `json:"first_remaining_number"`
		RestoredCursor       string `json:"restored_cursor"`
		Failed               []struct{ Lease string }
	}
	p.Part = -1
	err := json.Unmarshal(body, &p)
	kind, ok := strings.CutPrefix(p.Type, "urn:weir:")
	isMark := status == 0 // a mark's type has no prefix
	if err != nil || (!ok && !isMark) {
		// The body is left out, because a proxy's page may quote the token.
		detail := fmt.Sprintf("HTTP status %d, and not from weir: check the URL or proxy", status)
		return &APIError{Status: status, Detail: detail, Part: -1}
	}
	e := &APIError{
		Status:               status,
		Type:                 kind,
		Detail:               p.Detail,
		DetailCode:           p.DetailCode,
		Version:              p.Version,
		Part:                 p.Part,
		Namespace:            string(p.Namespace),
		Maybe:                p.Maybe,
		FirstRemainingNumber: p.FirstRemainingNumber,
		RestoredCursor:       p.RestoredCursor,
		versionPassed:        p.Expectation == "too_low",
	}
	if strings.HasPrefix(e.Detail, "there is nothing at this path") {
		// This is not a missing event or subscription, but the node has no detail code to say so.
		e.Type = "needs_upgrade"
		e.Detail = "this node is too old for this call (unknown path): " +
			"upgrade weir on all nodes, or check the URL"
	}
	if kind == "gone" {
		e.Detail += ". In Go, set OnGone to go on"
	}
	for _, failed := range p.Failed {
		e.lostLeases = append(e.lostLeases, failed.Lease)
	}
	return e
}

// An UnknownOutcomeError reports a write that may have been stored, or may still be.
//
// It matches [ErrUnknownOutcome], and the context's error if that has ended the call. It does not
// wrap Cause, which would match errors that promise that nothing was stored.
type UnknownOutcomeError struct {
	Key   string // if not empty, a repeat with this key is safe
	Cause error  // the last failure

	risk       string
	contextErr error
}

func (e *UnknownOutcomeError) Error() string {
	return fmt.Sprintf("%v: %s (%v)", ErrUnknownOutcome, e.risk, e.Cause)
}

// Is supports [errors.Is].
func (e *UnknownOutcomeError) Is(target error) bool {
	return target == ErrUnknownOutcome || errors.Is(e.contextErr, target)
}
