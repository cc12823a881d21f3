// A web server with net/http. Its requests and connections run concurrently.
//
//	/count   answers with the next number of a counter
//	/slow    does so after a second
//	/notes   appends the request's body to a file, and answers with the file
//	/socket  is a WebSocket that returns each message with the next number before it
package main

import (
	"fmt"
	"io"
	"log"
	"net"
	"net/http"
	"os"
	"sync/atomic"
	"syscall"
	"time"

	"github.com/coder/websocket"
)

// WASI preview 1 has no bind: the host opens the socket.
const listenerDescriptor = 3

var counter atomic.Int64

func count(w http.ResponseWriter, _ *http.Request) {
	fmt.Fprintln(w, counter.Add(1))
}

func slow(w http.ResponseWriter, r *http.Request) {
	time.Sleep(time.Second)
	count(w, r)
}

func notes(w http.ResponseWriter, r *http.Request) {
	file, err := os.OpenFile("/notes.txt", os.O_RDWR|os.O_APPEND|os.O_CREATE, 0o644)
	if err == nil {
		defer file.Close()
		_, err = io.Copy(file, r.Body)
	}
	if err != nil {
		http.Error(w, err.Error(), http.StatusInsufficientStorage)
		return
	}
	http.ServeContent(w, r, "notes.txt", time.Time{}, file)
}

func socket(w http.ResponseWriter, r *http.Request) {
	connection, err := websocket.Accept(w, r, nil)
	if err != nil {
		return
	}
	defer connection.CloseNow()
	for {
		kind, message, err := connection.Read(r.Context())
		if err != nil {
			return
		}
		reply := fmt.Appendf(nil, "%d %s", counter.Add(1), message)
		if connection.Write(r.Context(), kind, reply) != nil {
			return
		}
	}
}

func main() {
	if err := syscall.SetNonblock(listenerDescriptor, true); err != nil {
		log.Fatal(err)
	}
	file := os.NewFile(listenerDescriptor, "listener")
	defer file.Close()
	listener, err := net.FileListener(file)
	if err != nil {
		log.Fatal(err)
	}
	http.HandleFunc("/count", count)
	http.HandleFunc("/slow", slow)
	http.HandleFunc("/notes", notes)
	http.HandleFunc("/socket", socket)
	log.Print(http.Serve(listener, nil))
}
