package main

import (
	"bytes"
	"cmp"
	"context"
	"encoding/hex"
	"encoding/json"
	"errors"
	"fmt"
	"slices"
	"strconv"
	"sync"
	"time"

	"weir.invalid/weir"
)

// A command has the arguments of all commands.
type command struct {
	client *weir.Client

	Do, Namespace, Key, Start, Name, Subscription string
	Follow, Latest, Gone, Raises, Hold, Reply     bool
	Limit, Last, Amount, Batch, Fail              int
	Concurrency                                   int

	Data, Hex, Events, Patterns list
	Attributes                  attributes
	Expect, Keep                *uint64
	Parts                       []command
	Attempts                    *int
	Idle                        seconds
	Delay                       *seconds

	ID, Pattern, Cancel, Park string
	At                        *time.Time
	Until                     time.Time
	Paused, Update            bool
	Linearizable, Local       bool
	Replicas                  int
	Callers                   [][]command

	AnyAttributes attributes `json:"any_attributes"`
	FromID        string     `json:"from_id"`
	SkipPlain     bool       `json:"skip_plain"`
	PerMinute     int        `json:"per_minute"`
	StopAfter     int        `json:"stop_after"`
	CancelAfter   *seconds   `json:"cancel_after"`
	AckWait       seconds    `json:"ack_wait"`
	RetryDelay    *seconds   `json:"retry_delay"`
	RetryDelayMax seconds    `json:"retry_delay_max"`
}

type seconds float64

func (s seconds) duration() time.Duration {
	return time.Duration(float64(s) * float64(time.Second))
}

// A list is one string, or an array of them.
type list []string

func (l *list) UnmarshalJSON(b []byte) error {
	if b[0] == '"' {
		b = fmt.Appendf(nil, "[%s]", b)
	}
	return json.Unmarshal(b, (*[]string)(l))
}

type attributes map[string]list

func (a attributes) converted() weir.Attributes {
	all := weir.Attributes{}
	for name, values := range a {
		all[name] = values
	}
	return all
}

func (c command) run(ctx context.Context) (any, error) {
	switch c.Do {
	case "produce":
		return c.produce(ctx)
	case "produce_many":
		return c.produceMany(ctx), nil
	case "produce_batch":
		p, err := c.client.ProduceBatch(ctx, c.Namespace, c.events(), c.options()...)
		return object{"id": p.ID, "count": p.Count, "repeated": p.Repeated, "nodes": p.Nodes}, err
	case "consume":
		return nil, c.consume(ctx)
	case "pattern_of":
		return weir.QuotePattern(c.Namespace), nil
	case "increment":
		p, err := c.client.Update(ctx, weir.UpdateConfig{Namespace: c.Namespace}, increment)
		return object{"number": p.Number}, err
	case "withdraw":
		config := weir.UpdateConfig{Namespace: c.Namespace, Key: c.Key, SkipPlain: c.SkipPlain}
		p, err := c.client.Update(ctx, config, c.withdraw)
		return orNull(object{"number": p.Number, "repeated": p.Repeated}, p.Count > 0), err
	case "transact":
		return c.transact(ctx)
	case "subscribe":
		return nil, c.client.Subscribe(ctx, weir.SubscriptionConfig{
			Name: c.Name, Patterns: c.Patterns, Delivery: c.delivery(), Update: c.Update,
			Attributes: c.Attributes.converted(), AnyAttributes: c.AnyAttributes.converted(),
		})
	case "pause":
		if c.Paused {
			return nil, c.client.PauseSubscription(ctx, c.Name)
		}
		return nil, c.client.ResumeSubscription(ctx, c.Name)
	case "limit_rate":
		return nil, c.client.LimitRate(ctx, c.Name, cmp.Or(c.PerMinute, weir.Unlimited), time.Minute)
	case "state":
		state, err := c.client.Subscription(ctx, c.Name)
		return object{"paused": state.Paused, "rate": orNull(state.Rate, state.Rate != "")}, err
	case "timers":
		return c.timers(ctx)
	case "timer":
		get := c.client.Timer
		if c.Linearizable {
			get = c.client.LinearizableTimer
		}
		timer, err := get(ctx, c.ID)
		return rowOf(timer), err
	case "cancel_timer":
		return c.client.CancelTimer(ctx, c.ID)
	case "change":
		return nil, c.client.UpdateSubscription(ctx, c.Name, c.delivery())
	case "work":
		return nil, c.work(ctx)
	}
	panic("unknown command " + c.Do)
}

