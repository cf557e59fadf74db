// SPDX-License-Identifier: Apache-2.0
//
// The load of `kvctl bench kv` for etcd and ZooKeeper, by the clients that Debian has for Go: keys
// of 40 B, values of 256 B, one connection a server. Prints what kvctl does with `-o json`, as far
// as peers.py reads it.
package main

import (
	"context"
	"flag"
	"fmt"
	"log"
	"sort"
	"strings"
	"sync"
	"sync/atomic"
	"time"

	"github.com/samuel/go-zookeeper/zk"
	"go.etcd.io/etcd/clientv3"
	"go.etcd.io/etcd/pkg/transport"
)

type operation func(key string) error

// What one connection does, by phase.
type connection map[string]operation

var value = strings.Repeat("x", 256)

func errorOf[T any](_ T, err error) error { return err }

func must[T any](result T, err error) T {
	if err != nil {
		log.Fatal(err)
	}
	return result
}

func etcd(endpoint, pki string) connection {
	files := transport.TLSInfo{
		TrustedCAFile: pki + "/peer.crt", CertFile: pki + "/peer.crt", KeyFile: pki + "/peer.key"}
	config := clientv3.Config{Endpoints: []string{endpoint}, TLS: must(files.ClientConfig())}
	client := must(clientv3.New(config))
	all := context.Background()
	return connection{
		"put": func(key string) error { return errorOf(client.Put(all, key, value)) },
		"get": func(key string) error { return errorOf(client.Get(all, key)) },
		"create": func(key string) error {
			absent := clientv3.Compare(clientv3.CreateRevision(key), "=", 0)
			return errorOf(client.Txn(all).If(absent).Then(clientv3.OpPut(key, value)).Commit())
		},
	}
}

// Its gets are answered by any server from what it has, so they promise less than the others'.
func zookeeper(endpoint string) connection {
	client, _, err := zk.Connect([]string{endpoint}, time.Minute)
	must(client, err)
	return connection{
		"put": func(key string) error { return errorOf(client.Set(key, []byte(value), -1)) },
		"get": func(key string) error {
			_, _, err := client.Get(key)
			return err
		},
		"create": func(key string) error {
			return errorOf(client.Create(key, []byte(value), 0, zk.WorldACL(zk.PermAll)))
		},
	}
}

// Runs chains of operations for as long as `keyOf` has a key for their numbers. Their times.
func run(servers []connection, phase string, inFlight int,
	keyOf func(int64) (int64, bool)) (times []time.Duration) {
	var next int64
	var mutex sync.Mutex
	var ended sync.WaitGroup
	chain := func() {
		defer ended.Done()
		for {
			number := atomic.AddInt64(&next, 1) - 1
			key, goesOn := keyOf(number)
			if !goesOn {
				return
			}
			began := time.Now()
			must(0, servers[int(number)%len(servers)][phase](fmt.Sprintf("/%039d", key)))
			mutex.Lock()
			times = append(times, time.Since(began))
			mutex.Unlock()
		}
	}
	ended.Add(inFlight)
	for i := 0; i < inFlight; i++ {
		go chain()
	}
	ended.Wait()
	return times
}

func main() {
	pki := flag.String("etcd", "", "the directory of its peer.crt and peer.key; else ZooKeeper")
	phase := flag.String("phase", "fill", "put, get, create; fill makes the keys of the first two")
	inFlight := flag.Int("in-flight", 64, "operations")
	keys := flag.Int64("keys", 10000, "that are put and got")
	seconds := flag.Float64("seconds", 2, "of the load")
	flag.Parse()
	var servers []connection
	for _, endpoint := range flag.Args() {
		if *pki != "" {
			servers = append(servers, etcd(endpoint, *pki))
		} else {
			servers = append(servers, zookeeper(endpoint))
		}
	}
	if *phase == "fill" {
		run(servers, "create", *inFlight, func(n int64) (int64, bool) { return n, n < *keys })
		return
	}
	// No handshake is measured.
	run(servers, "put", 1, func(n int64) (int64, bool) { return 0, n < int64(len(servers)) })
	began := time.Now()
	times := run(servers, *phase, *inFlight, func(n int64) (int64, bool) {
		goesOn := time.Since(began).Seconds() < *seconds
		if *phase == "create" {
			return began.UnixNano() + n, goesOn
		}
		return n % *keys, goesOn
	})
	rate := float64(len(times)) / time.Since(began).Seconds()
	sort.Slice(times, func(i, j int) bool { return times[i] < times[j] })
	fmt.Printf(`{"results": [{"phase": %q, "ops_per_second": %f, "latency_us": {"p50": %d}}]}`,
		*phase, rate, times[len(times)/2].Microseconds())
}
