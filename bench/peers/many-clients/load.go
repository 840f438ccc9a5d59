// Small franz-go producers and consumers on an existing topic. Prints "measuring" after the warm-up, and then one line
// of JSON. many-clients.ts builds it with the modules of test/clients/kafka-clients/go.
package main

import (
	"context"
	"encoding/binary"
	"encoding/json"
	"flag"
	"fmt"
	"log"
	"math/rand"
	"os"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"
)

const valueBytes = 300

var (
	port       = flag.Int("port", 9092, "on loopback")
	topic      = flag.String("topic", "", "")
	partitions = flag.Int("partitions", 12, "")
	producers  = flag.Int("producers", 0, "each has its own connection")
	window     = flag.Int("window", 1, "unacknowledged records per producer")
	rate       = flag.Int("rate", 0, "records/s of all producers; 0 is unlimited")
	consumers  = flag.Int("consumers", 1, "each reads every partition")
	sessions   = flag.Bool("sessions", true, "use fetch sessions")
	warmUp     = flag.Duration("warm-up", 3*time.Second, "")
	duration   = flag.Duration("duration", 6*time.Second, "")

	ctx          = context.Background()
	start        time.Time
	acknowledged atomic.Int64
	delaysLock   sync.Mutex
	delays       []time.Duration
)

func main() {
	flag.Parse()
	opener := connect()
	for partition := range *partitions {
		opener.Produce(ctx, &kgo.Record{Partition: int32(partition), Value: make([]byte, 8)}, nil)
	}
	check(opener.Flush(ctx))
	start = time.Now()
	for range *consumers {
		go consume()
	}
	for index := range *producers {
		go produce(index)
	}
	time.Sleep(*warmUp)
	fmt.Println("measuring")
	takeDelays()
	acknowledged.Store(0)
	time.Sleep(*duration)
	sent, seen := acknowledged.Load(), takeDelays()
	result := map[string]float64{
		"produced": float64(sent) / duration.Seconds(),
		"consumed": float64(len(seen)) / duration.Seconds(),
	}
	if slices.Sort(seen); len(seen) > 0 {
		result["p50Ms"] = 1000 * seen[len(seen)/2].Seconds()
		result["p99Ms"] = 1000 * seen[len(seen)*99/100].Seconds()
	}
	check(json.NewEncoder(os.Stdout).Encode(result))
}

// A record carries the time at which it was due, so that a blocked producer counts as delay.
func produce(index int) {
	client, inFlight, random := connect(), make(chan bool, *window), rand.New(rand.NewSource(int64(index)))
	onAcknowledged := func(_ *kgo.Record, err error) {
		check(err)
		acknowledged.Add(1)
		<-inFlight
	}
	for turn := index; ; turn += *producers {
		due := time.Since(start)
		if *rate > 0 {
			due = time.Duration(turn) * time.Second / time.Duration(*rate)
			time.Sleep(time.Until(start.Add(due)))
		}
		inFlight <- true
		record := &kgo.Record{Partition: int32(random.Intn(*partitions)), Value: make([]byte, valueBytes)}
		binary.BigEndian.PutUint64(record.Value, uint64(due))
		client.Produce(ctx, record, onAcknowledged)
	}
}

func consume() {
	options := []kgo.Opt{
		kgo.ConsumeTopics(*topic),
		kgo.ConsumeResetOffset(kgo.NewOffset().AtEnd()),
		kgo.FetchMaxWait(500 * time.Millisecond),
	}
	if !*sessions {
		options = append(options, kgo.DisableFetchSessions())
	}
	for client := connect(options...); ; {
		fetches := client.PollFetches(ctx)
		check(fetches.Err())
		delaysLock.Lock()
		fetches.EachRecord(func(record *kgo.Record) {
			delays = append(delays, time.Since(start)-time.Duration(binary.BigEndian.Uint64(record.Value)))
		})
		delaysLock.Unlock()
	}
}

func takeDelays() (taken []time.Duration) {
	delaysLock.Lock()
	defer delaysLock.Unlock()
	taken, delays = delays, nil
	return taken
}

func connect(options ...kgo.Opt) *kgo.Client {
	client, err := kgo.NewClient(append(options,
		kgo.SeedBrokers(fmt.Sprintf("127.0.0.1:%d", *port)),
		kgo.MetadataMinAge(200*time.Millisecond),
		kgo.DefaultProduceTopic(*topic),
		kgo.ProducerLinger(0),
		kgo.ProducerBatchCompression(kgo.NoCompression()),
		kgo.RecordPartitioner(kgo.ManualPartitioner()),
	)...)
	check(err)
	return client
}

func check(err error) {
	if err != nil {
		log.Fatal(err)
	}
}