func (c command) produce(ctx context.Context) (object, error) {
	if c.CancelAfter != nil {
		var cancel context.CancelFunc
		ctx, cancel = context.WithCancel(ctx) // a deadline would count against the node
		defer cancel()
		defer time.AfterFunc(c.CancelAfter.duration(), cancel).Stop()
	}
	p, err := c.client.Produce(ctx, c.Namespace, c.events()[0].Data, c.options()...)
	if err != nil && ctx.Err() != nil {
		return object{"cancelled": true}, nil
	}
	number := orNull(p.Number, p.Number != 0)
	return object{
		"id": p.ID, "number": number, "repeated": p.Repeated, "timer": p.Timer, "due": p.Due,
		"nodes": p.Nodes,
	}, err
}

func (c command) produceMany(ctx context.Context) [][]object {
	results := make([][]object, len(c.Callers))
	var running sync.WaitGroup
	running.Add(len(c.Callers))
	for i, events := range c.Callers {
		go func() {
			defer running.Done()
			results[i] = []object{}
			for _, event := range events {
				event.client = c.client
				result, err := event.produce(ctx)
				if err != nil {
					result = object{"error": describe(err)["error"], "detail": err.Error()}
				} else if id, ok := result["id"]; ok {
					result = object{"id": id, "repeated": result["repeated"], "nodes": result["nodes"]}
				}
				results[i] = append(results[i], result)
			}
		}()
	}
	say(object{"item": object{"started": true}})
	running.Wait()
	return results
}

func rowOf(t weir.Timer) object {
	return object{
		"id": t.ID, "namespace": t.Namespace, "due": t.Due, "text": string(t.Data), "cut": t.Cut,
	}
}

func (c command) timers(ctx context.Context) ([]object, error) {
	rows := []object{}
	config := weir.TimersConfig{Pattern: c.Pattern, Linearizable: c.Linearizable}
	for timer, err := range c.client.Timers(ctx, config) {
		if err != nil {
			return nil, err
		}
		rows = append(rows, rowOf(timer))
	}
	return rows, nil
}

func orNull(value any, ok bool) any {
	if !ok {
		return nil
	}
	return value
}

func (c command) events() (events []weir.NewEvent) {
	for _, text := range slices.Concat(c.Data, c.Events) {
		events = append(events, weir.NewEvent{Data: []byte(text)})
	}
	for _, digits := range c.Hex {
		events = append(events, weir.NewEvent{Data: must(hex.DecodeString(digits))})
	}
	return events
}

func (c command) expectation() weir.Expectation {
	if c.Expect == nil {
		return ""
	}
	return weir.AtVersion(*c.Expect)
}

func (c command) options() []weir.ProduceOption {
	options := []weir.ProduceOption{weir.WithKey(c.Key), weir.WithExpect(c.expectation())}
	for name, value := range c.Attributes {
		options = append(options, weir.WithAttribute(name, value...))
	}
	if c.Replicas != 0 {
		options = append(options, weir.WithReplicas(c.Replicas))
	}
	if c.Local {
		options = append(options, weir.WithLocal())
	}
	if c.Delay != nil {
		options = append(options, weir.WithDelay(c.Delay.duration()))
	} else if c.At != nil {
		options = append(options, weir.WithTime(*c.At))
	}
	return options
}

func (c command) delivery() weir.Delivery {
	d := weir.Delivery{
		Concurrency:   c.Concurrency,
		AckWait:       c.AckWait.duration(),
		RetryDelayMax: c.RetryDelayMax.duration(),
	}
	if c.Attempts != nil {
		d.Attempts = cmp.Or(*c.Attempts, weir.Unlimited)
	}
	if c.RetryDelay != nil {
		d.RetryDelay = cmp.Or(c.RetryDelay.duration(), weir.NoDelay)
	}
	return d
}

