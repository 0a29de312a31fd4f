package weir

// These tests are inside the package, because they wait until calls have joined a queue.

import (
	"context"
	"errors"
	"fmt"
	"io"
	"log/slog"
	"net"
	"net/http"
	"net/http/httptest"
	"strings"
	"sync/atomic"
	"testing"
	"time"
)

// An arrival is a request whose answer the test gives.
type arrival struct {
	body   string
	answer chan<- string
	ended  <-chan struct{}
}

func scripted(t *testing.T, config Config) (*Client, <-chan arrival) {
	arrivals, over := make(chan arrival, 100), make(chan struct{})
	server := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		if r.URL.Path == "/livez" {
			return
		}
		body, _ := io.ReadAll(r.Body)
		answer := make(chan string, 1)
		arrivals <- arrival{string(body), answer, r.Context().Done()}
		w.Header().Set("Weir-Cluster", "ours")
		select {
		case text := <-answer:
			fmt.Fprint(w, text)
		case <-r.Context().Done():
		case <-over:
		}
	}))
	config.URLs = []string{server.URL}
	client, err := New(config)
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() {
		close(over)
		server.Close()
		client.Close()
	})
	return client, arrivals
}

type outcome struct {
	Produced
	err error
}

func begin(ctx context.Context, c *Client, data string) <-chan outcome {
	result := make(chan outcome, 1)
	go func() {
		produced, err := c.Produce(ctx, "/a", []byte(data))
		result <- outcome{produced, err}
	}()
	return result
}

// fillSlots makes further produces wait in the queue, and returns one of the held requests.
func fillSlots(c *Client, arrivals <-chan arrival) (last arrival) {
	for range slotsPerNode {
		begin(context.Background(), c, "slot")
		last = <-arrivals
	}
	return last
}

// beginInQueue returns when the call has joined the queue.
func beginInQueue(ctx context.Context, c *Client, data string) <-chan outcome {
	length := func() int {
		c.sharing.mutex.Lock()
		defer c.sharing.mutex.Unlock()
		return c.sharing.queue.Len()
	}
	before := length()
	result := begin(ctx, c, data)
	for tick := time.Tick(time.Millisecond); length() == before; <-tick {
	}
	return result
}

func TestSharedRequestOmitsCanceledCallsAndNeedsTheRightCount(t *testing.T) {
	for _, count := range []int{2, 3} {
		client, arrivals := scripted(t, Config{})
		slot := fillSlots(client, arrivals)
		ctx, cancel := context.WithCancel(context.Background())
		first := beginInQueue(context.Background(), client, "first")
		canceled := beginInQueue(ctx, client, "canceled")
		second := beginInQueue(context.Background(), client, "second")
		cancel()
		if got := <-canceled; got.err != context.Canceled {
			t.Errorf("a call in the queue ends with %v", got.err)
		}
		slot.answer <- `{"id":"1"}`
		shared := <-arrivals
		if strings.Count(shared.body, "\n") != 2 || strings.Contains(shared.body, "canceled") {
			t.Errorf("the shared request has %q", shared.body)
		}
		shared.answer <- fmt.Sprintf(`{"id":"0999999999999999999900007","count":%d}`, count)
		a, b := <-first, <-second
		if count == 2 && (a.Count != 1 || b.ID != "1000000000000000000000007") ||
			count == 3 && !(errors.Is(a.err, ErrUnknownOutcome) && errors.Is(b.err, ErrUnknownOutcome)) {
			t.Errorf("with the count %d, the outcomes are %v and %v", count, a, b)
		}
	}
}

func TestSharedRequestEndsWhenAllItsCallersHaveLeft(t *testing.T) {
	client, arrivals := scripted(t, Config{Timeout: time.Hour})
	slot := fillSlots(client, arrivals)
	ctx, cancel := context.WithCancel(context.Background())
	calls := []<-chan outcome{beginInQueue(ctx, client, "a"), beginInQueue(ctx, client, "b")}
	slot.answer <- `{"id":"1"}`
	shared := <-arrivals
	cancel()
	for _, call := range calls {
		if err := (<-call).err; !errors.Is(err, ErrUnknownOutcome) || !errors.Is(err, ctx.Err()) {
			t.Errorf("a call that was sent ends with %v", err)
		}
	}
	<-shared.ended
}

