package main

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"
)

var franzOutcomes = map[string]kgo.AckStatus{
	"accept":  kgo.AckAccept,
	"release": kgo.AckRelease,
	"reject":  kgo.AckReject,
	"renew":   kgo.AckRenew,
}

// A member of a share group: the steps of ../share-groups.test.ts.
type shareMember struct {
	kafka   *kgo.Client
	held    []*kgo.Record
	refusal error
}

func (c *franz) share(group, topic string) (err error) {
	m := &shareMember{}
	m.kafka, err = kgo.NewClient(append(
		slices.Clone(c.to),
		kgo.ShareGroup(group),
		kgo.ConsumeTopics(topic),
		kgo.FetchMaxWait(100*time.Millisecond),
		kgo.ShareAckCallback(func(_ *kgo.Client, results kgo.ShareAckResults) {
			m.refusal = errors.Join(m.refusal, results.Error())
		}),
	)...)
	c.sharing = m
	return err
}

func (m *shareMember) take(within time.Duration) ([]string, error) {
	ctx, cancel := context.WithTimeout(context.Background(), within)
	defer cancel()
	fetches := m.kafka.PollFetches(ctx)
	if err := fetches.Err(); err != nil && !errors.Is(err, context.DeadlineExceeded) {
		return nil, err
	}
	m.held = fetches.Records()
	values := []string{}
	for _, record := range m.held {
		values = append(values, fmt.Sprintf("%s %d", record.Value, record.DeliveryCount()))
	}
	return values, nil
}

func (m *shareMember) settle(outcomes []string) error {
	for at, outcome := range outcomes {
		m.held[at].Ack(franzOutcomes[outcome])
	}
	// it returns after the callbacks
	err := m.kafka.FlushAcks(context.Background())
	err, m.refusal = errors.Join(err, m.refusal), nil
	return err
}