func (c command) consume(ctx context.Context) error {
	config := weir.ReadConfig{
		Patterns: c.Patterns, Follow: c.Follow, From: c.Start, FromID: c.FromID,
		Limit: c.Limit, Last: c.Last, Latest: c.Latest, UntilTime: c.Until,
		Attributes: c.Attributes.converted(), AnyAttributes: c.AnyAttributes.converted(),
	}
	if c.Gone {
		config.OnGone = func(weir.Removal) { say(object{"item": object{"gone": true}}) }
	}
	for e, err := range c.client.Read(ctx, config) {
		if err != nil {
			return err
		}
		if e.Attributes == nil {
			e.Attributes = weir.Attributes{}
		}
		say(object{"item": object{
			"id": e.ID, "namespace": e.Namespace, "cursor": e.Cursor, "attributes": e.Attributes,
			"text": string(e.Data), "hex": hex.EncodeToString(e.Data),
		}})
	}
	return nil
}

func increment(history []weir.Event) ([]weir.NewEvent, error) {
	return []weir.NewEvent{{Data: fmt.Append(nil, len(history)+1)}}, nil
}

func (c command) withdraw(history []weir.Event) ([]weir.NewEvent, error) {
	balance := 0
	for _, event := range history {
		balance += must(strconv.Atoi(string(event.Data)))
	}
	if balance >= c.Amount {
		return []weir.NewEvent{{Data: fmt.Append(nil, -c.Amount)}}, nil
	}
	if c.Raises {
		return nil, errors.New("not enough money")
	}
	return nil, nil
}

func (c command) transact(ctx context.Context) (any, error) {
	tx := weir.Transaction{Key: c.Key}
	for _, p := range c.Parts {
		switch {
		case p.Cancel != "":
			tx.Parts = append(tx.Parts, weir.Cancel(p.Namespace, p.Cancel))
		case p.Events != nil:
			part := weir.Append(p.Namespace, p.expectation(), p.events()...)
			if p.Delay != nil {
				part = part.After(p.Delay.duration())
			} else if p.At != nil {
				part = part.At(*p.At)
			}
			tx.Parts = append(tx.Parts, part)
		case p.Keep != nil:
			tx.Parts = append(tx.Parts, weir.TrimKeep(p.Namespace, *p.Keep))
		default:
			tx.Parts = append(tx.Parts, weir.Check(p.Namespace, p.expectation()))
		}
	}
	committed, err := c.client.Transact(ctx, tx)
	parts := []object{}
	for i, p := range committed.Parts {
		version := orNull(p.Version, c.Parts[i].Expect != nil)
		parts = append(parts, object{
			"count": p.Count, "version": version,
			"timer": p.Timer, "due": p.Due, "cancelled": p.Cancelled,
		})
	}
	return object{"repeated": committed.Repeated, "parts": parts}, err
}

func (c command) work(ctx context.Context) error {
	ctx, stop := context.WithCancel(ctx)
	defer stop()
	config := weir.WorkConfig{Subscription: c.Subscription, Batch: c.Batch, Idle: c.Idle.duration()}
	handled := 0
	var refusal error
	err := c.client.Work(ctx, config, func(ctx context.Context, job *weir.Job) error {
		if handled++; handled == c.StopAfter {
			defer stop()
		}
		say(object{"item": object{"id": job.ID, "text": string(job.Data), "attempt": job.Attempt}})
		if c.Park != "" {
			return weir.Park(errors.New("hopeless"))
		}
		if c.Hold {
			if err := input.Decode(new(any)); err != nil {
				return err
			}
		}
		if c.Reply {
			if _, refusal = job.Reply(ctx, bytes.ToUpper(job.Data)); refusal != nil {
				stop()
				return refusal
			}
		}
		if job.Attempt > c.Fail {
			return nil
		}
		if c.Delay != nil {
			return weir.RetryAfter(errors.New("failed"), c.Delay.duration())
		}
		return errors.New("failed")
	})
	return cmp.Or(refusal, err)
}