// A writerFunc lets a test act on a client's log.
type writerFunc func()

func (f writerFunc) Write(p []byte) (int, error) {
	f()
	return len(p), nil
}

func TestSharedRequestHoldsNoPlaceWhileItLogs(t *testing.T) {
	var client *Client
	var hadSlot atomic.Bool
	logger := slog.New(slog.NewTextHandler(writerFunc(func() {
		slot := client.nodes[0].slots.tryTake() // as a handler would that produces its records
		hadSlot.Store(slot != nil)
		slot.release()
	}), nil))
	client, arrivals := scripted(t, Config{Logger: logger})
	slot := fillSlots(client, arrivals)
	call := beginInQueue(context.Background(), client, "a")
	slot.answer <- `{"id":"1"}`
	(<-arrivals).answer <- `{"id":"0000000000000000000100007","mixed":true}`
	if got := <-call; got.err != nil || !hadSlot.Load() {
		t.Errorf("the outcome is %v, and a slot was free: %v", got, hadSlot.Load())
	}
}

func TestCanceledLargeUploadsLeaveAFrozenNode(t *testing.T) {
	frozen, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	defer frozen.Close()
	url := "http://" + frozen.Addr().String()
	client, _ := New(Config{URLs: []string{url, url}, Timeout: 5 * time.Second})
	client.nodes[0].target.Store(&target{}) // so that the first request is the upload
	for range 20 {
		// The body goes into the network's buffers only after the wait for 100 Continue.
		ctx, cancel := context.WithCancel(context.Background())
		time.AfterFunc(1500*time.Millisecond, cancel)
		_, _ = client.Produce(ctx, "/a", make([]byte, 2*largeBody))
		if client.choose(ctx) != client.nodes[0] {
			return
		}
	}
	t.Error("the client stays at the frozen node")
}

func TestFullPoolNamesItsSetting(t *testing.T) {
	client, _ := scripted(t, Config{MaxConnections: 1, Timeout: 50 * time.Millisecond})
	defer client.nodes[0].places.join().release()
	_, err := client.Produce(context.Background(), "/a", nil)
	if !errors.Is(err, ErrUnavailable) || !strings.Contains(err.Error(), "MaxConnections") {
		t.Errorf("got %v", err)
	}
}

func TestPlaceThatIsGivenUpGoesToTheNextWaiter(t *testing.T) {
	p := pool{free: 1}
	holder, early, late, last := p.join(), p.join(), p.join(), p.join()
	early.release() // before its turn
	holder.release()
	late.release() // just as it gets the place
	<-last.granted
	last.release()
	last.release()
	if p.tryTake() == nil || p.tryTake() != nil {
		t.Error("the pool has not exactly one place")
	}
}

func TestTokenFunctionThatIgnoresItsContext(t *testing.T) {
	var calls atomic.Int32
	late, canceled := make(chan string), make(chan bool, 1)
	client, arrivals := scripted(t, Config{
		Timeout: 20 * time.Millisecond,
		Token: func(ctx context.Context) (string, error) {
			calls.Add(1)
			<-ctx.Done()
			canceled <- true
			return <-late, nil
		},
	})
	work := func() (stop func()) {
		ctx, cancel := context.WithCancel(context.Background())
		ended := make(chan error)
		go func() { ended <- client.Work(ctx, WorkConfig{Subscription: "s"}, nil) }()
		return func() {
			cancel()
			if err := <-ended; err != nil {
				t.Errorf("the worker ends with %v", err)
			}
		}
	}
	stop := work()
	<-canceled
	stop()
	defer work()()
	late <- "token"
	<-arrivals
	if calls.Load() != 1 {
		t.Errorf("the function was called %d times", calls.Load())
	}
}

func TestRequestIsSentOnlyIfAByteWasWritten(t *testing.T) {
	closed, other := net.Pipe()
	other.Close()
	x := &exchange{node: new(node), connection: newConnection(closed, closed)}
	if err := x.converse(request{method: "POST"}, http.Header{}); err == nil || x.sent {
		t.Errorf("a write to a closed connection has the error %v, or counts as sent", err)
	}
}
