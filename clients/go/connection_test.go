package weir

import (
	"bufio"
	"context"
	"crypto/tls"
	"errors"
	"fmt"
	"io"
	"net"
	"net/http"
	"net/http/httptest"
	"strings"
	"testing"
	"time"
)

const storedAnswer = "HTTP/1.1 200 OK\r\nWeir-Cluster: ours\r\nContent-Length: 10\r\n\r\n" + `{"id":"1"}`

// A bareNode lets a test play the node's side of each connection.
type bareNode struct {
	*testing.T
	listener *net.TCPListener
	client   *Client
}

func newBareNode(t *testing.T) bareNode {
	listener, err := net.ListenTCP("tcp", &net.TCPAddr{IP: net.IPv4(127, 0, 0, 1)})
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { listener.Close() })
	_ = listener.SetDeadline(time.Now().Add(time.Minute))
	client, err := New(Config{URLs: []string{"http://" + listener.Addr().String()}})
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(client.Close)
	client.nodes[0].target.Store(&target{}) // so that the first request is the produce
	return bareNode{t, listener, client}
}

// newSecureNode also returns the node's TLS settings.
func newSecureNode(t *testing.T) (bareNode, *tls.Config) {
	sample := httptest.NewTLSServer(nil) // for its certificate
	sample.Close()
	trust := sample.Client().Transport.(*http.Transport).TLSClientConfig
	trust.ClientSessionCache = tls.NewLRUClientSessionCache(1) // so that the node sends a ticket
	n := newBareNode(t)
	n.client.nodes[0].tls = trust
	// With ClientAuth, the ticket follows the handshake, as it does with OpenSSL.
	return n, &tls.Config{Certificates: sample.TLS.Certificates, ClientAuth: tls.RequestClientCert}
}

// A divertedConn writes to output, which a test can replace.
type divertedConn struct {
	net.Conn
	output io.Writer
}

func (c *divertedConn) Write(p []byte) (int, error) { return c.output.Write(p) }

func (n bareNode) accept() net.Conn {
	n.Helper()
	c, err := n.listener.Accept()
	if err != nil {
		n.Fatal(err)
	}
	n.Cleanup(func() { c.Close() })
	_ = c.SetDeadline(time.Now().Add(time.Minute))
	return c
}

// head reads the head of a request.
func (n bareNode) head(c net.Conn) *http.Request {
	n.Helper()
	r, err := http.ReadRequest(bufio.NewReader(c))
	if err != nil {
		n.Fatal(err)
	}
	return r
}

// answer takes the rest of a request, and answers it.
func (n bareNode) answer(c net.Conn, r *http.Request, text string) {
	n.Helper()
	if _, err := io.Copy(io.Discard, r.Body); err != nil {
		n.Fatal(err)
	}
	fmt.Fprint(c, text)
}

func (n bareNode) produce(size int) <-chan outcome {
	return begin(context.Background(), n.client, strings.Repeat("x", size))
}

func (n bareNode) expect(result <-chan outcome, want error) {
	n.Helper()
	if err := (<-result).err; !errors.Is(err, want) {
		n.Fatalf("got error %v, want %v", err, want)
	}
}

func (n bareNode) expectEnd(c net.Conn) {
	n.Helper()
	if rest, err := io.ReadAll(c); len(rest) > 0 || isTimeout(err) {
		n.Fatalf("the client has sent %d more bytes, or has not closed: %v", len(rest), err)
	}
}

func TestConnectionIsUsedAgainUntilTheNodeSpoilsIt(t *testing.T) {
	for name, spoil := range map[string]func(net.Conn){
		"close": func(c net.Conn) { c.Close() },
		"write": func(c net.Conn) { fmt.Fprint(c, "HTTP/1.1 408 Request Timeout\r\n\r\n") },
	} {
		t.Run(name, func(t *testing.T) {
			n := newBareNode(t)
			result, c := n.produce(1), n.accept()
			n.answer(c, n.head(c), storedAnswer)
			n.expect(result, nil)

			result = n.produce(1)
			n.answer(c, n.head(c), storedAnswer)
			n.expect(result, nil)

			spoil(c)
			n.client.nodes[0].idle.stack[0].idleSince = time.Time{} // see quiet_other.go
			result, c = n.produce(1), n.accept()
			n.answer(c, n.head(c), storedAnswer)
			n.expect(result, nil)
		})
	}
}

func TestConnectionEndsAfterAnAnswerThatForbidsAnother(t *testing.T) {
	for _, answer := range []string{
		storedAnswer + storedAnswer,
		strings.Replace(storedAnswer, "\r\n", "\r\nConnection: close\r\n", 1),
	} {
		n := newBareNode(t)
		result, first := n.produce(1), n.accept()
		n.answer(first, n.head(first), answer)
		n.expect(result, nil)

		result, second := n.produce(1), n.accept()
		n.answer(second, n.head(second), storedAnswer)
		n.expect(result, nil)
		n.expectEnd(first)
	}
}

