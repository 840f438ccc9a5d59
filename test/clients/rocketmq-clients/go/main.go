// RocketMQ's client for Go, which speaks remoting, as its manual uses it. How it is asked and answers: ../scenarios.ts.
package main

import (
	"context"
	"fmt"
	"io"
	"os"
	"slices"
	"strconv"
	"strings"
	"sync/atomic"
	"time"

	"github.com/apache/rocketmq-client-go/v2"
	"github.com/apache/rocketmq-client-go/v2/consumer"
	"github.com/apache/rocketmq-client-go/v2/primitive"
	"github.com/apache/rocketmq-client-go/v2/producer"
	"github.com/apache/rocketmq-client-go/v2/rlog"
)

type scenario struct {
	// Of the topic and of the group.
	name     string
	producer rocketmq.Producer
	heard    chan string
}

// SendSync times out after 3 s whatever the option says, which a busy machine exceeds. context.WithTimeout starts no
// timer if the parent's deadline is earlier, so this context always reports one, and never expires.
type withoutTimeout struct{ context.Context }

func (withoutTimeout) Deadline() (time.Time, bool) {
	return time.Now().Add(2 * time.Second), true
}

var (
	ctx  = withoutTimeout{context.Background()}
	all  = consumer.MessageSelector{}
	keys = primitive.Credentials{AccessKey: "app", SecretKey: "a secret"}
)

func main() {
	rlog.SetLogLevel("error")
	for _, name := range os.Args[2:] {
		go func() {
			defer func() {
				if failure := recover(); failure != nil {
					fmt.Printf("%s\t%q\n", name, fmt.Sprint(failure))
				}
			}()
			fmt.Printf("%s\t%s\n", name, (&scenario{name: name, heard: make(chan string, 100)}).run())
		}()
	}
	io.Copy(io.Discard, os.Stdin)
}

func (s *scenario) run() string {
	s.producer = must(rocketmq.NewProducer(s.producing(s.name)...))
	check(s.producer.Start())
	_, which, _ := strings.Cut(s.name, "-")
	return map[string]func() string{
		"fields": s.fields, "pull": s.pull, "dead": s.dead, "fifo": s.fifo, "delay": s.delay, "transactions": s.transactions,
		"tags": func() string { return s.filtered(consumer.TAG, "red || blue") },
		"sql":  func() string { return s.filtered(consumer.SQL92, "size > 1 AND TAGS <> 'blue'") },
	}[which]()
}

func (s *scenario) fields() string {
	message := s.message("grüße").WithTag("new").WithKeys([]string{"k1", "k2"})
	message.WithProperty("region", "eu")
	id := s.send(message).MsgID
	s.listen(s.name, all, func(got *primitive.MessageExt) bool {
		which := map[bool]string{true: "same id", false: "another id"}[got.MsgId == id]
		return s.note("%s %s %s %s %s", got.Body, got.GetTags(), strings.Join(strings.Fields(got.GetKeys()), "+"), got.GetProperty("region"), which)
	})
	return s.sorted(1)
}

func (s *scenario) pull() string {
	puller := must(rocketmq.NewPullConsumer(s.consuming(s.name)...))
	check(puller.Subscribe(s.name, all))
	check(puller.Start())
	for _, body := range []string{"first", "second"} {
		sent := s.send(s.message(body).WithShardingKey("one queue"))
		for _, got := range must(puller.PullFrom(ctx, sent.MessageQueue, sent.QueueOffset, 10)).GetMessageExts() {
			s.note("%s at %d", got.Body, got.QueueOffset)
		}
	}
	return s.sorted(2)
}

func (s *scenario) filtered(kind consumer.ExpressionType, expression string) string {
	for at, colour := range []string{"red", "green", "blue", "black"} {
		message := s.message(colour).WithTag(colour)
		message.WithProperty("size", strconv.Itoa(at+1))
		s.send(message)
	}
	s.listen(s.name, consumer.MessageSelector{Type: kind, Expression: expression}, s.noteBody)
	return s.sorted(2)
}

func (s *scenario) dead() string {
	s.send(s.message("hard"))
	s.send(s.message("poison"))
	s.listen(s.name, all, func(got *primitive.MessageExt) bool {
		return s.note("%s %d", got.Body, got.ReconsumeTimes+1) && string(got.Body) == "hard" && got.ReconsumeTimes > 0
	})
	s.listen("%DLQ%"+s.name, all, func(got *primitive.MessageExt) bool { return s.note("%s dead", got.Body) })
	return s.sorted(5)
}

