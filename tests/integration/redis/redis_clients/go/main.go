// This program uses a node through go-redis. redis_failover.py describes its commands.
package main

import (
	"bufio"
	"context"
	"errors"
	"fmt"
	"os"
	"strings"
	"time"

	"github.com/redis/go-redis/v9"
)

const key = "/app/orders"

func main() {
	options := &redis.Options{Addr: "127.0.0.1:" + os.Args[1], Password: os.Getenv("PASSWORD")}
	options.ReadTimeout = time.Minute
	if os.Args[2] == "advised" {
		options.MaxRetries = -1
	}
	client := redis.NewClient(options)
	defer client.Close()
	for lines := bufio.NewScanner(os.Stdin); lines.Scan(); {
		words := strings.Fields(lines.Text())
		if result, err := perform(context.Background(), client, words[0], words[1:]); err != nil {
			fmt.Println("error", err)
		} else {
			fmt.Println("ok", result)
		}
	}
}

func entry(value string) *redis.XAddArgs {
	return &redis.XAddArgs{Stream: key, Values: []string{"n", value}}
}

func perform(ctx context.Context, client *redis.Client, verb string, words []string) (any, error) {
	switch verb {
	case "add":
		return client.XAdd(ctx, entry(words[0])).Result()
	case "multi":
		transaction := client.TxPipeline()
		for _, value := range words {
			transaction.XAdd(ctx, entry(value))
		}
		replies, err := transaction.Exec(ctx)
		return len(replies), err
	case "read":
		read := client.XRead(ctx, &redis.XReadArgs{Streams: []string{key, words[0]}, Count: 1})
		if err := read.Err(); err != nil {
			return nil, err
		}
		return read.Val()[0].Messages[0].Values["n"], nil
	case "create":
		return client.XGroupCreateMkStream(ctx, key, "mail", "0").Result()
	case "work":
		streams, err := client.XReadGroup(ctx, &redis.XReadGroupArgs{
			Group: "mail", Consumer: "a", Streams: []string{key, ">"}, Count: 1,
		}).Result()
		if err != nil {
			return nil, err
		}
		return streams[0].Messages[0].Values["n"], nil
	case "ack":
		return client.XAck(ctx, key, "mail", words[0]).Result()
	case "info":
		stream, groups := client.XInfoStream(ctx, key), client.XInfoGroups(ctx, key)
		consumers := client.XInfoConsumers(ctx, key, "mail")
		pending := client.XPending(ctx, key, "mail")
		if err := errors.Join(stream.Err(), groups.Err(), consumers.Err(), pending.Err()); err != nil {
			return nil, err
		}
		return fmt.Sprintf("%d %d %d %d",
			stream.Val().Length, len(groups.Val()), len(consumers.Val()), pending.Val().Count), nil
	}
	panic("unknown command " + verb)
}
