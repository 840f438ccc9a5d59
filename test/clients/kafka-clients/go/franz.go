package main

import (
	"context"
	"errors"
	"slices"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/sasl"
	"github.com/twmb/franz-go/pkg/sasl/plain"
	"github.com/twmb/franz-go/pkg/sasl/scram"
)

var franzCodecs = map[string]kgo.CompressionCodec{
	"none":   kgo.NoCompression(),
	"gzip":   kgo.GzipCompression(),
	"snappy": kgo.SnappyCompression(),
	"lz4":    kgo.Lz4Compression(),
	"zstd":   kgo.ZstdCompression(),
}

type franz struct {
	to      []kgo.Opt
	admin   *kadm.Client
	member  *kgo.Client
	sharing *shareMember
	got     []string
}

func newFranz(broker string, as *login) client {
	to := []kgo.Opt{kgo.SeedBrokers(broker)}
	if as != nil {
		to = append(to, kgo.DialTLSConfig(as.tls), kgo.SASL(franzMechanism(as)))
	}
	// it checks its options, and connects when it has to
	kafka, err := kgo.NewClient(to...)
	if err != nil {
		panic(err)
	}
	return &franz{to: to, admin: kadm.NewClient(kafka)}
}

func franzMechanism(as *login) sasl.Mechanism {
	switch as.mechanism {
	case "PLAIN":
		return plain.Auth{User: as.user, Pass: as.password}.AsMechanism()
	case "SCRAM-SHA-256":
		return scram.Auth{User: as.user, Pass: as.password}.AsSha256Mechanism()
	default:
		return scram.Auth{User: as.user, Pass: as.password}.AsSha512Mechanism()
	}
}

func (c *franz) create(topic string, partitions int) error {
	_, err := c.admin.CreateTopic(context.Background(), int32(partitions), 1, nil, topic)
	return err
}

func (c *franz) topics() ([]string, error) {
	topics, err := c.admin.ListTopics(context.Background())
	return topics.Names(), err
}

func (c *franz) produce(topic string, values []string, codec string, idempotent bool) error {
	options := append(slices.Clone(c.to), kgo.RequiredAcks(kgo.AllISRAcks()), kgo.ProducerBatchCompression(franzCodecs[codec]))
	if !idempotent {
		options = append(options, kgo.DisableIdempotentWrite(), kgo.MaxProduceRequestsInflightPerBroker(1))
	}
	producer, err := kgo.NewClient(options...)
	if err != nil {
		return err
	}
	defer producer.Close()
	// what it buffers it tries to send for good, also where nobody lets it in
	if err := producer.Ping(context.Background()); err != nil {
		return err
	}
	records := make([]*kgo.Record, len(values))
	for i, value := range values {
		records[i] = &kgo.Record{Topic: topic, Value: []byte(value)}
	}
	return producer.ProduceSync(context.Background(), records...).FirstErr()
}

func (c *franz) transact(topic string, values []string) error {
	producer, err := kgo.NewClient(append(slices.Clone(c.to), kgo.TransactionalID(topic))...)
	if err != nil {
		return err
	}
	defer producer.Close()
	for _, value := range values {
		err = errors.Join(
			err,
			producer.BeginTransaction(),
			producer.ProduceSync(context.Background(), &kgo.Record{Topic: topic, Value: []byte(value)}).FirstErr(),
			producer.EndTransaction(context.Background(), value != "aborted"),
		)
	}
	return err
}

func (c *franz) join(group, topic string) (err error) {
	options := slices.Clone(c.to)
	if consumerProtocol {
		options = append(options, kgo.ServerSideBalancer())
	}
	if byRegex {
		options = append(options, kgo.ConsumeRegex(), kgo.MetadataMinAge(time.Second), kgo.MetadataMaxAge(time.Second))
	}
	c.member, err = kgo.NewClient(append(
		options,
		kgo.ConsumerGroup(group),
		kgo.ConsumeTopics(topic),
		kgo.ConsumeResetOffset(kgo.NewOffset().AtStart()),
		kgo.FetchIsolationLevel(kgo.ReadCommitted()),
		kgo.DisableAutoCommit(),
		kgo.HeartbeatInterval(500*time.Millisecond),
	)...)
	return err
}

func (c *franz) read(count int, within time.Duration) ([]string, error) {
	ctx, cancel := context.WithTimeout(context.Background(), within)
	defer cancel()
	fetches := c.member.PollRecords(ctx, count)
	fetches.EachRecord(func(record *kgo.Record) { c.got = append(c.got, string(record.Value)) })
	if err := fetches.Err(); err != nil && !errors.Is(err, context.DeadlineExceeded) {
		return nil, err
	}
	if err := c.member.CommitUncommittedOffsets(context.Background()); err != nil {
		return nil, err
	}
	return takeAll(&c.got), nil
}

func (c *franz) leave() error {
	c.member.Close()
	return nil
}

func (c *franz) alter(topic, name, value string) error {
	change := kadm.AlterConfig{Op: kadm.SetConfig, Name: name, Value: &value}
	responses, err := c.admin.AlterTopicConfigs(context.Background(), []kadm.AlterConfig{change}, topic)
	if err != nil {
		return err
	}
	return responses[0].Err
}

func (c *franz) grow(topic string, partitions int) error {
	responses, err := c.admin.UpdatePartitions(context.Background(), partitions, topic)
	return errors.Join(err, responses.Error())
}

func (c *franz) trim(topic string, before int64) error {
	offsets := kadm.Offsets{}
	offsets.AddOffset(topic, 0, before, -1)
	responses, err := c.admin.DeleteRecords(context.Background(), offsets)
	return errors.Join(err, responses.Error())
}

func (c *franz) groups() ([]string, error) {
	groups, err := c.admin.ListGroups(context.Background())
	return groups.Groups(), err
}
