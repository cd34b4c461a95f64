package main

import (
	"fmt"
	"net"
	"net/url"

	amqp10 "github.com/Azure/go-amqp"
	amqp091 "github.com/rabbitmq/amqp091-go"
	"github.com/rabbitmq/rabbitmq-stream-go-client/pkg/amqp"
	"github.com/rabbitmq/rabbitmq-stream-go-client/pkg/stream"

	. "conformance/amqp10/steps"
	"conformance/scenario"
	"conformance/timeouts"
)

func amqpURL() string {
	return "amqp://" + user + ":" + password() + "@" + net.JoinHostPort(host, scenario.Arg("amqp", "5672"))
}

func (c client) publishReading() {
	reading := amqp.NewMessage([]byte("warm"))
	reading.Properties = &amqp.MessageProperties{MessageID: "m-1", ContentType: "text/plain"}
	reading.ApplicationProperties = map[string]any{"unit": "C"}
	c.publish(stream.NewProducerOptions(), reading)
}

// readRed describes the first message that the server's filter lets pass.
func (c client) readRed() string {
	red := stream.NewConsumerFilter([]string{"red"}, false, func(*amqp.Message) bool { return true })
	it := next(c.ctx, c.read(from(offset.First()).SetFilter(red)).messages)
	return Words(string(it.GetData()), it.Properties.MessageID, it.Properties.ContentType,
		it.ApplicationProperties["unit"], it.Annotations["x-routing-key"] == c.name)
}

func with091(body func(*amqp091.Channel) string) string {
	connection := Must(timeouts.DialAMQP(amqpURL(), "/"))
	defer connection.Close()
	return body(Must(connection.Channel()))
}

func (c client) consume091(channel *amqp091.Channel) <-chan amqp091.Delivery {
	Check(channel.Qos(10, 0, false))
	return Must(channel.Consume(c.name, "", false, false, false, false, amqp091.Table{"x-stream-offset": "first"}))
}

func toAMQP091(c client) string {
	c.publishReading()
	return with091(func(channel *amqp091.Channel) string {
		it := next(c.ctx, c.consume091(channel))
		return Words(string(it.Body), it.Headers["x-stream-offset"], it.MessageId, it.ContentType, it.Headers["unit"])
	})
}

func batchToAMQP091(c client) string {
	c.publish(stream.NewProducerOptions().SetSubEntrySize(3).SetCompression(stream.Compression{}.Zstd()),
		numbers(0, 3)...)
	c.publishReading()
	return with091(func(channel *amqp091.Channel) string {
		var bodies []any
		for deliveries := c.consume091(channel); ; {
			select {
			case it, isOpen := <-deliveries:
				if !isOpen {
					return "closed"
				}
				if string(it.Body) == "warm" {
					return fmt.Sprint(bodies)
				}
				bodies = append(bodies, string(it.Body))
			case <-c.ctx.Done():
				return "nothing"
			}
		}
	})
}

func fromAMQP091(c client) string {
	return with091(func(channel *amqp091.Channel) string {
		Check(channel.Confirm(false))
		for _, colour := range []string{"blue", "red"} {
			confirm := Must(channel.PublishWithDeferredConfirm("", c.name, true, false, amqp091.Publishing{
				Body: []byte(colour), MessageId: "m-1", ContentType: "text/plain",
				Headers: amqp091.Table{"unit": "C", "x-stream-filter-value": colour}}))
			scenario.Equal(true, Must(confirm.WaitContext(c.ctx)), "the confirm")
		}
		return c.readRed()
	})
}

func (c client) with10(body func(session *amqp10.Session, address string) string) string {
	connection := Must(amqp10.Dial(c.ctx, amqpURL(), &amqp10.ConnOptions{WriteTimeout: timeouts.Answer}))
	defer connection.Close()
	return body(Must(connection.NewSession(c.ctx, nil)), "/queues/"+url.PathEscape(c.name))
}

func toAMQP10(c client) string {
	c.publishReading()
	return c.with10(func(session *amqp10.Session, address string) string {
		first := amqp10.NewLinkFilter("rabbitmq:stream-offset-spec", 0, "first")
		settings := amqp10.ReceiverOptions{Filters: []amqp10.LinkFilter{first}}
		it := Must(Must(session.NewReceiver(c.ctx, address, &settings)).Receive(c.ctx, nil))
		return Words(string(it.GetData()), it.Annotations["x-stream-offset"], it.Properties.MessageID,
			*it.Properties.ContentType, it.ApplicationProperties["unit"])
	})
}

func fromAMQP10(c client) string {
	return c.with10(func(session *amqp10.Session, address string) string {
		sender, contentType := Must(session.NewSender(c.ctx, address, nil)), "text/plain"
		for _, colour := range []string{"blue", "red"} {
			it := amqp10.NewMessage([]byte(colour))
			it.Properties = &amqp10.MessageProperties{MessageID: "m-1", ContentType: &contentType}
			it.ApplicationProperties = map[string]any{"unit": "C"}
			it.Annotations = amqp10.Annotations{"x-stream-filter-value": colour}
			Check(sender.Send(c.ctx, it, nil))
		}
		return c.readRed()
	})
}
