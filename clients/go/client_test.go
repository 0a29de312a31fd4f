package weir_test

import (
	"context"
	"errors"
	"fmt"
	"io"
	"net/http"
	"net/http/httptest"
	"os"
	"path"
	"reflect"
	"runtime"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"weir.invalid/weir"
)

const clusterID = "00000000-0000-0000-0000-000000000001"

var background = context.Background()

// TestMain fails if the tests leave a connection or a goroutine of the package behind.
func TestMain(m *testing.M) {
	status := m.Run()
	buffer := make([]byte, 1<<20)
	for start, tick := time.Now(), time.Tick(10*time.Millisecond); ; <-tick {
		stacks := string(buffer[:runtime.Stack(buffer, true)])
		if !strings.Contains(stacks, "net/http.") && !strings.Contains(stacks, "invalid/weir.") {
			os.Exit(status)
		}
		if time.Since(start) > 20*time.Second {
			fmt.Println("leaked goroutines:\n" + stacks)
			os.Exit(1)
		}
	}
}

func equal[T any](t *testing.T, got, want T) {
	t.Helper()
	if !reflect.DeepEqual(got, want) {
		t.Errorf("got %+v, want %+v", got, want)
	}
}

func is(t *testing.T, err, want error) {
	t.Helper()
	if !errors.Is(err, want) {
		t.Fatalf("got error %v, want %v", err, want)
	}
}

// connect returns a client, with one more node for each handler. These nodes take no tags.
func connect(t *testing.T, config weir.Config, nodes ...http.HandlerFunc) *weir.Client {
	for _, handle := range nodes {
		server := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
			_, _ = io.Copy(io.Discard, r.Body)
			w.Header().Set("Weir-Cluster", clusterID)
			if r.URL.Path != "/livez" {
				handle(w, r)
			}
		}))
		t.Cleanup(server.Close)
		config.URLs = append(config.URLs, server.URL)
	}
	client, err := weir.New(config)
	is(t, err, nil)
	t.Cleanup(client.Close)
	return client
}

func inTurn(handlers ...http.HandlerFunc) http.HandlerFunc {
	var count atomic.Int32
	return func(w http.ResponseWriter, r *http.Request) { handlers[count.Add(1)-1](w, r) }
}

func answer(lines ...string) http.HandlerFunc {
	return func(w http.ResponseWriter, _ *http.Request) { fmt.Fprintln(w, strings.Join(lines, "\n")) }
}

func refuse(status int, kind string) http.HandlerFunc {
	return func(w http.ResponseWriter, _ *http.Request) {
		w.WriteHeader(status)
		fmt.Fprintf(w, `{"type":"urn:weir:%s","detail":"refused"}`, kind)
	}
}

func hangUp(http.ResponseWriter, *http.Request) { panic(http.ErrAbortHandler) }

func stall(_ http.ResponseWriter, r *http.Request) { <-r.Context().Done() }

var stored = answer(`{"id":"1"}`)

func TestNewRefusesBadURLsWithoutQuotingThem(t *testing.T) {
	for _, url := range []string{"secret", "http://a:secret@b", "http://a?secret", "http://a:secret"} {
		_, err := weir.New(weir.Config{URLs: []string{url}})
		is(t, err, weir.ErrBadRequest)
		equal(t, strings.Contains(err.Error(), "secret"), false)
	}
}

func TestLostAnswerOnReusedConnectionStaysUnknown(t *testing.T) {
	client := connect(t, weir.Config{}, inTurn(stored, hangUp, refuse(403, "denied")))
	_, err := client.Produce(background, "/a", nil)
	is(t, err, nil)
	_, err = client.Produce(background, "/a", nil, weir.WithKey("k"))
	var unknown *weir.UnknownOutcomeError
	if !errors.As(err, &unknown) || unknown.Key != "k" || errors.Is(err, weir.ErrDenied) {
		t.Errorf("got %v, want only an unknown outcome, with the key", err)
	}
}

func TestCanceledWriteIsUnknownOnlyIfSent(t *testing.T) {
	ctx, cancel := context.WithCancel(background)
	client := connect(t, weir.Config{}, func(w http.ResponseWriter, r *http.Request) {
		cancel()
		stall(w, r)
	})
	for _, sent := range []bool{true, false} {
		_, err := client.Produce(ctx, "/a", nil)
		is(t, err, context.Canceled)
		equal(t, errors.Is(err, weir.ErrUnknownOutcome), sent)
	}
}

func TestShortDeadlinesLeaveASilentNode(t *testing.T) {
	client := connect(t, weir.Config{}, stall, stored)
	err := context.DeadlineExceeded
	for i := 0; i < 200 && err != nil; i++ {
		ctx, cancel := context.WithTimeout(background, 100*time.Millisecond)
		_, err = client.Produce(ctx, "/a", nil)
		cancel()
	}
	is(t, err, nil)
}

func TestDeadlineDoesNotLeaveANodeThatAnswersOtherCalls(t *testing.T) {
	arrived := make(chan struct{})
	hold := func(w http.ResponseWriter, r *http.Request) {
		close(arrived)
		stall(w, r)
	}
	client := connect(t, weir.Config{}, inTurn(hold, stored, stored), hangUp)
	ctx, expire := context.WithCancel(context.Background())
	ended := make(chan error)
	go func() {
		_, err := client.Produce(expiring{ctx}, "/held", nil)
		ended <- err
	}()
	<-arrived
	_, err := client.Produce(context.Background(), "/a", nil)
	is(t, err, nil)
	expire()
	is(t, <-ended, weir.ErrUnknownOutcome)
	_, err = client.Produce(context.Background(), "/a", nil)
	is(t, err, nil)
}

// An expiring context reports its cancellation as a deadline.
type expiring struct{ context.Context }

