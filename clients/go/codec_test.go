package weir

import (
	"encoding/json"
	"reflect"
	"testing"
	"time"
	"unicode/utf8"
)

const usualLine = `{"id":"0000000000000000000100001","namespace":"/a",` +
	`"timestamp":"2026-11-21T10:00:00.123Z","number":18446744073709551615,"ttl_ms":5,` +
	`"parent":null,"attributes":{"a":"\\","b":"é"},"cursor":"c1","data":"{\"paid\":true}\n"}` + "\n"

func decodeSlowly(t testing.TB, line []byte) Event {
	t.Helper()
	var decoded wireLine
	if err := json.Unmarshal(line, &decoded); err != nil {
		t.Fatalf("decoding %q: %v", line, err)
	}
	return decoded.event()
}

func TestScannerTakesOnlyWholeLines(t *testing.T) {
	var s scanner
	got, ok := s.event([]byte(usualLine))
	if want := decodeSlowly(t, []byte(usualLine)); !ok || !reflect.DeepEqual(got, want) {
		t.Errorf("got %+v, %v; want %+v", got, ok, want)
	}
	for length := range len(usualLine) - 1 {
		if _, ok := s.event([]byte(usualLine[:length] + "\n")); ok {
			t.Errorf("took %q", usualLine[:length])
		}
	}
}

func FuzzRoundTrip(f *testing.F) {
	for _, seed := range []string{"", "a", `"\`, "\x00\x1f\n", "\xff", "é\u2028😀", usualLine} {
		f.Add(seed, "/a")
		f.Add("a", seed)
	}
	f.Fuzz(func(t *testing.T, data, namespace string) {
		var s scanner
		s.event([]byte(data)) // must not panic

		encoded, err := appendEvent(nil, NewEvent{Data: []byte(data), Namespace: namespace}, nil)
		if err != nil || !utf8.Valid(encoded) {
			t.Fatalf("encoded as %q, %v", encoded, err)
		}
		line := []byte(`{"id":"1",` + string(encoded[1:]) + "\n")
		slow := decodeSlowly(t, line)
		if string(slow.Data) != data || slow.Namespace != namespace {
			t.Errorf("%q became %+v", line, slow)
		}
		if fast, ok := s.event(line); ok && !reflect.DeepEqual(fast, slow) {
			t.Errorf("the scanner got %+v, want %+v", fast, slow)
		}
	})
}

func TestQueryOmitsZeroAndRoundsUp(t *testing.T) {
	got := params{
		"a": []string{"x y", "+&"}, "b": time.Microsecond, "c": 0, "d": false, "e": time.Time{},
	}.encode()
	if want := "?a=x%20y&a=%2B%26&b=1ms"; got != want {
		t.Errorf("got %q, want %q", got, want)
	}
}

func BenchmarkDecode(b *testing.B) {
	line := []byte(usualLine)
	b.Run("scanner", func(b *testing.B) {
		var s scanner
		for range b.N {
			s.event(line)
		}
	})
	b.Run("json", func(b *testing.B) {
		for range b.N {
			decodeSlowly(b, line)
		}
	})
}

func TestErrorMarkKeepsItsCause(t *testing.T) {
	got := parseProblem(0, []byte(`{"mark":"error","type":"denied","detail":"expired"}`))
	if got.Type != "denied" || got.Detail != "expired" {
		t.Errorf("got type %q and detail %q", got.Type, got.Detail)
	}
}

func TestDetailCodeDoesNotDependOnTheText(t *testing.T) {
	for members, want := range map[string]string{
		`"detail":"other words","detail_code":"unknown_token"`: "unknown_token",
		`"detail":"this token is not valid here: ask"`:         "",
	} {
		got := parseProblem(400, []byte(`{"type":"urn:weir:a",`+members+`}`)).DetailCode
		if got != want {
			t.Errorf("%s: got %q, want %q", members, got, want)
		}
	}
}
