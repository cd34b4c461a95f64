// The Go client amqp091-go: ordinary use, and a close while other goroutines publish.
package main

import (
	"context"
	"fmt"

	amqp "github.com/rabbitmq/amqp091-go"

	"conformance/scenario"
	"conformance/timeouts"
)

func main() {
	scenario.Run(
		scenario.Part{Name: "publish, confirm, consume, ack", Body: publishConsumeAck},
		scenario.Part{Name: "close while others publish", Body: closeWhilePublishing},
	)
}

func publishConsumeAck() {
	connection, err := timeouts.DialAMQP(scenario.AMQP(), "/")
	scenario.Must(err, "dial")
	ended := connection.NotifyClose(make(chan *amqp.Error, 1))
	channel, err := connection.Channel()
	scenario.Must(err, "channel")
	queue, err := channel.QueueDeclare(scenario.Name("amqp091"), true, false, false, false, nil)
	scenario.Must(err, "declare")
	scenario.Must(channel.Confirm(false), "confirm.select")
	headers := amqp.Table{"colour": "grün", "n": int32(7), "nested": amqp.Table{"list": []interface{}{"two", true}}}
	for n := 0; n < 10; n++ {
		confirm, err := channel.PublishWithDeferredConfirmWithContext(
			context.Background(), "", queue.Name, true, false,
			amqp.Publishing{DeliveryMode: amqp.Persistent, Headers: headers, Body: []byte(fmt.Sprint("m", n))})
		scenario.Must(err, "publish")
		scenario.Equal(true, confirm.Wait(), "confirmed")
	}
	scenario.Must(channel.Qos(3, 0, false), "qos")
	deliveries, err := channel.Consume(queue.Name, "reader", false, false, false, false, nil)
	scenario.Must(err, "consume")
	for n := 0; n < 10; n++ {
		delivery := <-deliveries
		scenario.Equal(fmt.Sprint("m", n), string(delivery.Body), "body")
		scenario.Equal(headers, delivery.Headers, "headers")
		scenario.Must(delivery.Ack(false), "ack")
	}
	scenario.Must(channel.Cancel("reader", false), "cancel")
	_, err = channel.QueueDelete(queue.Name, false, false, false)
	scenario.Must(err, "delete")
	scenario.Must(connection.Close(), "close")
	endedInOrder(ended)
}

func closeWhilePublishing() {
	for round := 0; round < 20; round++ {
		connection, err := timeouts.DialAMQP(scenario.AMQP(), "/")
		scenario.Must(err, "dial")
		ended := connection.NotifyClose(make(chan *amqp.Error, 1))
		published := make(chan bool, 4)
		for publisher := 0; publisher < cap(published); publisher++ {
			channel, err := connection.Channel()
			scenario.Must(err, "channel")
			go func() {
				for n := 0; err == nil; n++ {
					err = channel.PublishWithContext(
						context.Background(), "", "nowhere", false, false, amqp.Publishing{Body: make([]byte, 1000)})
					if n == 100 {
						published <- true
					}
				}
			}()
		}
		<-published
		scenario.Must(connection.Close(), "close")
		endedInOrder(ended)
	}
}

func endedInOrder(ended chan *amqp.Error) {
	if reason := <-ended; reason != nil {
		panic(fmt.Sprint("the connection ended with ", reason))
	}
}