func TestCloseEndsTheConnectionOfARunningCallAfterIt(t *testing.T) {
	n := newBareNode(t)
	result, c := n.produce(1), n.accept()
	r := n.head(c)
	n.client.Close()
	n.answer(c, r, storedAnswer)
	n.expect(result, nil)
	n.expectEnd(c)
}

func TestLargeUploadFollowsAnInterimAnswerOrSilence(t *testing.T) {
	for _, interim := range []string{"HTTP/1.1 100 Continue\r\n\r\n", ""} {
		n := newBareNode(t)
		result, c := n.produce(2*largeBody), n.accept()
		r := n.head(c)
		fmt.Fprint(c, interim)
		n.answer(c, r, "HTTP/1.1 103 Early Hints\r\n\r\n"+storedAnswer)
		n.expect(result, nil)
	}
}

func TestRefusalBeforeTheEndOfAnUploadIsRead(t *testing.T) {
	for _, size := range []int{largeBody - 1000, 8 * largeBody} {
		n := newBareNode(t)
		result, c := n.produce(size), n.accept()
		n.head(c)
		const body = `{"type":"urn:weir:denied"}`
		fmt.Fprintf(c, "HTTP/1.1 403 Forbidden\r\nContent-Length: %d\r\n\r\n%s", len(body), body)
		c.Close()
		n.expect(result, ErrDenied)
	}
}

func TestRefusalIsReadWhileTheUploadIsStuck(t *testing.T) {
	n := newBareNode(t)
	n.client.timeout = time.Hour
	ctx, cancel := context.WithTimeout(context.Background(), time.Minute)
	defer cancel()
	result, c := begin(ctx, n.client, strings.Repeat("x", 16*largeBody)), n.accept()
	n.head(c)
	const body = `{"type":"urn:weir:denied"}`
	fmt.Fprint(c, "HTTP/1.1 100 Continue\r\n\r\n")
	fmt.Fprintf(c, "HTTP/1.1 403 Forbidden\r\nContent-Length: %d\r\n\r\n%s", len(body), body)
	n.expect(result, ErrDenied)
	if ctx.Err() != nil {
		t.Error("the call has waited for its upload")
	}
}

func TestConnectionIsNotUsedAfterTheEndOfItsTLS(t *testing.T) {
	n, config := newSecureNode(t)
	result, socket := n.produce(1), n.accept()
	diverted := &divertedConn{socket, socket}
	first := tls.Server(diverted, config)
	r := n.head(first)
	var packet strings.Builder
	diverted.output = &packet
	n.answer(first, r, storedAnswer)
	_ = first.CloseWrite()
	_ = socket.SetWriteDeadline(time.Time{}) // CloseWrite has set one
	fmt.Fprint(socket, packet.String())
	n.expect(result, nil)

	if n.client.nodes[0].idle.take() != nil {
		t.Error("the next request would get the connection")
	}
}

// Otherwise a program whose deadlines are shorter than a handshake would never be connected.
func TestHandshakeOutlastsItsCall(t *testing.T) {
	n, config := newSecureNode(t)
	ctx, cancel := context.WithCancel(context.Background())
	result, c := begin(ctx, n.client, "x"), tls.Server(n.accept(), config)
	config.GetConfigForClient = func(*tls.ClientHelloInfo) (*tls.Config, error) {
		cancel()
		n.expect(result, context.Canceled)
		return nil, nil
	}
	if err := c.Handshake(); err != nil {
		t.Fatal(err)
	}
	tick := time.Tick(time.Millisecond)
	for idle, kept := &n.client.nodes[0].idle, 0; kept == 0; <-tick {
		idle.mutex.Lock()
		kept = len(idle.stack)
		idle.mutex.Unlock()
	}
	result = n.produce(1)
	n.answer(c, n.head(c), storedAnswer)
	n.expect(result, nil)
}

func TestEndlessHeadIsGivenUp(t *testing.T) {
	n := newBareNode(t)
	result, c := n.produce(1), n.accept()
	n.answer(c, n.head(c), "HTTP/1.1 200 OK\r\nName: "+strings.Repeat("x", 2*maxHead))
	err := (<-result).err
	if !errors.Is(err, ErrUnknownOutcome) || !strings.Contains(err.Error(), errTooLong.Error()) {
		t.Errorf("got error %v", err)
	}
}

func TestURLGivesHostAddressAndPrefix(t *testing.T) {
	for url, want := range map[string][3]string{
		"http://a":                     {"a", "a:80", ""},
		"https://bücher.example/a b/":  {"xn--bcher-kva.example", "xn--bcher-kva.example:443", "/a%20b"},
		"http://[fe80::1%25eth0]:3000": {"[fe80::1]:3000", "[fe80::1%eth0]:3000", ""},
	} {
		n, err := new(Client).newNode(url, nil, 1) // it does not connect
		if err != nil {
			t.Fatal(err)
		}
		if got := [3]string{n.host, n.address, n.prefix}; got != want {
			t.Errorf("%s gives %q", url, got)
		}
	}
}
