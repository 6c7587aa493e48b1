package main

// A load generator for etcd: each caller sends its next put as soon as the previous one returns. At the end, the
// results are printed as one line of JSON.
//
// With -marks, every line on stdin is a mark. When the first put that *started* after the mark is acknowledged, that
// time is printed in Unix nanoseconds. So a response of a dead leader that was still in flight is never mistaken for
// one of its successor. The callers stop when stdin is closed.

import (
	"bufio"
	"context"
	"encoding/json"
	"flag"
	"fmt"
	"io"
	"math/rand/v2"
	"os"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"time"

	etcd "go.etcd.io/etcd/client/v3"
	"go.uber.org/zap"
	"google.golang.org/grpc/grpclog"
)

type putsOptions struct {
	endpoints []string
	clients   int
	warmUp    time.Duration
	seconds   time.Duration
	bytes     int
	timeout   time.Duration
	marks     bool
}

// putsResult contains the results of all callers after the warm-up.
type putsResult struct {
	Total   int     `json:"total"`  // acknowledged
	Failed  int     `json:"failed"` // failed or timed out
	Rate    float64 `json:"rate"`   // acknowledged per second
	P50Us   float64 `json:"p50_us"`
	P90Us   float64 `json:"p90_us"`
	P99Us   float64 `json:"p99_us"`
	MaxUs   float64 `json:"longest_us"`
	Seconds float64 `json:"seconds"`
}

func runPuts(args []string) error {
	options, err := readPutsOptions(args)
	if err != nil {
		return err
	}
	grpclog.SetLoggerV2(grpclog.NewLoggerV2(io.Discard, io.Discard, io.Discard)) // tests kill members on purpose
	client, err := connect(options)
	if err != nil {
		return err
	}
	ctx, cancel := context.WithTimeout(context.Background(), options.warmUp+options.seconds)
	defer cancel()
	markers := &markers{}
	if options.marks {
		go func() {
			markers.read(os.Stdin)
			cancel()
		}()
	}
	result := measure(ctx, options, client, markers)
	return json.NewEncoder(os.Stdout).Encode(result)
}

func readPutsOptions(args []string) (putsOptions, error) {
	flags := flag.NewFlagSet("puts", flag.ContinueOnError)
	endpoints := flags.String("endpoints", "", "comma-separated URLs of members")
	clients := flags.Int("clients", 1, "concurrent callers, each with one put at a time")
	warmUp := flags.Float64("warm-up", 0, "seconds before counting starts")
	seconds := flags.Float64("seconds", 5, "seconds of counting")
	bytes := flags.Int("bytes", 128, "size of a value")
	timeout := flags.Float64("timeout", 10, "seconds after which a put is abandoned and the next one started")
	marks := flags.Bool("marks", false, "read marks from stdin, and exit when it is closed")
	if err := flags.Parse(args); err != nil {
		return putsOptions{}, err
	}
	if *endpoints == "" || *clients < 1 {
		return putsOptions{}, fmt.Errorf("needs -endpoints and at least one client")
	}
	return putsOptions{
		endpoints: strings.Split(*endpoints, ","), clients: *clients, bytes: *bytes, marks: *marks,
		warmUp: duration(*warmUp), seconds: duration(*seconds), timeout: duration(*timeout),
	}, nil
}

func duration(seconds float64) time.Duration {
	return time.Duration(seconds * float64(time.Second))
}

// connect opens one connection per endpoint, shared by all callers; more connections were measured to be no faster. An
// initial read establishes it, so that no put includes the time to connect.
func connect(options putsOptions) (*etcd.Client, error) {
	client, err := etcd.New(etcd.Config{Endpoints: options.endpoints, Logger: zap.NewNop()})
	if err != nil {
		return nil, err
	}
	ctx, cancel := context.WithTimeout(context.Background(), 10*time.Second)
	defer cancel()
	_, err = client.Get(ctx, "puts")
	return client, err
}

// caller is one of the concurrent callers, with its results.
type caller struct {
	client    *etcd.Client
	key       string
	latencies []time.Duration
	failed    int
}

func measure(ctx context.Context, options putsOptions, client *etcd.Client, markers *markers) putsResult {
	value := make([]byte, options.bytes)
	for i := range value {
		value[i] = byte('a' + rand.IntN(26))
	}
	countFrom := time.Now().Add(options.warmUp)
	callers := make([]*caller, options.clients)
	var running sync.WaitGroup
	for i := range callers {
		callers[i] = &caller{client: client, key: fmt.Sprintf("puts/%d", i)}
		running.Go(func() { callers[i].run(ctx, string(value), options.timeout, countFrom, markers) })
	}
	<-ctx.Done()
	counted := time.Since(countFrom)
	running.Wait()
	return summary(callers, counted)
}

// run sends puts until the time is up, then waits for the last one, which is not counted. A failed put is not retried.
// The next one starts after a pause, so that rejections by a cluster without a leader do not add load.
func (c *caller) run(ctx context.Context, value string, timeout time.Duration, countFrom time.Time, markers *markers) {
	for ctx.Err() == nil {
		started := time.Now()
		putCtx, cancel := context.WithTimeout(context.Background(), timeout)
		_, err := c.client.Put(putCtx, c.key, value)
		cancel()
		ended := time.Now()
		if err != nil {
			c.failed++
			time.Sleep(5 * time.Millisecond)
			continue
		}
		markers.acknowledged(started, ended)
		if ended.After(countFrom) && ctx.Err() == nil {
			c.latencies = append(c.latencies, ended.Sub(started))
		}
	}
}

func summary(callers []*caller, counted time.Duration) putsResult {
	result := putsResult{Seconds: counted.Seconds()}
	var all []time.Duration
	for _, c := range callers {
		all = append(all, c.latencies...)
		result.Failed += c.failed
	}
	if len(all) == 0 {
		return result
	}
	slices.Sort(all)
	latencyAt := func(quantile float64) float64 {
		return float64(all[int(quantile*float64(len(all)-1))].Nanoseconds()) / 1000
	}
	result.Total, result.Rate = len(all), float64(len(all))/counted.Seconds()
	result.P50Us, result.P90Us, result.P99Us, result.MaxUs = latencyAt(0.5), latencyAt(0.9), latencyAt(0.99), latencyAt(1)
	return result
}

// markers holds the time of the pending mark in Unix nanoseconds, or 0 if there is none.
type markers struct {
	waiting atomic.Int64
}

// read reads marks until stdin is closed.
func (m *markers) read(stdin *os.File) {
	for lines := bufio.NewScanner(stdin); lines.Scan(); {
		m.waiting.Store(time.Now().UnixNano())
	}
}

func (m *markers) acknowledged(started, ended time.Time) {
	mark := m.waiting.Load()
	if mark != 0 && started.UnixNano() > mark && m.waiting.CompareAndSwap(mark, 0) {
		fmt.Println(ended.UnixNano())
	}
}
