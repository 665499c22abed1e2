// The equivalent of ../client.ts with etcd's official client: etcd-client [-retry=DURATION] URL.
package main

import (
	"context"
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
			clients = append(clients, must(etcd.NewFromURL(flag.Arg(0))))
		}
		latenciesMs := make([][]float64, load.Callers)
		start := time.Now()
		var callers sync.WaitGroup
		for at := range load.Callers {
			callers.Go(func() {
				for latenciesMs[at] == nil || msSince(start) < load.DurationMs {
					sent := time.Now()
					write(clients[at%load.Connections], fmt.Sprint("key-", started.Add(1)%keys))
					latenciesMs[at] = append(latenciesMs[at], msSince(sent))
				}
			})
		}
		callers.Wait()
		result := map[string]any{"elapsedMs": msSince(start), "latenciesMs": slices.Concat(latenciesMs...)}
		fmt.Printf("%s\n", must(json.Marshal(result)))
	}
}

func write(client *etcd.Client, key string) {
	if *retry == 0 {
		must(client.Put(context.Background(), key, value))
		return
	}
	attempt, cancel := context.WithTimeout(context.Background(), *retry)
	defer cancel()
	if _, err := client.Put(attempt, key, value); err != nil {
		write(client, key)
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
