// SPDX-License-Identifier: Apache-2.0
//
// The load of watch_bench.cc for etcd: watch_load PKI WATCHERS WRITERS PAUSE_US SECONDS ENDPOINT...
// Each watcher has a connection of its own. They are spread over the servers, as the puts are.
package main

import (
	"context"
	"fmt"
	"log"
	"os"
	"sort"
	"strconv"
	"strings"
	"sync"
	"sync/atomic"
	"time"

	"go.etcd.io/etcd/clientv3"
	"go.etcd.io/etcd/pkg/transport"
)

func must[T any](result T, err error) T {
	if err != nil {
		log.Fatal(err)
	}
	return result
}

func connect(pki, endpoint string) *clientv3.Client {
	files := transport.TLSInfo{
		TrustedCAFile: pki + "/peer.crt", CertFile: pki + "/peer.crt", KeyFile: pki + "/peer.key"}
	config := clientv3.Config{Endpoints: []string{endpoint}, TLS: must(files.ClientConfig())}
	return must(clientv3.New(config))
}

func main() {
	number := func(at int) int { return must(strconv.Atoi(os.Args[at])) }
	pki, endpoints, all := os.Args[1], os.Args[6:], context.Background()
	var servers []*clientv3.Client
	for _, endpoint := range endpoints {
		servers = append(servers, connect(pki, endpoint))
		must(servers[len(servers)-1].Put(all, "ready", ""))
	}
	var puts, written int64
	var readers, writers sync.WaitGroup
	origin := time.Now()
	delays := make([][]int64, number(2))
	for i := range delays {
		client := connect(pki, endpoints[i%len(endpoints)])
		events := client.Watch(all, "/", clientv3.WithPrefix(), clientv3.WithCreatedNotify())
		<-events
		readers.Add(1)
		go func(own *[]int64) {
			defer readers.Done()
			tick := time.NewTicker(50 * time.Millisecond)
			for atomic.LoadInt64(&written) == 0 || int64(len(*own)) < atomic.LoadInt64(&puts) {
				select {
				case reply := <-events:
					must(0, reply.Err())
					for _, event := range reply.Events {
						sent := must(strconv.Atoi(strings.TrimSpace(string(event.Kv.Value))))
						*own = append(*own, time.Since(origin).Microseconds()-int64(sent))
					}
				case <-tick.C:
				}
			}
		}(&delays[i])
	}
	began := time.Now()
	for i := 0; i < number(3); i++ {
		writers.Add(1)
		go func() {
			defer writers.Done()
			for time.Since(began).Seconds() < float64(number(5)) {
				n := atomic.AddInt64(&puts, 1) - 1
				value := fmt.Sprintf("%-256d", time.Since(origin).Microseconds())
				must(servers[int(n)%len(servers)].Put(all, fmt.Sprintf("/%039d", n%10000), value))
				time.Sleep(time.Duration(number(4)) * time.Microsecond)
			}
		}()
	}
	writers.Wait()
	atomic.StoreInt64(&written, 1)
	readers.Wait()
	seconds := time.Since(began).Seconds()
	var times []int64
	for _, each := range delays {
		times = append(times, each...)
	}
	events := float64(len(times))
	if len(times) == 0 {
		times = append(times, 0)
	}
	sort.Slice(times, func(i, j int) bool { return times[i] < times[j] })
	fmt.Printf(`{"puts": %f, "events": %f, "p50": %d, "p99": %d}`,
		float64(puts)/seconds, events/seconds, times[len(times)/2], times[len(times)*99/100])
}
