package weir_test

import (
	"log/slog"
	"net/http"
	"strings"
	"sync"
	"testing"
	"time"

	"weir.invalid/weir"
)

// A logBuffer collects a client's log.
type logBuffer struct {
	lock sync.Mutex
	text strings.Builder
}

func (b *logBuffer) Write(p []byte) (int, error) {
	b.lock.Lock()
	defer b.lock.Unlock()
	return b.text.Write(p)
}

func (b *logBuffer) count(text string) int {
	b.lock.Lock()
	defer b.lock.Unlock()
	return strings.Count(b.text.String(), text)
}

func (b *logBuffer) config() weir.Config {
	options := &slog.HandlerOptions{Level: slog.LevelWarn}
	return weir.Config{Logger: slog.New(slog.NewTextHandler(b, options))}
}

func transaction(parts ...weir.Part) weir.Transaction {
	return weir.Transaction{Parts: parts}
}

func TestKeyOfACancelledTimerIsShownAndLogged(t *testing.T) {
	var log logBuffer
	client := connect(t, log.config(), inTurn(answer(`{"id":"1","timer":"1"}`),
		answer(`{"id":"1","timer":"1","repeated":true,"cancelled":true}`)))
	for warnings, cancelled := range []bool{false, true} {
		produced, err := client.Produce(background, "/a", nil, weir.WithDelay(time.Hour))
		is(t, err, nil)
		equal(t, produced.Cancelled, cancelled)
		equal(t, log.count("cancelled timer 1"), warnings)
	}
}

func TestRepeatedTransactionWarnsOnlyOfItsOwnCancelledTimers(t *testing.T) {
	var log logBuffer
	client := connect(t, log.config(), answer(`{"id":"1","repeated":true,"parts":[`,
		`{"timer":null},{"timer":"2","cancelled":true},{"cancelled":true}]}`))
	timer := weir.Append("/a", "", batch("x")...).After(time.Hour)
	committed, err := client.Transact(background, transaction(timer, timer, weir.Cancel("/a", "0")))
	is(t, err, nil)
	equal(t, committed.Parts, []weir.PartResult{{}, {Timer: "2", Cancelled: true}, {Cancelled: true}})
	equal(t, log.count("cancelled timer 2"), 1)
	equal(t, log.count("WARN"), 1)
}

func TestEachWarningOfANodeIsLoggedOnce(t *testing.T) {
	var log logBuffer
	client := connect(t, log.config(), func(w http.ResponseWriter, r *http.Request) {
		w.Header().Set("Weir-Warning", "doubt at "+r.URL.Path)
		stored(w, r)
	})
	for range 2 {
		_, err := client.Produce(background, "/a", nil, weir.WithDelay(time.Hour))
		is(t, err, nil)
		_, err = client.Transact(background, transaction(weir.Append("/a", "", batch("x")...)))
		is(t, err, nil)
	}
	equal(t, log.count("doubt at /events"), 1)
	equal(t, log.count("doubt at /transactions"), 1)
}

func TestDelayWithoutAUnitIsLoggedOnce(t *testing.T) {
	part := weir.Append("/a", "", batch("x")...)
	for _, test := range []struct {
		option   weir.ProduceOption
		part     weir.Part
		warnings int
	}{
		{weir.WithDelay(30), part.After(30), 1},
		{weir.WithDelay(0), part.After(time.Millisecond), 0},
		{weir.WithTime(time.Now()), part.At(time.Now()), 0},
	} {
		var produceLog, transactLog logBuffer
		producer := connect(t, produceLog.config(), stored)
		transactor := connect(t, transactLog.config(), stored)
		for range 2 {
			_, err := producer.Produce(background, "/a", nil, test.option)
			is(t, err, nil)
			_, err = transactor.Transact(background, transaction(test.part))
			is(t, err, nil)
		}
		equal(t, produceLog.count("WARN"), test.warnings)
		equal(t, transactLog.count("WARN"), test.warnings)
	}
}

func TestLiveZeroTimeIsRefused(t *testing.T) {
	client, name := live(t)
	_, err := client.Produce(background, "/"+name, nil, weir.WithTime(time.Time{}))
	is(t, err, weir.ErrBadRequest)
	part := weir.Append("/"+name, "", batch("x")...).At(time.Time{})
	_, err = client.Transact(background, transaction(part))
	is(t, err, weir.ErrBadRequest)
}

func TestLiveRepeatsTellWhetherTheirTimerIsCancelled(t *testing.T) {
	var log logBuffer
	client, name := liveWith(t, log.config())
	name = "/" + name
	tx := transaction(weir.Append(name, "", batch("a")...),
		weir.Append(name, "", batch("b")...).After(time.Hour))
	tx.Key = "transaction"
	set := func(wantCancelled bool, wantErr error) []string {
		produced, err := client.Produce(background, name, nil,
			weir.WithDelay(time.Hour), weir.WithKey("produce"))
		is(t, err, wantErr)
		committed, err := client.Transact(background, tx)
		is(t, err, nil)
		equal(t, committed.Parts[1].Cancelled, wantCancelled)
		return []string{produced.Timer, committed.Parts[1].Timer}
	}
	timers := set(false, nil)
	equal(t, set(false, nil), timers)
	for _, id := range timers {
		_, err := client.CancelTimer(background, id)
		is(t, err, nil)
	}
	equal(t, log.count("WARN"), 0)
	equal(t, set(true, weir.ErrConflict)[1], timers[1])
	equal(t, log.count("WARN"), 1)
}
