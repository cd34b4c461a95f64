// The Go client of RocketMQ over remoting: each kind of send, push consumers and a pull consumer.
package main

import (
	"context"
	"fmt"
	"sort"
	"strings"
	"sync"
	"time"

	"github.com/apache/rocketmq-client-go/v2"
	"github.com/apache/rocketmq-client-go/v2/consumer"
	"github.com/apache/rocketmq-client-go/v2/primitive"
	"github.com/apache/rocketmq-client-go/v2/producer"
	"github.com/apache/rocketmq-client-go/v2/rlog"

	"conformance/scenario"
	"conformance/timeouts"
)

var ctx = context.Background()

func main() {
	rlog.SetLogLevel("fatal")
	scenario.Run(
		scenario.Part{Name: "sends, a batch, a delay and tags", Body: sends},
		scenario.Part{Name: "order", Body: order},
		scenario.Part{Name: "a pull consumer", Body: pull},
		scenario.Part{Name: "transactions, with a check", Body: transactions},
	)
}

func producerOptions(name string) []producer.Option {
	return []producer.Option{
		producer.WithNameServer(primitive.NamesrvAddr{scenario.NameServer()}),
		producer.WithGroupName(scenario.Name("GoPG_" + name)),
		producer.WithInstanceName("producer-" + name),
		producer.WithSendMsgTimeout(timeouts.Answer),
		producer.WithRetry(0),
	}
}

func consumerOptions(name string) []consumer.Option {
	return []consumer.Option{
		consumer.WithNameServer(primitive.NamesrvAddr{scenario.NameServer()}),
		consumer.WithGroupName(scenario.Name("GoCG_" + name)),
		consumer.WithInstance("consumer-" + name),
		consumer.WithConsumeFromWhere(consumer.ConsumeFromFirstOffset),
	}
}

func start(name string, more ...producer.Option) rocketmq.Producer {
	p, err := rocketmq.NewProducer(append(producerOptions(name), more...)...)
	scenario.Must(err, "producer")
	scenario.Must(p.Start(), "start of the producer")
	return p
}

// message is for the topic of this name.
func message(name, text string) *primitive.Message {
	return primitive.NewMessage(scenario.Name("Go_"+name), []byte(text)).WithTag("wanted")
}

func send(p rocketmq.Producer, messages ...*primitive.Message) *primitive.SendResult {
	result, err := p.SendSync(ctx, messages...)
	scenario.Must(err, "send")
	scenario.Equal(primitive.SendOK, result.Status, "status")
	return result
}

// inbox holds what a push consumer has got.
type inbox struct {
	sync.Mutex
	messages []*primitive.MessageExt
}

func listen(name string, more ...consumer.Option) *inbox {
	c, err := rocketmq.NewPushConsumer(append(consumerOptions(name), more...)...)
	scenario.Must(err, "consumer")
	seen := &inbox{}
	keep := func(_ context.Context, messages ...*primitive.MessageExt) (consumer.ConsumeResult, error) {
		seen.Lock()
		defer seen.Unlock()
		seen.messages = append(seen.messages, messages...)
		return consumer.ConsumeSuccess, nil
	}
	tags := consumer.MessageSelector{Type: consumer.TAG, Expression: "wanted"}
	scenario.Must(c.Subscribe(scenario.Name("Go_"+name), tags, keep), "subscribe")
	scenario.Must(c.Start(), "start of the consumer")
	return seen
}

// await returns the messages by their text, and the texts in the order of their arrival.
func (seen *inbox) await(count int) (byText map[string]*primitive.MessageExt, texts []string) {
	scenario.Until(fmt.Sprint(count, " messages"), func() bool {
		seen.Lock()
		defer seen.Unlock()
		byText, texts = map[string]*primitive.MessageExt{}, nil
		for _, message := range seen.messages {
			byText[string(message.Body)] = message
			texts = append(texts, string(message.Body))
		}
		return len(byText) >= count
	})
	return byText, texts
}

