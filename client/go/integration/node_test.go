// Package integration tests the client against real nodes, and inside chi.
package integration

import (
	"cmp"
	"errors"
	"fmt"
	"io"
	"math/rand/v2"
	"net"
	"net/http"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	quorate "example.com/quorate.git/client/go"
)

// patience bounds each wait of a test. It is reached only if the test fails.
const patience = 45 * time.Second

var program = cmp.Or(os.Getenv("RATELIMITER_BIN"), "../../../target/debug/ratelimiter")

// A node is a cluster of one member. Its fields are addresses, as HOST:PORT.
type node struct{ data, admin string }

func must[T any](value T, err error) T {
	if err != nil {
		panic(err)
	}
	return value
}

// listen uses a port that is also free for UDP, below those of outgoing connections.
func listen() net.Listener {
	for range 1000 {
		address := fmt.Sprint("127.0.0.1:", 15000+rand.IntN(17000))
		if udp, err := net.ListenPacket("udp", address); err == nil {
			udp.Close()
			if tcp, err := net.Listen("tcp", address); err == nil {
				return tcp
			}
		}
	}
	panic("no port is free")
}

func startNode(t *testing.T, settings ...string) node {
	command := exec.Command(program)
	command.Env = append(settings, "NODE_ID=node", "DATA_DIR="+t.TempDir(), "BIND_HOST=127.0.0.1", "LOG=error", "STOP_WITH_STDIN=true")
	addresses := map[string]string{}
	var listeners []net.Listener
	for _, name := range []string{"SERVER", "ADMIN", "GRPC", "HEALTH", "RAFT", "DISCOVERY"} {
		listener := listen()
		listeners, addresses[name] = append(listeners, listener), listener.Addr().String()
		command.Env = append(command.Env, fmt.Sprint(name, "_PORT=", listener.Addr().(*net.TCPAddr).Port))
	}
	for _, listener := range listeners {
		listener.Close()
	}
	command.Env, command.Stderr = append(command.Env, "CLUSTERS="+addresses["DISCOVERY"]), os.Stderr
	must(command.StdinPipe()) // The node ends with this process, however that ends.
	if err := command.Start(); err != nil {
		t.Fatalf("%v; build the node, or set RATELIMITER_BIN", err)
	}
	t.Cleanup(func() {
		command.Process.Kill()
		command.Wait()
	})
	await(t, "the node is ready", func() bool {
		status, _ := send("GET", "http://"+addresses["HEALTH"]+"/ready", "")
		return status == http.StatusOK
	})
	return node{addresses["SERVER"], addresses["ADMIN"]}
}

// startPlainNode also waits until the new cluster accepts ids, reservations and accounts.
func startPlainNode(t *testing.T, settings ...string) node {
	n := startNode(t, settings...)
	await(t, "the cluster has all features", func() bool {
		status, _ := send("POST", "http://"+n.data+"/v1/report", `{"domain":"ready","descriptors":[[{"key":"a","value":"a"}]],"id":"a"}`)
		return status == http.StatusOK
	})
	return n
}

// createToken returns a new token, and its line for TOKENS_FILE.
func createToken(roles string) (token, line string) {
	var printed strings.Builder
	command := exec.Command(program, "token", "checkout", roles)
	command.Stderr = &printed
	line = string(must(command.Output()))
	return slices.MaxFunc(strings.Fields(printed.String()), func(a, b string) int { return len(a) - len(b) }), line
}

// send returns status 0 if there is no response.
func send(method, url, body string) (int, string) {
	response, err := http.DefaultClient.Do(must(http.NewRequest(method, url, strings.NewReader(body))))
	if err != nil {
		return 0, err.Error()
	}
	defer response.Body.Close()
	return response.StatusCode, string(must(io.ReadAll(response.Body)))
}

func await(t *testing.T, what string, condition func() bool) {
	t.Helper()
	for end := time.Now().Add(patience); !condition(); time.Sleep(20 * time.Millisecond) {
		if time.Now().After(end) {
			t.Fatalf("waited in vain until %s", what)
		}
	}
}

func newClient(t *testing.T, config quorate.Config, url string) *quorate.Client {
	config.URLs, config.Timeout = []string{url}, cmp.Or(config.Timeout, patience)
	client := must(quorate.New(config))
	t.Cleanup(client.Close)
	return client
}

func writeFile(t *testing.T, dir, name, content string) string {
	path := filepath.Join(dir, name)
	// A reader gets either the old or the new content.
	if err := errors.Join(os.WriteFile(path+".new", []byte(content), 0o600), os.Rename(path+".new", path)); err != nil {
		t.Fatal(err)
	}
	return path
}
