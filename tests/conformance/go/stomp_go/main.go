// Go's STOMP client: receipts, acknowledgements, transactions and a large message.
package main

import (
	"bytes"
	"time"

	"conformance/scenario"
	"conformance/timeouts"

	"github.com/go-stomp/stomp/v3"
)

func dial(version stomp.Version) *stomp.Conn {
	address := scenario.Arg("host", "127.0.0.1") + ":" + scenario.Arg("stomp", "61613")
	options := stomp.ConnOpt
	conn, err := timeouts.DialSTOMP(address, options.AcceptVersion(version), options.Login("guest", "guest"))
	scenario.Must(err, "connect")
	scenario.Equal(version, conn.Version(), "version")
	return conn
}

func subscribe(conn *stomp.Conn, destination string, mode stomp.AckMode) *stomp.Subscription {
	subscription, err := conn.Subscribe(destination, mode)
	scenario.Must(err, "subscribe")
	return subscription
}

func receive(subscription *stomp.Subscription) *stomp.Message {
	select {
	case message := <-subscription.C:
		scenario.Must(message.Err, "receive")
		return message
	case <-time.After(timeouts.Answer):
		panic("no message in " + subscription.Destination())
	}
}

func exercise(version stomp.Version) {
	queue := scenario.Name("/queue/go." + version.String())
	conn := dial(version)
	large := bytes.Repeat([]byte{0, 1, 2, '\n'}, 1<<18)
	header := stomp.SendOpt.Header("colour", "a:b\\c")
	scenario.Must(conn.Send(queue, "image/png", large, header, stomp.SendOpt.Receipt), "send")
	aborted := conn.Begin()
	scenario.Must(aborted.Send(queue, "text/plain", []byte("aborted")), "send")
	scenario.Must(aborted.Abort(), "abort")
	subscription := subscribe(conn, queue, stomp.AckClient)
	first := receive(subscription)
	scenario.Equal(true, bytes.Equal(large, first.Body), "body")
	scenario.Equal("image/png a:b\\c", first.ContentType+" "+first.Header.Get("colour"), "headers")
	committed := conn.Begin()
	scenario.Must(committed.Ack(first), "acknowledge")
	scenario.Must(committed.Send(queue, "text/plain", []byte("committed")), "send")
	scenario.Must(committed.CommitWithReceipt(), "commit")
	scenario.Equal("committed", string(receive(subscription).Body), "body")
	scenario.Must(subscription.Unsubscribe(), "unsubscribe")
	again := receive(subscribe(conn, queue, stomp.AckAuto))
	scenario.Equal("committed true", string(again.Body)+" "+again.Header.Get("redelivered"), "the other message")
	scenario.Must(conn.Disconnect(), "disconnect")
}

func main() {
	scenario.Run(
		scenario.Part{Name: "STOMP 1.1", Body: func() { exercise(stomp.V11) }},
		scenario.Part{Name: "STOMP 1.2", Body: func() { exercise(stomp.V12) }},
	)
}