func (e expiring) Err() error {
	if e.Context.Err() != nil {
		return context.DeadlineExceeded
	}
	return nil
}

func TestConcurrentCallsRenewTheTokenOnce(t *testing.T) {
	const callers = 8
	var arrived, finished sync.WaitGroup
	arrived.Add(callers)
	finished.Add(callers)
	calls := 0
	config := weir.Config{Token: func(context.Context) (string, error) {
		calls++
		return fmt.Sprint("secret", calls), nil
	}}
	client := connect(t, config, func(w http.ResponseWriter, r *http.Request) {
		if r.Header.Get("Authorization") != "Bearer secret1" {
			stored(w, r)
			return
		}
		arrived.Done()
		arrived.Wait()
		refuse(401, "no_token")(w, r)
	})
	for range callers {
		go func() {
			defer finished.Done()
			_, err := client.Produce(background, "/a", nil, weir.WithKey("k")) // so that none is shared
			equal(t, err, nil)
		}()
	}
	finished.Wait()
	equal(t, calls, 2)
	equal(t, strings.Contains(fmt.Sprintf("%#v %#v", client, config), "secret"), false)
}

func TestPlainProduceOutlastsATokenThatExpiresDuringItsRequest(t *testing.T) {
	config := weir.Config{Token: func(context.Context) (string, error) { return "secret", nil }}
	client := connect(t, config, inTurn(refuse(403, "denied"), refuse(401, "no_token"), stored))
	_, err := client.Produce(background, "/a", nil)
	is(t, err, nil)
}

func TestReadByNumberResumesAndReportsAGapOnce(t *testing.T) {
	const gap = `{"mark":"gone","names":"/a","first_number":2,"last_number":3}`
	client := connect(t, weir.Config{}, answer(`{"id":"a","number":1,"cursor":"c1"}`, gap),
		func(w http.ResponseWriter, r *http.Request) {
			equal(t, r.FormValue("from-number"), "2")
			answer(`{"mark":"heartbeat","cursor":"c0"}`, gap, `{"id":"b","number":4,"new":[]}`,
				`{"mark":"end","cursor":"c5"}`)(w, r)
		})
	var seen []string
	for event, err := range client.Read(background, weir.ReadConfig{
		FromNumber: 1,
		OnGone:     func(weir.Removal) { seen = append(seen, "gone") },
		OnCursor:   func(cursor string) { seen = append(seen, cursor) },
		OnCaughtUp: func() { seen = append(seen, "caught up") },
	}) {
		is(t, err, nil)
		seen = append(seen, event.ID)
	}
	equal(t, seen, []string{"a", "gone", "b", "c5", "caught up"})
}

func TestBreakAndCancelCloseATail(t *testing.T) {
	closed := make(chan bool)
	client := connect(t, weir.Config{}, func(w http.ResponseWriter, r *http.Request) {
		answer(`{"id":"1"}`, `{"id":"2"}`)(w, r)
		w.(http.Flusher).Flush()
		stall(w, r)
		closed <- true
	})
	ctx, cancel := context.WithCancel(background)
	defer cancel()
	tail := client.Read(ctx, weir.ReadConfig{Follow: true})
	for range tail {
		break
	}
	<-closed
	var errs []error
	for _, err := range tail {
		errs = append(errs, err)
		cancel()
	}
	<-closed
	equal(t, errs, []error{nil, context.Canceled})
}

func TestLostLeaseCancelsTheHandler(t *testing.T) {
	client := connect(t, weir.Config{}, func(w http.ResponseWriter, r *http.Request) {
		if verb := path.Base(r.URL.Path); verb == "next" {
			fmt.Fprint(w, `{"ack_wait_ms":400,"events":[{"id":"1","lease":"a"}]}`)
		} else {
			equal(t, verb, "extend")
			w.WriteHeader(http.StatusConflict)
			fmt.Fprint(w, `{"type":"urn:weir:lease_lost","failed":[{"lease":"a"}]}`)
		}
	})
	ctx, stop := context.WithCancel(background)
	defer stop()
	config := weir.WorkConfig{Subscription: "s"}
	is(t, client.Work(ctx, config, func(ctx context.Context, _ *weir.Job) error {
		defer stop()
		<-ctx.Done()
		is(t, context.Cause(ctx), weir.ErrLeaseLost)
		return ctx.Err()
	}), nil)
}

func TestStopReturnsTheJobsOfAnAnswerUnderWay(t *testing.T) {
	ctx, stop := context.WithCancel(background)
	seen := make(chan string, 3)
	node := inTurn(func(w http.ResponseWriter, r *http.Request) {
		stop()
		stall(w, r)
	}, answer(`{"ack_wait_ms":600000,"events":[{"id":"1","lease":"a"}]}`), answer("{}"))
	client := connect(t, weir.Config{}, func(w http.ResponseWriter, r *http.Request) {
		seen <- path.Base(r.URL.Path) + r.FormValue("request")
		node(w, r)
	})
	is(t, client.Work(ctx, weir.WorkConfig{Subscription: "s"}, nil), nil)
	equal(t, <-seen, <-seen)
	equal(t, <-seen, "return")
}

func TestTooFewReplicasComeWithTheResult(t *testing.T) {
	client := connect(t, weir.Config{}, answer(`{"id":"1","nodes":1}`))
	produced, err := client.Produce(background, "/a", nil, weir.WithReplicas(2))
	is(t, err, weir.ErrNotReplicated)
	equal(t, produced.ID, "1")
}

func TestAnswerWithoutAnIDIsNoSuccess(t *testing.T) {
	client := connect(t, weir.Config{}, answer(`{"ok":true}`))
	_, err := client.Produce(background, "/a", nil)
	is(t, err, weir.ErrUnknownOutcome)
}
