package main

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"os"
	"slices"
	"time"

	"github.com/IBM/sarama"
	"github.com/xdg-go/scram"
)

type saramaClient struct {
	broker []string
	as     *login
	group  sarama.ConsumerGroup
	got    chan string
	ended  chan struct{}
}

func newSarama(broker string, as *login) client {
	return &saramaClient{broker: []string{broker}, as: as}
}

func (c *saramaClient) config() *sarama.Config {
	config := sarama.NewConfig()
	if c.as != nil {
		config.Net.TLS.Enable, config.Net.TLS.Config = true, c.as.tls
		sasl := &config.Net.SASL
		sasl.Enable, sasl.Mechanism = true, sarama.SASLMechanism(c.as.mechanism)
		sasl.User, sasl.Password = c.as.user, c.as.password
		sasl.SCRAMClientGeneratorFunc = func() sarama.SCRAMClient { return &saramaScram{mechanism: c.as.mechanism} }
	}
	return config
}

// Sarama leaves SCRAM itself to its users.
type saramaScram struct {
	mechanism string
	*scram.ClientConversation
}

func (s *saramaScram) Begin(user, password, authorization string) error {
	hash := scram.SHA512
	if s.mechanism == sarama.SASLTypeSCRAMSHA256 {
		hash = scram.SHA256
	}
	client, err := hash.NewClient(user, password, authorization)
	if err == nil {
		s.ClientConversation = client.NewConversation()
	}
	return err
}

func (c *saramaClient) admin(do func(sarama.ClusterAdmin) error) error {
	admin, err := sarama.NewClusterAdmin(c.broker, c.config())
	if err != nil {
		return err
	}
	defer admin.Close()
	return do(admin)
}

func (c *saramaClient) create(topic string, partitions int) error {
	return c.admin(func(admin sarama.ClusterAdmin) error {
		detail := sarama.TopicDetail{NumPartitions: int32(partitions), ReplicationFactor: 1}
		return admin.CreateTopic(topic, &detail, false)
	})
}

func (c *saramaClient) topics() (names []string, err error) {
	err = c.admin(func(admin sarama.ClusterAdmin) error {
		topics, err := admin.ListTopics()
		names = slices.Collect(maps.Keys(topics))
		return err
	})
	return names, err
}

func (c *saramaClient) produce(topic string, values []string, codec string, idempotent bool) error {
	config := c.config()
	if err := config.Producer.Compression.UnmarshalText([]byte(codec)); err != nil {
		return err
	}
	config.Producer.RequiredAcks = sarama.WaitForAll
	config.Producer.Return.Successes = true
	config.Producer.Idempotent = idempotent
	// it wants this to be idempotent
	config.Net.MaxOpenRequests = 1
	producer, err := sarama.NewSyncProducer(c.broker, config)
	if err != nil {
		return err
	}
	defer producer.Close()
	messages := make([]*sarama.ProducerMessage, len(values))
	for i, value := range values {
		messages[i] = &sarama.ProducerMessage{Topic: topic, Value: sarama.StringEncoder(value)}
	}
	return producer.SendMessages(messages)
}

func (c *saramaClient) transact(topic string, values []string) error {
	config := c.config()
	config.Producer.Transaction.ID = topic
	config.Producer.Idempotent, config.Producer.Return.Successes = true, true
	config.Producer.RequiredAcks, config.Net.MaxOpenRequests = sarama.WaitForAll, 1
	producer, err := sarama.NewSyncProducer(c.broker, config)
	if err != nil {
		return err
	}
	defer producer.Close()
	for _, value := range values {
		end := producer.CommitTxn
		if value == "aborted" {
			end = producer.AbortTxn
		}
		messages := []*sarama.ProducerMessage{{Topic: topic, Value: sarama.StringEncoder(value)}}
		err = errors.Join(err, producer.BeginTxn(), producer.SendMessages(messages), end())
	}
	return err
}

func (c *saramaClient) join(group, topic string) (err error) {
	config := c.config()
	config.Consumer.IsolationLevel = sarama.ReadCommitted
	config.Consumer.Offsets.Initial = sarama.OffsetOldest
	config.Consumer.Offsets.AutoCommit.Enable = autoCommit
	config.Consumer.Group.Heartbeat.Interval = 500 * time.Millisecond
	if c.group, err = sarama.NewConsumerGroup(c.broker, group, config); err != nil {
		return err
	}
	c.got, c.ended = make(chan string), make(chan struct{})
	go func() {
		defer close(c.ended)
		// each call is one generation of the group
		for {
			err := c.group.Consume(context.Background(), []string{topic}, c)
			if err == sarama.ErrClosedConsumerGroup {
				return
			}
			if err != nil {
				fmt.Fprintln(os.Stderr, err)
				time.Sleep(200 * time.Millisecond)
			}
		}
	}()
	return nil
}

func (c *saramaClient) Setup(sarama.ConsumerGroupSession) error   { return nil }
func (c *saramaClient) Cleanup(sarama.ConsumerGroupSession) error { return nil }

func (c *saramaClient) ConsumeClaim(session sarama.ConsumerGroupSession, claim sarama.ConsumerGroupClaim) error {
	for {
		select {
		case message, ok := <-claim.Messages():
			if !ok {
				return nil
			}
			select {
			case c.got <- string(message.Value):
				session.MarkMessage(message, "")
				if !autoCommit {
					session.Commit()
				}
			case <-session.Context().Done():
				return nil
			}
		case <-session.Context().Done():
			return nil
		}
	}
}

func (c *saramaClient) read(count int, within time.Duration) ([]string, error) {
	values := []string{}
	timeout := time.After(within)
	for len(values) < count {
		select {
		case value := <-c.got:
			values = append(values, value)
		case <-timeout:
			return values, nil
		}
	}
	return values, nil
}

func (c *saramaClient) leave() error {
	err := c.group.Close()
	<-c.ended
	return err
}

func (c *saramaClient) alter(topic, name, value string) error {
	return c.admin(func(admin sarama.ClusterAdmin) error {
		entry := sarama.IncrementalAlterConfigsEntry{Operation: sarama.IncrementalAlterConfigsOperationSet, Value: &value}
		entries := map[string]sarama.IncrementalAlterConfigsEntry{name: entry}
		return admin.IncrementalAlterConfig(sarama.TopicResource, topic, entries, false)
	})
}

func (c *saramaClient) grow(topic string, partitions int) error {
	return c.admin(func(admin sarama.ClusterAdmin) error {
		return admin.CreatePartitions(topic, int32(partitions), nil, false)
	})
}

func (c *saramaClient) trim(topic string, before int64) error {
	return c.admin(func(admin sarama.ClusterAdmin) error {
		return admin.DeleteRecords(topic, map[int32]int64{0: before})
	})
}

func (c *saramaClient) groups() (names []string, err error) {
	err = c.admin(func(admin sarama.ClusterAdmin) error {
		groups, err := admin.ListConsumerGroups()
		names = slices.Collect(maps.Keys(groups))
		return err
	})
	return names, err
}