func (s *scenario) fifo() string {
	for _, body := range strings.Fields("a1 b1 a2 b2 a3 b3 a4 b4") {
		s.send(s.message(body).WithShardingKey(body[:1]))
	}
	var hasFailed atomic.Bool
	pushed := must(rocketmq.NewPushConsumer(append(s.consuming(s.name), consumer.WithConsumerOrder(true))...))
	check(pushed.Subscribe(s.name, all, func(_ context.Context, got ...*primitive.MessageExt) (consumer.ConsumeResult, error) {
		if string(got[0].Body) == "a2" && !hasFailed.Swap(true) {
			return consumer.SuspendCurrentQueueAMoment, nil
		}
		s.noteBody(got[0])
		return consumer.ConsumeSuccess, nil
	}))
	check(pushed.Start())
	heard := s.hear(8)
	slices.SortStableFunc(heard, func(a, b string) int { return int(a[0]) - int(b[0]) })
	return strings.Join(heard, " ")
}

func (s *scenario) delay() string {
	s.listen(s.name, all, func(got *primitive.MessageExt) bool {
		isEarly := time.Now().UnixMilli() < must(strconv.ParseInt(string(got.Body), 10, 64))
		return s.note("%s", map[bool]string{true: "early", false: "not early"}[isEarly])
	})
	s.send(s.message(fmt.Sprint(time.Now().UnixMilli() + 5000)).WithDelayTimeLevel(2))
	return s.sorted(1)
}

func (s *scenario) transactions() string {
	s.listen(s.name, all, s.noteBody)
	transacting := must(rocketmq.NewTransactionProducer(s, s.producing(s.name+"-half")...))
	check(transacting.Start())
	for _, body := range []string{"undone", "refused", "committed", "checked"} {
		must(transacting.SendMessageInTransaction(ctx, s.message(body)))
	}
	return strings.Join(slices.Compact(slices.Sorted(slices.Values(s.hear(2)))), ", ")
}

func (s *scenario) ExecuteLocalTransaction(half *primitive.Message) primitive.LocalTransactionState {
	switch string(half.Body) {
	case "committed":
		return primitive.CommitMessageState
	case "undone":
		return primitive.RollbackMessageState
	}
	return primitive.UnknowState
}

func (s *scenario) CheckLocalTransaction(half *primitive.MessageExt) primitive.LocalTransactionState {
	if string(half.Body) == "checked" {
		return primitive.CommitMessageState
	}
	return primitive.RollbackMessageState
}

func (s *scenario) listen(topic string, filter consumer.MessageSelector, succeeds func(*primitive.MessageExt) bool) {
	group := s.name
	if topic != s.name {
		group += "-reader"
	}
	pushed := must(rocketmq.NewPushConsumer(append(s.consuming(group), consumer.WithMaxReconsumeTimes(1))...))
	check(pushed.Subscribe(topic, filter, func(call context.Context, got ...*primitive.MessageExt) (consumer.ConsumeResult, error) {
		if succeeds(got[0]) {
			return consumer.ConsumeSuccess, nil
		}
		retry, _ := primitive.GetConcurrentlyCtx(call)
		retry.DelayLevelWhenNextConsume = 1
		return consumer.ConsumeRetryLater, nil
	}))
	check(pushed.Start())
}

// A producer's retry would look like a duplicate made by the broker.
func (s *scenario) producing(group string) []producer.Option {
	return []producer.Option{producer.WithNameServer(os.Args[1:2:2]), producer.WithGroupName(group), producer.WithInstanceName(group + "-producer"),
		producer.WithCredentials(keys), producer.WithSendMsgTimeout(time.Minute), producer.WithRetry(0), producer.WithQueueSelector(producer.NewHashQueueSelector())}
}

func (s *scenario) consuming(group string) []consumer.Option {
	return []consumer.Option{consumer.WithNameServer(os.Args[1:2:2]), consumer.WithGroupName(group), consumer.WithInstance(group),
		consumer.WithCredentials(keys), consumer.WithConsumeFromWhere(consumer.ConsumeFromFirstOffset)}
}

func (s *scenario) message(body string) *primitive.Message {
	return primitive.NewMessage(s.name, []byte(body))
}

func (s *scenario) send(message *primitive.Message) *primitive.SendResult {
	return must(s.producer.SendSync(ctx, message))
}

func (s *scenario) note(format string, values ...any) bool {
	s.heard <- fmt.Sprintf(format, values...)
	return true
}

func (s *scenario) noteBody(got *primitive.MessageExt) bool {
	return s.note("%s", got.Body)
}

// So many, and what follows them at once.
func (s *scenario) hear(count int) (heard []string) {
	for {
		within := 2 * time.Minute
		if len(heard) >= count {
			within = time.Second
		}
		select {
		case one := <-s.heard:
			heard = append(heard, one)
		case <-time.After(within):
			return heard
		}
	}
}

func (s *scenario) sorted(count int) string {
	return strings.Join(slices.Sorted(slices.Values(s.hear(count))), ", ")
}

func must[T any](value T, err error) T {
	check(err)
	return value
}

func check(err error) {
	if err != nil {
		panic(err)
	}
}
