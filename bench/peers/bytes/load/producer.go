package main

import (
	"math/rand/v2"
	"time"
)

const (
	allReplicas      = -1
	produceTimeoutMs = 120_000
	// The partition's number and the batch's size.
	batchPrefixBytes = 8
	// A partition in the response: number, error code, offset and append time.
	produceAnswerBytes = 22
	maxInitTries       = 300
)

// A producer is idempotent and waits for all replicas, like the Java client. It sends the same request again and
// again, with the next partitions and sequences.
type producer struct {
	*connection
	request    message
	width      int
	records    int
	batchBytes int
	partitions []int
	// By position in partitions.
	sequences []int
	position  int
}

func newProducer(l leader) *producer {
	return connectProducer(l, min(*width, len(l.Partitions)), *records)
}

// openPartitions writes a record to each partition, so that no measured request is a partition's first.
func openPartitions(l leader) {
	p := connectProducer(l, len(l.Partitions), 1)
	p.sendNext()
	p.receiveAnswer()
	must(p.socket.Close())
}

func connectProducer(l leader, width, records int) *producer {
	c := dial(l.Port)
	batch := newBatch(initProducerID(c), records)
	m := request(apiProduce, 3).int16(-1).int16(allReplicas).int32(produceTimeoutMs).oneTopic(width)
	for range width {
		m = append(m.int32(0).int32(len(batch)), batch...)
	}
	return &producer{
		connection: c,
		request:    m,
		width:      width,
		records:    records,
		batchBytes: len(batch),
		partitions: l.Partitions,
		sequences:  make([]int, len(l.Partitions)),
		position:   rand.IntN(len(l.Partitions)),
	}
}

// initProducerID retries, because a new broker refuses until it has been given a block of ids.
func initProducerID(c *connection) int64 {
	for tries := 1; ; tries++ {
		answer := c.call(request(apiInitProducerID, 0).int16(-1).int32(60_000))[4:] // after the throttle time
		if be.Uint16(answer) == 0 || tries == maxInitTries {
			accept("InitProducerId", answer)
			return int64(be.Uint64(answer[2:]))
		}
		time.Sleep(100 * time.Millisecond)
	}
}

func (p *producer) run(until time.Time) (latencies []time.Duration) {
	sent, slots := make(chan time.Time, *inFlight), make(chan struct{}, *inFlight)
	go func() {
		defer close(sent)
		for {
			slots <- struct{}{}
			now := time.Now()
			if now.After(until) || writtenBytes.Load() >= *maxBytes {
				return
			}
			sent <- now
			p.sendNext()
		}
	}()
	for began := range sent {
		p.receiveAnswer()
		latencies = append(latencies, time.Since(began))
		writtenBytes.Add(int64(p.width * p.batchBytes))
		<-slots
	}
	return latencies
}

func (p *producer) sendNext() {
	step := batchPrefixBytes + p.batchBytes
	for rest := p.request[len(p.request)-p.width*step:]; len(rest) > 0; rest = rest[step:] {
		p.position = (p.position + 1) % len(p.partitions)
		be.PutUint32(rest, uint32(p.partitions[p.position]))
		setSequence(rest[batchPrefixBytes:step], p.sequences[p.position])
		p.sequences[p.position] += p.records
	}
	p.send(p.request)
}

func (p *producer) receiveAnswer() {
	answers := afterTopic(p.receive())
	for i := range p.width {
		accept("Produce", answers[i*produceAnswerBytes+4:])
	}
}
