// RabbitMQ's Go client for AMQP 1.0: management, streams with filters, and direct reply-to.
package main

import (
	"context"
	"errors"
	"fmt"

	amqp "github.com/Azure/go-amqp"
	rabbit "github.com/rabbitmq/rabbitmq-amqp-go-client/pkg/rabbitmqamqp"

	. "conformance/amqp10/steps"
	"conformance/scenario"
	"conformance/timeouts"
)

func main() {
	Run(
		step("management", "quorum true 9 1 true; accepted released; 1 1 true", management),
		step("stream offsets", "[0 1 2 3] [2 3] [4]", offsets),
		step("stream filter values", "[red end] [red none end]", filterValues),
		step("filter expressions", "[1 3] [2 3] [1 3] [0 3]", expressions),
		step("annotations of returned and discarded messages", "0 again; again broken rejected", annotations),
		step("direct reply-to", "re: ask", directReplyTo),
	)
}

type client struct {
	*rabbit.AmqpConnection
	ctx context.Context
}

// step gives the body a connection. Like the client's examples, it has no credentials.
func step(name, expected string, body func(client) string) Step {
	return Step{Name: name, Originals: RabbitMQ, Expected: expected, Body: func(ctx context.Context) string {
		options := rabbit.AmqpConnOptions{IdleTimeout: 2 * timeouts.Answer, WriteTimeout: timeouts.Answer}
		url := "amqp://" + scenario.Arg("host", "127.0.0.1") + ":" + scenario.Arg("amqp", "5672")
		connection := Must(rabbit.Dial(ctx, url, &options))
		outcome := body(client{connection, ctx})
		Check(connection.Close(ctx))
		return outcome
	}}
}

func (c client) declare(queue rabbit.IQueueSpecification) string {
	return Must(c.Management().DeclareQueue(c.ctx, queue)).Name()
}

func (c client) publish(queue string, messages ...*amqp.Message) {
	publisher := Must(c.NewPublisher(c.ctx, &rabbit.QueueAddress{Queue: queue}, nil))
	for _, message := range messages {
		scenario.Equal(&rabbit.StateAccepted{}, Must(publisher.Publish(c.ctx, message)).Outcome, "outcome")
	}
	Check(publisher.Close(c.ctx))
}

// until returns the bodies up to the last one.
func (c client) until(consumer *rabbit.Consumer, last string) (bodies []string) {
	for len(bodies) == 0 || bodies[len(bodies)-1] != last {
		delivery := Must(consumer.Receive(c.ctx))
		bodies = append(bodies, string(delivery.Message().GetData()))
		Check(delivery.Accept(c.ctx))
	}
	Check(consumer.Close(c.ctx))
	return bodies
}

func (c client) filtered(stream string, filter rabbit.StreamFilterOptions, last string) []string {
	options := rabbit.StreamConsumerOptions{Offset: &rabbit.OffsetFirst{}, StreamFilterOptions: &filter}
	return c.until(Must(c.NewConsumer(c.ctx, stream, &options)), last)
}

func text(body any) *amqp.Message {
	return rabbit.NewMessage(fmt.Append(nil, body))
}

func management(c client) string {
	m, ctx, name := c.Management(), c.ctx, scenario.Name("go managed/ü")
	info := Must(m.DeclareQueue(ctx, &rabbit.QuorumQueueSpecification{Name: name, MaxLength: 9}))
	_, err := m.DeclareQueue(ctx, &rabbit.QuorumQueueSpecification{Name: name, MaxLength: 8})
	declared := Words(info.Type(), info.IsDurable(), info.Arguments()["x-max-length"], min(len(info.Members()), 1),
		errors.Is(err, rabbit.ErrPreconditionFailed))

	Must(m.DeclareExchange(ctx, &rabbit.TopicExchangeSpecification{Name: name}))
	binding := Must(m.Bind(ctx, &rabbit.ExchangeToQueueBindingSpecification{
		SourceExchange: name, DestinationQueue: name, BindingKey: "a.*",
	}))
	publisher := Must(c.NewPublisher(ctx, &rabbit.ExchangeAddress{Exchange: name, Key: "a.b"}, nil))
	bound := Must(publisher.Publish(ctx, text("m"))).Outcome
	Check(m.Unbind(ctx, binding))
	unbound := Must(publisher.Publish(ctx, text("m"))).Outcome
	Check(publisher.Close(ctx))

	count, purged := Must(m.QueueInfo(ctx, name)).MessageCount(), Must(m.PurgeQueue(ctx, name))
	Check(m.DeleteExchange(ctx, name))
	Check(m.DeleteQueue(ctx, name))
	_, err = m.QueueInfo(ctx, name)
	return fmt.Sprintf("%s; %s %s; %s", declared, outcomeName(bound), outcomeName(unbound),
		Words(count, purged, errors.Is(err, rabbit.ErrDoesNotExist)))
}

