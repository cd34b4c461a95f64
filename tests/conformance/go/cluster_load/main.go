// The part of amqp091-go in a cluster's load: a queue with confirms, whose consumer acknowledges in transactions.
//
// The harness's cluster/load.rs describes the dialogue.
package main

import (
	"bufio"
	"context"
	"errors"
	"fmt"
	"os"
	"strings"
	"sync"
	"sync/atomic"
	"time"

	amqp "github.com/rabbitmq/amqp091-go"

	"conformance/scenario"
)

const (
	timeout = 3 * time.Second
	// The most messages that wait for their confirms, or for the commit of their acknowledgements.
	burst = 4
)

var draining atomic.Bool

// flow is the publisher and the consumer of one queue.
type flow struct {
	queue string
	hosts []string
	// The hosts while the load drains.
	lastHosts []string
	pause     time.Duration
	next      int
}

type work func(channel *amqp.Channel, record *os.File) error

func main() {
	scenario.Run(scenario.Part{Name: "load", Body: load})
}

func load() {
	pause, err := time.ParseDuration(scenario.Arg("pause_ms", "") + "ms")
	scenario.Must(err, "pause_ms")
	var publishers sync.WaitGroup
	for _, way := range strings.Split(scenario.Arg("ways", ""), ",") {
		f := &flow{queue: "go-" + way, hosts: strings.Split(scenario.Arg(way, ""), ","), pause: pause, next: 1}
		f.lastHosts = strings.Split(scenario.Arg(way+"_drain", scenario.Arg(way, "")), ",")
		publishers.Add(1)
		go func() {
			f.repeat("published", f.publish)
			publishers.Done()
		}()
		go f.repeat("consumed", f.consume)
	}
	harness := bufio.NewScanner(os.Stdin)
	if !harness.Scan() {
		return
	}
	draining.Store(true)
	publishers.Wait()
	fmt.Println("READY")
	harness.Scan()
}

func (f *flow) open(role string) *os.File {
	path := scenario.Arg("records", "") + "/" + f.queue + "." + role
	file, err := os.OpenFile(path, os.O_APPEND|os.O_CREATE|os.O_WRONLY, 0o644)
	scenario.Must(err, path)
	return file
}

func write(file *os.File, words ...interface{}) {
	_, err := fmt.Fprintln(file, words...)
	scenario.Must(err, file.Name())
}

// repeat tries the hosts in turn until the work has ended without an error.
func (f *flow) repeat(role string, body work) {
	record, failures := f.open(role), f.open(role+".errors")
	for ; ; time.Sleep(f.pause) {
		hosts := f.hosts
		if draining.Load() {
			hosts = f.lastHosts
		}
		for _, host := range hosts {
			err := f.attempt(host, body, record)
			if err == nil {
				return
			}
			write(failures, time.Now().UTC().Format(time.RFC3339Nano), host, err)
		}
	}
}

func (f *flow) attempt(host string, body work, record *os.File) error {
	config := amqp.Config{Heartbeat: time.Second, Dial: amqp.DefaultDial(timeout)}
	connection, err := amqp.DialConfig("amqp://ann:sesame@"+host, config)
	if err != nil {
		return err
	}
	defer func() { _ = connection.CloseDeadline(time.Now().Add(timeout)) }()
	channel, err := connection.Channel()
	if err != nil {
		return err
	}
	if _, err = channel.QueueDeclare(f.queue, true, false, false, false, nil); err != nil {
		return err
	}
	return body(channel, record)
}

func (f *flow) publish(channel *amqp.Channel, record *os.File) error {
	if err := channel.Confirm(false); err != nil {
		return err
	}
	write(record, "s", f.next)
	for {
		time.Sleep(f.pause)
		first := f.next
		f.next += burst
		var confirms []*amqp.DeferredConfirmation
		for id := first; id < f.next; id++ {
			message := amqp.Publishing{DeliveryMode: amqp.Persistent, Body: []byte(fmt.Sprintf("%-100d", id))}
			confirm, err := channel.PublishWithDeferredConfirmWithContext(
				context.Background(), "", f.queue, false, false, message)
			if err != nil {
				return err
			}
			confirms = append(confirms, confirm)
		}
		for n, confirm := range confirms {
			if !confirm.Wait() {
				return errors.New("not confirmed")
			}
			write(record, "c", first+n)
		}
		if draining.Load() {
			return nil
		}
	}
}

func (f *flow) consume(channel *amqp.Channel, record *os.File) error {
	if err := channel.Tx(); err != nil {
		return err
	}
	if err := channel.Qos(4*burst, 0, false); err != nil {
		return err
	}
	deliveries, err := channel.Consume(f.queue, "", false, true, false, false, nil)
	if err != nil {
		return err
	}
	for {
		var ids []string
		for delivery := receive(deliveries); delivery != nil; delivery = receive(deliveries) {
			id, flag := strings.TrimSpace(string(delivery.Body)), 0
			if delivery.Redelivered {
				flag = 1
			}
			write(record, "d", id, flag)
			if err := delivery.Ack(false); err != nil {
				return err
			}
			if ids = append(ids, id); len(ids) == burst {
				break
			}
		}
		if err := channel.TxCommit(); err != nil {
			return err
		}
		for _, id := range ids {
			write(record, "a", id)
		}
	}
}

// receive returns nil if no delivery comes soon, or if the channel has ended.
func receive(deliveries <-chan amqp.Delivery) *amqp.Delivery {
	select {
	case delivery, isOpen := <-deliveries:
		if isOpen {
			return &delivery
		}
	case <-time.After(300 * time.Millisecond):
	}
	return nil
}
