package weir

// The shared scenarios test the repeats. These tests need a clock, or many nodes.

import (
	"context"
	"fmt"
	"net/http"
	"net/http/httptest"
	"regexp"
	"strings"
	"testing"
	"time"
)

func TestLanesAreAStackAndEndWhenIdle(t *testing.T) {
	for _, jump := range []time.Duration{-maxLaneIdleTime, 2 * maxLaneIdleTime} {
		var lanes idleLanes
		first, second := lanes.take(), lanes.take()
		lanes.keep(&tag{lane: first})
		lanes.keep(&tag{lane: second})
		first.idleSince = first.idleSince.Add(jump)
		if first.name == second.name || lanes.take() != second || lanes.take().name == first.name {
			t.Errorf("a wrong lane after a jump of %v", jump)
		}
	}
}

func TestRepeatNamesAtMostFourNodes(t *testing.T) {
	own := tag{lane: &lane{name: "l"}}
	for i, want := range []string{"", ".0", ".0.1", ".0.1.2", ".0.1.2.3", ""} {
		r := own.stamp(request{query: params{}}, fmt.Sprint(i))
		repeat, _ := r.query["repeat"].(string)
		nodes := regexp.MustCompile(`^\d+`).ReplaceAllString(repeat, "")
		if nodes != want || (repeat == "") != (i == 0) || r.tag != fmt.Sprint("l.1.", i+1) {
			t.Errorf("attempt %d has the tag %q and the repeat %q", i+1, r.tag, repeat)
		}
		own.noteLoss()
	}
}

func TestRepeatDoesNotLeadOtherCallsBackToALostNode(t *testing.T) {
	arrivals := make(chan chan<- string)
	var urls []string
	for _, uuid := range []string{"lost", "other"} {
		server := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
			w.Header().Set("Weir-Node", uuid)
			switch isRepeat := r.URL.Query().Has("repeat"); {
			case r.URL.Path == "/livez":
			case uuid == "lost" && strings.HasSuffix(r.Header.Get("Weir-Tag"), ".1.4"):
				answer := make(chan string)
				arrivals <- answer
				fmt.Fprint(w, <-answer)
			case uuid == "lost":
				panic(http.ErrAbortHandler)
			case isRepeat:
				w.WriteHeader(520)
				fmt.Fprint(w, `{"type":"urn:weir:out_of_reach"}`)
			default:
				fmt.Fprint(w, `{"id":"2"}`)
			}
		}))
		defer server.Close()
		urls = append(urls, server.URL)
	}
	client, _ := New(Config{URLs: urls, MaxConnections: 1})
	defer client.Close()
	first := begin(context.Background(), client, "in doubt")
	answer := <-arrivals
	if got := <-begin(context.Background(), client, "later"); got.ID != "2" {
		t.Errorf("the later produce ends with %v", got)
	}
	answer <- `{"id":"1","repeated":true,"nodes":2}`
	if got := <-first; !got.Repeated || got.Nodes != 2 {
		t.Errorf("the repeat ends with %v", got)
	}
}
