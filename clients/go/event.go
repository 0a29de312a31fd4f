package weir

import (
	"strconv"
	"strings"
	"time"
)

// An Event is a stored event. Its receiver owns all its memory.
type Event struct {
	ID         string
	Namespace  string
	Timestamp  time.Time
	Number     uint64 // from 1 in its namespace; 0 if it was produced without an Expectation
	Parent     string // the ID of the event that it follows, if any
	Attributes Attributes
	Data       []byte
	Cursor     string // in a read, the ReadConfig.From that continues after this event
}

// A NewEvent is an event to be stored. Empty fields take the values of the batch.
type NewEvent struct {
	Data       []byte
	Namespace  string
	Attributes Attributes // added to those of the batch
	Parent     string
	TTL        time.Duration
}

// Attributes describe an event. A name may have several values, which may be any bytes.
type Attributes map[string][]string

// Get returns the first value of the attribute, or "".
func (a Attributes) Get(name string) string {
	if len(a[name]) == 0 {
		return ""
	}
	return a[name][0]
}

// A Removal is a notice that events were removed before they were read.
type Removal struct {
	Names string // the namespace or pattern
	Lost  bool   // the events were given up together with a node
	Maybe bool   // the node cannot tell whether this reader has missed an event

	FirstNumber, LastNumber uint64 // the gap in a read by number; 0 if unknown
}

// An Expectation is a condition on the version of a namespace, which is the number of its last
// numbered event. Events that are stored with an Expectation get numbers.
type Expectation string

// The expectations besides [AtVersion].
const (
	AnyVersion Expectation = "any"
	NoEvents   Expectation = "none"
	SomeEvents Expectation = "exists"
)

// AtVersion expects exactly this version.
func AtVersion(version uint64) Expectation {
	return Expectation(strconv.FormatUint(version, 10))
}

var patternEscaper = strings.NewReplacer(`*`, `\*`, `?`, `\?`, `[`, `\[`, `\`, `\\`)

// QuotePattern returns the pattern that matches only this namespace.
func QuotePattern(namespace string) string {
	return patternEscaper.Replace(namespace)
}
