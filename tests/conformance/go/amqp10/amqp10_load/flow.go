package main

import (
	"context"
	"errors"
	"fmt"
	"math/rand"
	"os"
	"strings"
	"sync"
	"time"

	amqp10 "github.com/Azure/go-amqp"
	amqp091 "github.com/rabbitmq/amqp091-go"

	"conformance/scenario"
	"conformance/timeouts"
)

const (
	// In a cluster, a node that is silent for this time counts as dead.
	clusterTimeout = 3 * time.Second
	// The most messages that wait for their outcomes.
	burst = 4
	// The body of the last message of a drain.
	end = "end"
)

// flow is the publisher and the consumer of one queue.
type flow struct {
	// Of its records.
	name        string
	queue       string
	login       string
	addresses   []string
	isInCluster bool
	drains      bool
	pause       time.Duration
	bodyBytes   int
	next        int
}

// work returns nil when its context has ended, or the drain.
type work func(running context.Context, session *amqp10.Session, record *os.File) error

func (f *flow) open(role string) *os.File {
	path := scenario.Arg("records", "") + "/" + f.name + "." + role
	file, err := os.OpenFile(path, os.O_APPEND|os.O_CREATE|os.O_WRONLY, 0o644)
	scenario.Must(err, path)
	return file
}

func write(file *os.File, words ...any) {
	_, err := fmt.Fprintln(file, words...)
	scenario.Must(err, file.Name())
}

// repeat tries random addresses until the work has ended without an error.
func (f *flow) repeat(running context.Context, role string, body work) {
	record, failures := f.open(role), f.open(role+".errors")
	for ; running.Err() == nil; time.Sleep(100 * time.Millisecond) {
		address := f.addresses[rand.Intn(len(f.addresses))]
		err := f.attempt(running, "amqp://"+f.login+"@"+address, body, record)
		if err == nil {
			return
		}
		write(failures, time.Now().UTC().Format(time.RFC3339Nano), address, err)
	}
}

func (f *flow) attempt(running context.Context, url string, body work, record *os.File) error {
	timeout := timeouts.Answer
	if f.isInCluster {
		timeout = clusterTimeout
		if err := f.declareWithOneConsumer(url); err != nil {
			return err
		}
	}
	opening, cancel := context.WithTimeout(context.Background(), timeout)
	defer cancel()
	options := &amqp10.ConnOptions{IdleTimeout: timeout, WriteTimeout: timeouts.Answer}
	connection, err := amqp10.Dial(opening, url, options)
	if err != nil {
		return err
	}
	defer connection.Close()
	session, err := connection.NewSession(opening, nil)
	if err != nil {
		return err
	}
	return body(running, session, record)
}

// declareWithOneConsumer keeps the order while the server still has an earlier connection of the consumer.
func (f *flow) declareWithOneConsumer(url string) error {
	config := amqp091.Config{Heartbeat: time.Second, Dial: amqp091.DefaultDial(clusterTimeout)}
	connection, err := amqp091.DialConfig(url, config)
	if err != nil {
		return err
	}
	defer func() { _ = connection.CloseDeadline(time.Now().Add(clusterTimeout)) }()
	channel, err := connection.Channel()
	if err == nil {
		_, err = channel.QueueDeclare(f.queue, true, false, false, false, amqp091.Table{"x-single-active-consumer": true})
	}
	return err
}

// sender creates the queue if it does not exist.
func (f *flow) sender(session *amqp10.Session) (*amqp10.Sender, error) {
	options := amqp10.SenderOptions{TargetDurability: amqp10.DurabilityUnsettledState}
	return session.NewSender(context.Background(), "/queue/"+f.queue, &options)
}

func durable(body string) *amqp10.Message {
	return &amqp10.Message{Header: &amqp10.MessageHeader{Durable: true, Priority: 4}, Data: [][]byte{[]byte(body)}}
}

func (f *flow) publish(running context.Context, session *amqp10.Session, record *os.File) error {
	sender, err := f.sender(session)
	if err != nil {
		return err
	}
	write(record, "s", f.next)
	for ; running.Err() == nil; time.Sleep(f.pause) {
		first := f.next
		f.next += burst
		var receipts []amqp10.SendReceipt
		for id := first; id < f.next; id++ {
			// An alarm withholds credit, and does not end the connection.
			receipt, err := sender.SendWithReceipt(running, durable(fmt.Sprintf("%-*d", f.bodyBytes, id)), nil)
			if err != nil {
				return err
			}
			receipts = append(receipts, receipt)
		}
		for n, receipt := range receipts {
			state, err := receipt.Wait(context.Background())
			if err != nil {
				return err
			}
			switch state.(type) {
			case *amqp10.StateAccepted:
				write(record, "c", first+n)
			case *amqp10.StateRejected:
				write(record, "n", first+n)
			default:
				return fmt.Errorf("the outcome is %v", state)
			}
		}
	}
	return nil
}

func (f *flow) consume(running context.Context, session *amqp10.Session, record *os.File) error {
	receiver, err := session.NewReceiver(running, "/queue/"+f.queue, &amqp10.ReceiverOptions{
		Credit:           8 * burst,
		SettlementMode:   amqp10.ReceiverSettleModeSecond.Ptr(),
		SourceDurability: amqp10.DurabilityUnsettledState,
	})
	if err != nil {
		return err
	}
	write(record, "s")
	// The queue may be so long that the server takes no further message before some are settled.
	ending, cancel := context.WithCancelCause(running)
	defer cancel(nil)
	if f.drains {
		go func() {
			if err := f.sendEnd(ending, session); err != nil {
				cancel(err)
			}
		}()
	}
	for running.Err() == nil {
		first, err := receiver.Receive(ending, nil)
		if err != nil {
			return errors.Join(err, context.Cause(ending))
		}
		var messages []*amqp10.Message
		for message := first; message != nil; message = receiver.Prefetched() {
			if idOf(message) == end {
				return accept(receiver, messages, record)
			}
			flag := 1
			if message.Header != nil && message.Header.FirstAcquirer {
				flag = 0
			}
			write(record, "d", idOf(message), flag)
			messages = append(messages, message)
		}
		if err := accept(receiver, messages, record); err != nil {
			return err
		}
	}
	return nil
}

func (f *flow) sendEnd(ctx context.Context, session *amqp10.Session) error {
	sender, err := f.sender(session)
	if err != nil {
		return err
	}
	return sender.Send(ctx, durable(end), nil)
}

func idOf(message *amqp10.Message) string {
	return strings.TrimSpace(string(message.GetData()))
}

// accept records each message when the server has settled it.
func accept(receiver *amqp10.Receiver, messages []*amqp10.Message, record *os.File) error {
	failures := make([]error, len(messages))
	var settlements sync.WaitGroup
	for n, message := range messages {
		settlements.Go(func() {
			if failures[n] = receiver.AcceptMessage(context.Background(), message); failures[n] == nil {
				write(record, "a", idOf(message))
			}
		})
	}
	settlements.Wait()
	return errors.Join(failures...)
}
