// The equivalent of ../client.ts with etcd's official client: etcd-client [-retry=DURATION] [-caller=KIND] URL….
package main

import (
	"context"
	"crypto/tls"
	"encoding/json"
	"flag"
	"fmt"
	"os"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"time"

	etcd "go.etcd.io/etcd/client/v3"
)

const keys = 1000

var (
	value   = strings.Repeat("x", 256)
	retry   = flag.Duration("retry", 0, "repeat a write that fails or takes this long")
	caller  = flag.String("caller", "command", "or connect, linearizable query, subscriber")
	events  etcd.WatchChan
	started atomic.Int64
)

func main() {
	flag.Parse()
	var clients []*etcd.Client
	var load struct {
		Connections, Callers int
		DurationMs           float64
	}
	for input := json.NewDecoder(os.Stdin); input.Decode(&load) == nil; {
		for len(clients) < load.Connections {
			clients = append(clients, connect())
		}
		latenciesMs := make([][]float64, load.Callers)
		start := time.Now()
		var callers sync.WaitGroup
		for at := range load.Callers {
			callers.Go(func() {
				for latenciesMs[at] == nil || msSince(start) < load.DurationMs {
					sent := time.Now()
					call(clients[at%load.Connections], fmt.Sprint("key-", started.Add(1)%keys))
					latenciesMs[at] = append(latenciesMs[at], msSince(sent))
				}
			})
		}
		callers.Wait()
		result := map[string]any{"elapsedMs": msSince(start), "latenciesMs": slices.Concat(latenciesMs...)}
		fmt.Printf("%s\n", must(json.Marshal(result)))
	}
}

func connect() *etcd.Client {
	config := etcd.Config{Endpoints: flag.Args()}
	if strings.HasPrefix(flag.Arg(0), "https:") {
		// The nodes have signed their own certificates.
		config.TLS = &tls.Config{InsecureSkipVerify: true}
	}
	return must(etcd.New(config))
}

func call(client *etcd.Client, key string) {
	switch *caller {
	case "connect":
		fresh := connect()
		must(fresh.Put(context.Background(), key, value))
		go fresh.Close()
	case "linearizable query":
		repeat(func(attempt context.Context) (any, error) { return client.Get(attempt, key) })
	case "subscriber":
		if events == nil {
			events = client.Watch(context.Background(), "key", etcd.WithPrefix())
		}
		if _, isOpen := <-events; !isOpen {
			panic("the watch has ended")
		}
	default:
		repeat(func(attempt context.Context) (any, error) { return client.Put(attempt, key, value) })
	}
}

func repeat(request func(context.Context) (any, error)) {
	if *retry == 0 {
		must(request(context.Background()))
		return
	}
	attempt, cancel := context.WithTimeout(context.Background(), *retry)
	defer cancel()
	if _, err := request(attempt); err != nil {
		repeat(request)
	}
}

func msSince(start time.Time) float64 {
	return time.Since(start).Seconds() * 1000
}

func must[Result any](result Result, err error) Result {
	if err != nil {
		panic(err)
	}
	return result
}