func outcomeName(outcome rabbit.DeliveryState) string {
	switch outcome.(type) {
	case *rabbit.StateAccepted:
		return "accepted"
	case *rabbit.StateReleased:
		return "released"
	default:
		return fmt.Sprint(outcome)
	}
}

func offsets(c client) string {
	stream := c.declare(&rabbit.StreamQueueSpecification{Name: scenario.Name("go.offsets")})
	c.publish(stream, text(0), text(1), text(2), text(3))
	from := func(offset rabbit.IOffsetSpecification) *rabbit.Consumer {
		return Must(c.NewConsumer(c.ctx, stream, &rabbit.StreamConsumerOptions{Offset: offset}))
	}
	first, third := c.until(from(&rabbit.OffsetFirst{}), "3"), c.until(from(&rabbit.OffsetValue{Offset: 2}), "3")
	next := from(&rabbit.OffsetNext{})
	c.publish(stream, text(4))
	return Words(first, third, c.until(next, "4"))
}

// filterValues waits for each outcome, so that RabbitMQ stores each message in a chunk of its own.
func filterValues(c client) string {
	stream := c.declare(&rabbit.StreamQueueSpecification{Name: scenario.Name("go.values")})
	valued := func(body, value string) *amqp.Message { return rabbit.NewMessageWithFilter([]byte(body), value) }
	c.publish(stream, valued("red", "red"), valued("blue", "blue"), text("none"), valued("end", "red"))
	red := []string{"red"}
	return Words(c.filtered(stream, rabbit.StreamFilterOptions{Values: red}, "end"),
		c.filtered(stream, rabbit.StreamFilterOptions{Values: red, MatchUnfiltered: true}, "end"))
}

func expressions(c client) string {
	stream := c.declare(&rabbit.StreamQueueSpecification{Name: scenario.Name("go.expressions")})
	for n, subject := range []string{"invoice.new", "order.new", "invoice.paid", "order.paid"} {
		message := text(n)
		message.Properties = &amqp.MessageProperties{Subject: &subject}
		message.ApplicationProperties = map[string]any{"n": int64(n), "is paid": n >= 2}
		c.publish(stream, message)
	}
	prefix := "&p:order."
	return Words(
		c.filtered(stream, rabbit.StreamFilterOptions{Properties: &amqp.MessageProperties{Subject: &prefix}}, "3"),
		c.filtered(stream, rabbit.StreamFilterOptions{ApplicationProperties: map[string]any{"is paid": true}}, "3"),
		c.filtered(stream, rabbit.StreamFilterOptions{SQL: "n % 2 != 0"}, "3"),
		c.filtered(stream, rabbit.StreamFilterOptions{SQL: "p.subject LIKE 'order%' AND [is paid] OR n < 1"}, "3"))
}

func annotations(c client) string {
	dead := c.declare(&rabbit.QuorumQueueSpecification{Name: scenario.Name("go.dead")})
	queue := c.declare(&rabbit.QuorumQueueSpecification{
		Name: scenario.Name("go.annotated"), DeadLetterRoutingKey: dead,
		Arguments: map[string]any{"x-dead-letter-exchange": ""},
	})
	c.publish(queue, text("m"))
	consumer := Must(c.NewConsumer(c.ctx, queue, nil))
	Check(Must(consumer.Receive(c.ctx)).RequeueWithAnnotations(c.ctx, amqp.Annotations{"x-opt-try": "again"}))
	second := Must(consumer.Receive(c.ctx))
	Check(second.DiscardWithAnnotations(c.ctx, amqp.Annotations{"x-opt-reason": "broken"}))
	letter := Must(Must(c.NewConsumer(c.ctx, dead, nil)).Receive(c.ctx)).Message().Annotations
	return Words(second.Message().Header.DeliveryCount, second.Message().Annotations["x-opt-try"]) + "; " +
		Words(letter["x-opt-try"], letter["x-opt-reason"], letter["x-first-death-reason"])
}

// directReplyTo does without the client's Requester and Responder: a step with them can hang, also with RabbitMQ.
func directReplyTo(c client) string {
	requests := c.declare(&rabbit.ClassicQueueSpecification{Name: scenario.Name("go.direct")})
	replies := Must(c.NewConsumer(c.ctx, "", &rabbit.ConsumerOptions{DirectReplyTo: true}))
	// The client has no other function that escapes a name.
	request := Must(rabbit.NewMessageWithAddress([]byte("ask"), &rabbit.QueueAddress{Queue: Must(replies.GetQueue())}))
	request.Properties = &amqp.MessageProperties{ReplyTo: request.Properties.To}
	c.publish(requests, request)

	asked := Must(Must(c.NewConsumer(c.ctx, requests, nil)).Receive(c.ctx)).Message()
	reply := text("re: " + string(asked.GetData()))
	reply.Properties = &amqp.MessageProperties{To: asked.Properties.ReplyTo}
	Must(Must(c.NewPublisher(c.ctx, nil, nil)).Publish(c.ctx, reply))
	return string(Must(replies.Receive(c.ctx)).Message().GetData())
}
