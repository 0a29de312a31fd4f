package weir

import (
	"crypto/rand"
	"encoding/base64"
	"encoding/hex"
	"encoding/json"
	"fmt"
	"maps"
	"net/url"
	"slices"
	"strings"
	"time"
	"unicode/utf8"
)

const (
	jsonLines  = "application/x-ndjson"
	timeLayout = "2006-01-02T15:04:05.000Z"
)

// params are the parameters of a query. Zero values are left out.
type params map[string]any

func (p params) encode() string {
	query := url.Values{}
	for name, value := range p {
		switch value {
		case "", false, 0, uint64(0), time.Duration(0):
			continue
		}
		switch value := value.(type) {
		case []string:
			query[name] = value
		case time.Duration:
			query.Set(name, formatDuration(value))
		case time.Time:
			if !value.IsZero() {
				query.Set(name, value.UTC().Format(timeLayout))
			}
		default:
			query.Set(name, fmt.Sprint(value))
		}
	}
	if encoded := query.Encode(); encoded != "" {
		return "?" + strings.ReplaceAll(encoded, "+", "%20")
	}
	return ""
}

// milliseconds rounds up, so that a short duration does not turn into none.
func milliseconds(d time.Duration) int64 {
	if d%time.Millisecond > 0 {
		return d.Milliseconds() + 1
	}
	return d.Milliseconds()
}

func formatDuration(d time.Duration) string {
	return fmt.Sprintf("%dms", milliseconds(d))
}

func randomKey() string {
	var key [16]byte
	if _, err := rand.Read(key[:]); err != nil {
		panic(err) // as rand.Read itself does since Go 1.24
	}
	return hex.EncodeToString(key[:])
}

// pairs returns the values of the parameter attr.
func (a Attributes) pairs() ([]string, error) {
	var pairs []string
	for _, name := range slices.Sorted(maps.Keys(a)) {
		if strings.Contains(name, "=") {
			return nil, invalid(fmt.Sprintf("the attribute name %q must not contain '='", name))
		}
		for _, value := range a[name] {
			pairs = append(pairs, name+"="+value)
		}
	}
	return pairs, nil
}

// addSelection adds the conditions on attributes to a query.
func (p params) addSelection(all, anyOf Attributes) (err error) {
	for name, values := range anyOf {
		if len(values) == 0 { // the node would not hear of the condition, and deliver all events
			return invalid(fmt.Sprintf("AnyAttributes needs at least one value for %q", name))
		}
	}
	if p["attr"], err = all.pairs(); err == nil {
		p["attr-any"], err = anyOf.pairs()
	}
	return err
}

// encodeText returns the JSON value for any bytes; encoding/json would replace invalid UTF-8.
func encodeText(s string) any {
	if utf8.ValidString(s) {
		return s
	}
	return map[string][]byte{"base64": []byte(s)}
}

// appendMember adds to an object that has a member already.
func appendMember(b []byte, name string, value any) []byte {
	encoded, _ := json.Marshal(value) // strings, integers and collections of them cannot fail
	return fmt.Appendf(b, `,"%s":%s`, name, encoded)
}

// appendString appends valid UTF-8 as a JSON string.
func appendString(b, s []byte) []byte {
	b = append(b, '"')
	start := 0
	for i, c := range s {
		if c >= ' ' && c != '"' && c != '\\' {
			continue
		}
		b = append(b, s[start:i]...)
		if short := strings.IndexByte(unescaped, c); short >= 0 {
			b = append(b, '\\', escaped[short])
		} else {
			b = hex.AppendEncode(append(b, `\u00`...), s[i:i+1])
		}
		start = i + 1
	}
	return append(append(b, s[start:]...), '"')
}

// appendEvent appends the JSON of an event, in a batch that has the shared attributes.
func appendEvent(b []byte, e NewEvent, shared Attributes) ([]byte, error) {
	start, isText := len(b), utf8.Valid(e.Data)
	if isText {
		b = appendString(append(b, `{"data":`...), e.Data)
	}
	if !isText || len(b)-start > 2*len(e.Data)+16 { // escapes can take six bytes for one
		b = base64.StdEncoding.AppendEncode(append(b[:start], `{"data_base64":"`...), e.Data)
		b = append(b, '"')
	}
	if e.Namespace != "" {
		b = appendMember(b, "namespace", encodeText(e.Namespace))
	}
	if e.Parent != "" {
		b = appendMember(b, "parent", e.Parent)
	}
	if e.TTL != 0 {
		b = appendMember(b, "ttl_ms", milliseconds(e.TTL))
	}
	if len(e.Attributes) > 0 { // on the node, they replace the shared ones
		attributes := map[string][]any{}
		for name, values := range merge(shared, e.Attributes) {
			if !utf8.ValidString(name) {
				return nil, invalid(fmt.Sprintf("the attribute name %q is not UTF-8", name))
			}
			for _, value := range values {
				attributes[name] = append(attributes[name], encodeText(value))
			}
		}
		b = appendMember(b, "attributes", attributes)
	}
	return append(b, '}'), nil
}

func appendEvents(b []byte, events []NewEvent, shared Attributes, separator byte) ([]byte, error) {
	size := 0
	for _, e := range events {
		size += len(e.Data) + len(`{"data":""},`)
	}
	b = slices.Grow(b, size)
	for i, e := range events {
		if i > 0 {
			b = append(b, separator)
		}
		var err error
		if b, err = appendEvent(b, e, shared); err != nil {
			return nil, err
		}
	}
	return b, nil
}

// merge returns new attributes, in which those of over win.
func merge(base, over Attributes) Attributes {
	merged := Attributes{}
	maps.Copy(merged, base)
	maps.Copy(merged, over)
	return merged
}
