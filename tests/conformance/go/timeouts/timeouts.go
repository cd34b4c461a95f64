// Package timeouts has the time-outs of all Go clients. A busy machine exceeds the libraries' own, so they only catch
// a hang here.
//
// RocketMQ's client has no option for the 6 s in which it wants a route.
package timeouts

import (
	"time"

	"github.com/go-stomp/stomp/v3"
	amqp "github.com/rabbitmq/amqp091-go"
)

// Answer is for a handshake, an answer, or a message that must come.
const Answer = time.Minute

// DialAMQP connects to a virtual host.
func DialAMQP(url, vhost string) (*amqp.Connection, error) {
	config := amqp.Config{Vhost: vhost, Locale: "en_US", Heartbeat: Answer, Dial: amqp.DefaultDial(Answer)}
	return amqp.DialConfig(url, config)
}

// DialSTOMP connects with these further options.
func DialSTOMP(address string, more ...func(*stomp.Conn) error) (*stomp.Conn, error) {
	options := stomp.ConnOpt
	return stomp.Dial("tcp", address, append(more, options.MsgSendTimeout(Answer), options.RcvReceiptTimeout(Answer),
		options.DisconnectReceiptTimeout(Answer), options.UnsubscribeReceiptTimeout(Answer))...)
}
