package integration

import (
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"strings"
	"testing"
)

// frame has what the pages leave to the reader. At its end, it requests the route that a page has limited.
const frame = `package main

import ("context"; "errors"; "expvar"; "fmt"; "log"; "log/slog"; "net/http"; "net/http/httptest"; "net/netip"; "time")
import quorate "example.com/quorate.git/client/go"
import "example.com/quorate.git/client/go/quoratetest"

var _ = []any{errors.As, expvar.Get, slog.Default, netip.ParseAddr, time.Second, quoratetest.Quota}
var hello = http.RedirectHandler("/", http.StatusFound)

func main() {
	if err := run(context.Background()); err != nil { log.Fatal(err) }
	w := httptest.NewRecorder()
	http.DefaultServeMux.ServeHTTP(w, httptest.NewRequest("GET", "/", nil))
	fmt.Print(w.Code, w.Header()["Ratelimit-Policy"])
}

func run(ctx context.Context) error {
%s
return nil
}`

var codeBlock = regexp.MustCompile("(?ms)^```(\\w+)\n(.*?)^```$")

// policyFile finds the name under which the reader saves the only policy of a page.
var policyFile = regexp.MustCompile("it as `(\\w+\\.yaml)`")

func TestExamplesPrintWhatThePagesShow(t *testing.T) {
	for page, route := range map[string]string{
		"../README.md":                       "404 []",
		"../../../docs/guides/go.md":         `302 ["default/api/default";q=10;w=60]`,
		"../../../docs/guides/billing-go.md": "404 []",
	} {
		t.Run(filepath.Base(page), func(t *testing.T) {
			t.Parallel()
			n, dir := startPlainNode(t), t.TempDir()
			run := func(name string, args ...string) string {
				command := exec.Command(name, args...)
				command.Dir, command.Stderr = dir, os.Stderr
				return string(must(command.Output()))
			}
			run(must(filepath.Abs(program)), "certs", "--dir", "certs")
			writeFile(t, dir, "token", "a-token\n")
			text := strings.NewReplacer("localhost:20001", n.data, "localhost:20101", n.admin).Replace(string(must(os.ReadFile(page))))
			var code, want string
			for _, block := range codeBlock.FindAllStringSubmatch(text, -1) {
				switch language, content := block[1], block[2]; language {
				case "go":
					code += content
				case "text":
					want += content
				case "yaml":
					writeFile(t, dir, policyFile.FindStringSubmatch(text)[1], content)
				case "sh":
					run("sh", "-ec", strings.ReplaceAll(content, "curl", "curl --silent"))
				default:
					t.Fatalf("a block of %s is not run", language)
				}
			}
			const module = "example.com/quorate.git/client/go"
			writeFile(t, dir, "go.mod", fmt.Sprintf("module page\ngo 1.27\nrequire %s v0.0.0\nreplace %[1]s => %q\n", module, must(filepath.Abs(".."))))
			writeFile(t, dir, "main.go", fmt.Sprintf(frame, code))
			if got := run("go", "run", "."); got != want+route {
				t.Errorf("got\n%s\nwant\n%s", got, want+route)
			}
		})
	}
}
