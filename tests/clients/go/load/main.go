// Command load puts, reads and watches with default settings until standard input ends: load ADDRESS...
package main

import (
	"context"
	"encoding/json"
	"fmt"
	"io"
	"log"
	"os"
	"strconv"
	"sync"
	"time"

	clientv3 "go.etcd.io/etcd/client/v3"
)

const (
	writers = 4
	timeout = 10 * time.Second
	pause   = 10 * time.Millisecond
)

type tally struct {
	sync.Mutex
	Done   int      `json:"done"`
	Failed []string `json:"failed"`
	Gap    float64  `json:"gap_seconds"`
}

func (t *tally) note(began time.Time, err error) {
	t.Lock()
	defer t.Unlock()
	if t.Gap = max(t.Gap, time.Since(began).Seconds()); err != nil {
		t.Failed = append(t.Failed, time.Now().Format("15:04:05.000 ")+err.Error())
	} else {
		t.Done++
	}
}

func write(stop context.Context, client *clientv3.Client, key string, t *tally) {
	for count := 0; stop.Err() == nil; count++ {
		ctx, cancel := context.WithTimeout(context.Background(), timeout)
		began, value := time.Now(), strconv.Itoa(count)
		_, err := client.Put(ctx, key, value)
		if t.note(began, err); err == nil {
			began = time.Now()
			got, err := client.Get(ctx, key)
			if err == nil && (len(got.Kvs) != 1 || string(got.Kvs[0].Value) != value) {
				err = fmt.Errorf("read %v after %s was written", got.Kvs, value)
			}
			t.note(began, err)
		}
		cancel()
		time.Sleep(pause)
	}
}

func watch(stop context.Context, client *clientv3.Client, t *tally) {
	versions := map[string]int64{}
	for answer := range client.Watch(stop, "load/", clientv3.WithPrefix()) {
		for _, event := range answer.Events {
			key := string(event.Kv.Key)
			if last, ok := versions[key]; ok && event.Kv.Version != last+1 {
				t.note(time.Now(), fmt.Errorf("a watch saw version %d after %d", event.Kv.Version, last))
			}
			versions[key] = event.Kv.Version
		}
	}
	if stop.Err() == nil {
		t.note(time.Now(), fmt.Errorf("the watch ended"))
	}
}

func main() {
	client, err := clientv3.New(clientv3.Config{Endpoints: os.Args[1:]})
	if err != nil {
		log.Fatal(err)
	}
	stop, end := context.WithCancel(context.Background())
	t, all := &tally{Failed: []string{}}, sync.WaitGroup{}
	all.Go(func() { watch(stop, client, t) })
	for number := range writers {
		all.Go(func() { write(stop, client, fmt.Sprint("load/", number), t) })
	}
	_, _ = io.Copy(io.Discard, os.Stdin)
	end()
	all.Wait()
	if err := json.NewEncoder(os.Stdout).Encode(t); err != nil {
		log.Fatal(err)
	}
}
