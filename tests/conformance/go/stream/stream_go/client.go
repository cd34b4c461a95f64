package main

import (
	"context"
	"strconv"

	"github.com/rabbitmq/rabbitmq-stream-go-client/pkg/amqp"
	"github.com/rabbitmq/rabbitmq-stream-go-client/pkg/message"
	"github.com/rabbitmq/rabbitmq-stream-go-client/pkg/stream"

	. "conformance/amqp10/steps"
	"conformance/scenario"
	"conformance/timeouts"
)

var (
	host   = scenario.Arg("host", "127.0.0.1")
	user   = scenario.Arg("user", "guest")
	offset = stream.OffsetSpecification{}
)

func password() string {
	if user == "guest" {
		return user
	}
	return "sesame"
}

func options(port string) *stream.EnvironmentOptions {
	return stream.NewEnvironmentOptions().SetRPCTimeout(timeouts.Answer).SetHost(host).
		SetPort(Must(strconv.Atoi(scenario.Arg(port, "5552")))).SetUser(user).SetPassword(password()).
		SetMaxProducersPerClient(10).SetMaxConsumersPerClient(10)
}

// client works with the stream of one step.
type client struct {
	*stream.Environment
	ctx  context.Context
	name string
}

func (c client) with(options *stream.EnvironmentOptions) client {
	return client{Must(stream.NewEnvironment(options)), c.ctx, c.name}
}

func next[T any](ctx context.Context, from <-chan T) T {
	select {
	case value := <-from:
		return value
	case <-ctx.Done():
		panic("nothing has arrived")
	}
}

// numbers makes messages whose body and publishing id are a number.
func numbers(from, to int) (all []message.StreamMessage) {
	for number := from; number < to; number++ {
		made := amqp.NewMessage([]byte(strconv.Itoa(number)))
		made.SetPublishingId(int64(number))
		all = append(all, made)
	}
	return all
}

// publish returns when all messages are confirmed.
func (c client) publish(options *stream.ProducerOptions, messages ...message.StreamMessage) {
	producer := Must(c.NewProducer(c.name, options.SetConfirmationTimeOut(timeouts.Answer)))
	confirms := producer.NotifyPublishConfirmation()
	Check(producer.BatchSend(messages))
	for missing := len(messages); missing > 0; {
		for _, status := range next(c.ctx, confirms) {
			scenario.Equal(true, status.IsConfirmed(), "a confirm")
			missing -= 1 + len(status.LinkedMessages())
		}
	}
	Check(producer.Close())
}

func (c client) publishNumbers(from, to int) {
	c.publish(stream.NewProducerOptions(), numbers(from, to)...)
}

type reader struct {
	*stream.Consumer
	ctx      context.Context
	messages chan *amqp.Message
}

func from(start stream.OffsetSpecification) *stream.ConsumerOptions {
	return stream.NewConsumerOptions().SetCRCCheck(true).SetOffset(start)
}

func (c client) read(options *stream.ConsumerOptions) reader {
	messages := make(chan *amqp.Message, 10_000)
	pass := func(_ stream.ConsumerContext, message *amqp.Message) { messages <- message }
	return reader{Must(c.NewConsumer(c.name, pass, options)), c.ctx, messages}
}

func (r reader) body() string {
	return string(next(r.ctx, r.messages).GetData())
}

// expect checks that the next bodies are these numbers.
func (r reader) expect(from, to int) string {
	for number := from; number < to; number++ {
		scenario.Equal(strconv.Itoa(number), r.body(), "the next message")
	}
	return Words(to-from, "in order")
}
