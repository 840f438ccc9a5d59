package main

import (
	"context"
	"crypto/tls"
	"errors"
	"time"

	"github.com/segmentio/kafka-go"
	"github.com/segmentio/kafka-go/sasl"
	"github.com/segmentio/kafka-go/sasl/plain"
	"github.com/segmentio/kafka-go/sasl/scram"
)

type kafkaGo struct {
	broker    string
	tls       *tls.Config
	mechanism sasl.Mechanism
	reader    *kafka.Reader
	got       []string
}

func newKafkaGo(broker string, as *login) client {
	if as == nil {
		return &kafkaGo{broker: broker}
	}
	return &kafkaGo{broker: broker, tls: as.tls, mechanism: kafkaGoMechanism(as)}
}

func kafkaGoMechanism(as *login) sasl.Mechanism {
	if as.mechanism == "PLAIN" {
		return plain.Mechanism{Username: as.user, Password: as.password}
	}
	algorithm := scram.SHA512
	if as.mechanism == "SCRAM-SHA-256" {
		algorithm = scram.SHA256
	}
	mechanism, err := scram.Mechanism(algorithm, as.user, as.password)
	if err != nil {
		panic(err)
	}
	return mechanism
}

// A new one each time: a transport hears of new topics after seconds.
func (c *kafkaGo) client() *kafka.Client {
	return &kafka.Client{Addr: kafka.TCP(c.broker), Timeout: time.Minute, Transport: &kafka.Transport{TLS: c.tls, SASL: c.mechanism}}
}

func (c *kafkaGo) create(topic string, partitions int) error {
	config := kafka.TopicConfig{Topic: topic, NumPartitions: partitions, ReplicationFactor: 1}
	response, err := c.client().CreateTopics(context.Background(), &kafka.CreateTopicsRequest{Topics: []kafka.TopicConfig{config}})
	if err != nil {
		return err
	}
	return response.Errors[topic]
}

func (c *kafkaGo) topics() ([]string, error) {
	response, err := c.client().Metadata(context.Background(), &kafka.MetadataRequest{})
	if err != nil {
		return nil, err
	}
	names := make([]string, len(response.Topics))
	for i, topic := range response.Topics {
		names[i] = topic.Name
	}
	return names, nil
}

func (c *kafkaGo) produce(topic string, values []string, codec string, _ bool) error {
	to := c.client()
	writer := kafka.Writer{
		Addr:         to.Addr,
		Transport:    to.Transport,
		Topic:        topic,
		RequiredAcks: kafka.RequireAll,
		BatchTimeout: 10 * time.Millisecond,
	}
	if codec != "none" {
		if err := writer.Compression.UnmarshalText([]byte(codec)); err != nil {
			return err
		}
	}
	messages := make([]kafka.Message, len(values))
	for i, value := range values {
		messages[i].Value = []byte(value)
	}
	return errors.Join(writer.WriteMessages(context.Background(), messages...), writer.Close())
}

func (c *kafkaGo) join(group, topic string) error {
	var commitInterval time.Duration
	if autoCommit {
		commitInterval = time.Second
	}
	c.reader = kafka.NewReader(kafka.ReaderConfig{
		// when its connection breaks it joins as somebody else, and has to wait for its own end
		SessionTimeout:    6 * time.Second,
		Brokers:           []string{c.broker},
		Dialer:            &kafka.Dialer{Timeout: 10 * time.Second, DualStack: true, TLS: c.tls, SASLMechanism: c.mechanism},
		GroupID:           group,
		Topic:             topic,
		StartOffset:       kafka.FirstOffset,
		HeartbeatInterval: 500 * time.Millisecond,
		CommitInterval:    commitInterval,
		MaxWait:           100 * time.Millisecond,
	})
	return nil
}

func (c *kafkaGo) read(count int, within time.Duration) ([]string, error) {
	ctx, cancel := context.WithTimeout(context.Background(), within)
	defer cancel()
	for len(c.got) < count {
		message, err := c.reader.FetchMessage(ctx)
		if errors.Is(err, context.DeadlineExceeded) {
			break
		}
		if err != nil {
			return nil, err
		}
		c.got = append(c.got, string(message.Value))
		if err := c.reader.CommitMessages(context.Background(), message); err != nil {
			return nil, err
		}
	}
	return takeAll(&c.got), nil
}

func (c *kafkaGo) leave() error {
	return c.reader.Close()
}

func (c *kafkaGo) alter(topic, name, value string) error {
	response, err := c.client().IncrementalAlterConfigs(context.Background(), &kafka.IncrementalAlterConfigsRequest{
		Resources: []kafka.IncrementalAlterConfigsRequestResource{{
			ResourceType: kafka.ResourceTypeTopic,
			ResourceName: topic,
			Configs:      []kafka.IncrementalAlterConfigsRequestConfig{{Name: name, Value: value}},
		}},
	})
	if err != nil {
		return err
	}
	return response.Resources[0].Error
}

func (c *kafkaGo) grow(topic string, partitions int) error {
	config := kafka.TopicPartitionsConfig{Name: topic, Count: int32(partitions)}
	response, err := c.client().CreatePartitions(context.Background(), &kafka.CreatePartitionsRequest{Topics: []kafka.TopicPartitionsConfig{config}})
	if err != nil {
		return err
	}
	return response.Errors[topic]
}

func (c *kafkaGo) trim(string, int64) error {
	return errors.New("kafka-go has no function for this")
}

func (c *kafkaGo) groups() ([]string, error) {
	response, err := c.client().ListGroups(context.Background(), &kafka.ListGroupsRequest{})
	if err != nil {
		return nil, err
	}
	names := make([]string, len(response.Groups))
	for i, group := range response.Groups {
		names[i] = group.GroupID
	}
	return names, response.Error
}
