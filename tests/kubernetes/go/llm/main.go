// Stands in for a language model behind a gateway, on port 8080. Every call costs 130 tokens.
//
//	/slow     streams server-sent events for two seconds; the last one has the cost
//	/held     streams until /finish is called
//	/open     responds with the number of streams that wait for /finish
//	/finish   ends them
//
// /v1/chat/completions streams a call of 1,130 tokens instead, and reports them only if the request asks for that.
// Any other path responds with JSON.
package main

import (
	"encoding/json"
	"fmt"
	"log"
	"net/http"
	"os"
	"os/signal"
	"sync"
	"syscall"
	"time"
)

const usage = `{"usage":{"total_tokens":130}}`

var (
	mutex    sync.Mutex
	open     int
	finished = make(chan struct{})
)

func main() {
	http.HandleFunc("/", func(response http.ResponseWriter, _ *http.Request) {
		response.Header().Set("Content-Type", "application/json")
		fmt.Fprintln(response, usage)
	})
	http.HandleFunc("/slow", func(response http.ResponseWriter, _ *http.Request) {
		stream(response, func() { time.Sleep(2 * time.Second) })
	})
	http.HandleFunc("/held", func(response http.ResponseWriter, _ *http.Request) {
		stream(response, func() {
			mutex.Lock()
			open++
			end := finished
			mutex.Unlock()
			<-end
		})
	})
	http.HandleFunc("/v1/chat/completions", complete)
	http.HandleFunc("/open", func(response http.ResponseWriter, _ *http.Request) {
		mutex.Lock()
		defer mutex.Unlock()
		fmt.Fprint(response, open)
	})
	http.HandleFunc("/finish", func(http.ResponseWriter, *http.Request) {
		mutex.Lock()
		defer mutex.Unlock()
		close(finished)
		open, finished = 0, make(chan struct{})
	})
	go func() { log.Fatal(http.ListenAndServe(":8080", nil)) }()
	// As process 1, it would otherwise ignore the signal.
	signals := make(chan os.Signal, 1)
	signal.Notify(signals, syscall.SIGTERM)
	<-signals
}

func stream(response http.ResponseWriter, wait func()) {
	response.Header().Set("Content-Type", "text/event-stream")
	fmt.Fprint(response, "data: {\"text\":\"Hello\"}\n\n")
	response.(http.Flusher).Flush()
	wait()
	fmt.Fprint(response, "data: "+usage+"\n\ndata: [DONE]\n\n")
}

func complete(response http.ResponseWriter, request *http.Request) {
	var call struct {
		Model   string
		Options map[string]bool `json:"stream_options"`
	}
	if err := json.NewDecoder(request.Body).Decode(&call); err != nil {
		http.Error(response, err.Error(), http.StatusBadRequest)
		return
	}
	response.Header().Set("Content-Type", "text/event-stream")
	fmt.Fprintf(response, `data: {"model":%q,"choices":[{"delta":{"content":"Hello"}}]}`+"\n\n", call.Model)
	if call.Options["include_usage"] {
		fmt.Fprint(response, `data: {"choices":[],"usage":{"prompt_tokens":1000,"completion_tokens":130}}`+"\n\n")
	}
	fmt.Fprint(response, "data: [DONE]\n\n")
}
