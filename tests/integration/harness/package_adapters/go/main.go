// Adapter runs the commands of package_client.py with the Go package.
//
// Usage: adapter URL...
package main

import (
	"context"
	"crypto/tls"
	"crypto/x509"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"log"
	"os"
	"strconv"
	"strings"
	"sync/atomic"
	"time"

	"weir.invalid/weir"
)

type object = map[string]any

var input = json.NewDecoder(os.Stdin)

func must[T any](value T, err error) T {
	if err != nil {
		log.Fatal(err)
	}
	return value
}

func say(line object) {
	must(os.Stdout.Write(append(must(json.Marshal(line)), '\n')))
}

// tokenFrom returns a function that reads the token from a file, which may also say fail or hang.
func tokenFrom(path string) weir.TokenFunc {
	var running atomic.Bool
	return func(ctx context.Context) (string, error) {
		if running.Swap(true) {
			log.Fatal("two invocations of the token function overlap")
		}
		defer running.Store(false)
		token, err := os.ReadFile(path)
		switch strings.TrimSpace(string(token)) {
		case "fail":
			return "", errors.New("the file says fail")
		case "hang":
			fmt.Fprintln(os.Stderr, "token function hangs")
			<-ctx.Done()
			return "", ctx.Err()
		}
		return string(token), err
	}
}

func configure() weir.Config {
	config := weir.Config{
		URLs:    os.Args[1:],
		Timeout: must(time.ParseDuration(os.Getenv("ADAPTER_TIMEOUT") + "s")),
		Cluster: os.Getenv("ADAPTER_CLUSTER"),
	}
	if token := os.Getenv("WEIR_TOKEN"); token != "" {
		config.Token = weir.StaticToken(token)
	}
	if path := os.Getenv("ADAPTER_TOKEN_FILE"); path != "" {
		config.Token = tokenFrom(path)
	}
	if most := os.Getenv("ADAPTER_MAX_CONNECTIONS"); most != "" {
		config.MaxConnections = must(strconv.Atoi(most))
	}
	if path := os.Getenv("ADAPTER_CA"); path != "" {
		config.TLS = &tls.Config{RootCAs: x509.NewCertPool()}
		config.TLS.RootCAs.AppendCertsFromPEM(must(os.ReadFile(path)))
	}
	if path := os.Getenv("ADAPTER_CERTIFICATE"); path != "" {
		config.TLS.Certificates = []tls.Certificate{must(tls.LoadX509KeyPair(path, path))}
	}
	return config
}

func describe(err error) object {
	line := object{"error": "WeirError", "detail": err.Error()}
	for _, class := range []struct {
		name string
		err  error
	}{
		// The last match wins, so an unknown outcome that matches another error fails its test.
		{"UnknownOutcome", weir.ErrUnknownOutcome},
		{"Unavailable", weir.ErrUnavailable},
		{"BadRequest", weir.ErrBadRequest},
		{"Denied", weir.ErrDenied},
		{"NotFound", weir.ErrNotFound},
		{"Gone", weir.ErrGone},
		{"Conflict", weir.ErrConflict},
		{"VersionConflict", weir.ErrVersionConflict},
		{"LeaseLost", weir.ErrLeaseLost},
	} {
		if errors.Is(err, class.err) {
			line["error"] = class.name
		}
	}
	var refusal *weir.APIError
	if errors.As(err, &refusal) {
		line["version"] = refusal.Version
		if refusal.Part >= 0 {
			line["part"], line["namespace"] = refusal.Part, refusal.Namespace
		}
	}
	return line
}

func main() {
	client := must(weir.New(configure()))
	defer client.Close()
	input.DisallowUnknownFields()
	for {
		c := command{client: client}
		if err := input.Decode(&c); err == io.EOF {
			return
		} else if err != nil {
			log.Fatal(err)
		}
		if result, err := c.run(context.Background()); err != nil {
			say(describe(err))
		} else {
			say(object{"ok": result})
		}
	}
}