func sends() {
	p := start("sends")
	full := message("sends", "sync").WithKeys([]string{"k1", "k2"})
	full.WithProperty("colour", "grün")
	id := send(p, full).MsgID
	send(p, message("sends", "filtered").WithTag("other"))
	answered := make(chan error, 1)
	answer := func(_ context.Context, _ *primitive.SendResult, err error) { answered <- err }
	scenario.Must(p.SendAsync(ctx, answer, message("sends", "async")), "asynchronous send")
	scenario.Must(<-answered, "its answer")
	scenario.Must(p.SendOneWay(ctx, message("sends", "oneway")), "one-way send")
	send(p, message("sends", "batch0"), message("sends", "batch1"))
	// The client compresses it.
	large := strings.Repeat("z", 100_000)
	send(p, message("sends", large))
	seen := listen("sends")
	seen.await(6)
	before := time.Now()
	send(p, message("sends", "delayed").WithDelayTimeLevel(1))
	byText, texts := seen.await(7)
	scenario.Equal(true, time.Since(before) >= 900*time.Millisecond, "the delay of level 1")
	sort.Strings(texts)
	scenario.Equal([]string{"async", "batch0", "batch1", "delayed", "oneway", "sync", large}, texts, "messages")
	got := byText["sync"]
	fields := []string{got.MsgId, strings.TrimSpace(got.GetKeys()), got.GetProperty("colour")}
	scenario.Equal([]string{id, "k1 k2", "grün"}, fields, "fields")
}

func order() {
	p := start("order", producer.WithQueueSelector(producer.NewHashQueueSelector()))
	var sent []string
	for n := 0; n < 20; n++ {
		sent = append(sent, fmt.Sprint("m", n))
		send(p, message("order", sent[n]).WithShardingKey("one key"))
	}
	_, texts := listen("order", consumer.WithConsumerOrder(true)).await(len(sent))
	scenario.Equal(sent, texts, "messages")
}

func pull() {
	// Only one queue keeps an order. The client asks for four, whatever WithDefaultTopicQueueNums says.
	p := start("pull", producer.WithQueueSelector(producer.NewHashQueueSelector()))
	sent := []string{"m0", "m1", "m2"}
	var queue *primitive.MessageQueue
	for _, text := range sent {
		queue = send(p, message("pull", text).WithShardingKey("one key")).MessageQueue
	}
	c, err := rocketmq.NewPullConsumer(consumerOptions("pull")...)
	scenario.Must(err, "consumer")
	scenario.Must(c.Subscribe(queue.Topic, consumer.MessageSelector{}), "subscribe")
	scenario.Must(c.Start(), "start of the consumer")
	var polled []string
	scenario.Until("three messages", func() bool {
		request, err := c.Poll(ctx, time.Second)
		if !consumer.IsNoNewMsgError(err) {
			scenario.Must(err, "poll")
			for _, message := range request.GetMsgList() {
				polled = append(polled, string(message.Body))
			}
			c.ACK(ctx, request, consumer.ConsumeSuccess)
		}
		return len(polled) >= len(sent)
	})
	scenario.Equal(sent, polled, "polled messages")
	result, err := c.PullFrom(ctx, queue, 1, 1)
	scenario.Must(err, "pull")
	scenario.Equal("m1", string(result.GetMessageExts()[0].Body), "the message at offset 1")
	scenario.Equal(int64(2), result.NextBeginOffset, "the next offset")
}

// decider commits, rolls back or leaves open, as the body says.
type decider struct{}

func (decider) ExecuteLocalTransaction(message *primitive.Message) primitive.LocalTransactionState {
	switch string(message.Body) {
	case "committed":
		return primitive.CommitMessageState
	case "rolled back":
		return primitive.RollbackMessageState
	}
	return primitive.UnknowState
}

func (decider) CheckLocalTransaction(message *primitive.MessageExt) primitive.LocalTransactionState {
	if string(message.Body) == "checked" {
		return primitive.CommitMessageState
	}
	return primitive.UnknowState
}

func transactions() {
	p, err := rocketmq.NewTransactionProducer(decider{}, producerOptions("transactions")...)
	scenario.Must(err, "producer")
	scenario.Must(p.Start(), "start of the producer")
	for _, text := range []string{"rolled back", "committed", "checked"} {
		_, err := p.SendMessageInTransaction(ctx, message("transactions", text))
		scenario.Must(err, "send")
	}
	byText, _ := listen("transactions").await(2)
	scenario.Equal(true, len(byText) == 2 && byText["committed"] != nil && byText["checked"] != nil, "the commits")
}
