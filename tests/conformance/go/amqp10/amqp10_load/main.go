// The load of go-amqp for kill rounds, full servers and clusters: a queue whose receiver settles second.
//
// The harness's delivery_check.rs describes the records. mode=load, publish and consume work until they read a line,
// and mode=drain consumes what is left. With ways, it is a part of a cluster's load: see cluster/load.rs.
package main

import (
	"bufio"
	"context"
	"fmt"
	"os"
	"strconv"
	"strings"
	"sync"
	"time"

	"conformance/scenario"
)

func main() {
	scenario.Run(scenario.Part{Name: "load", Body: func() {
		if scenario.Arg("ways", "") == "" {
			atSingleNode()
		} else {
			inCluster()
		}
	}})
}

func number(key, otherwise string) int {
	value, err := strconv.Atoi(scenario.Arg(key, otherwise))
	scenario.Must(err, key)
	return value
}

func newFlow(name string) *flow {
	pause := time.Duration(number("pause_ms", "20")) * time.Millisecond
	return &flow{name: name, queue: scenario.Name(name), pause: pause, bodyBytes: number("pad", "100"), next: 1}
}

func atSingleNode() {
	f, mode := newFlow("amqp10"), scenario.Arg("mode", "")
	f.login, f.drains = "guest:guest", mode == "drain"
	for _, key := range []string{"amqp", "standby_amqp"} {
		if port := scenario.Arg(key, ""); port != "" {
			f.addresses = append(f.addresses, scenario.Arg("host", "127.0.0.1")+":"+port)
		}
	}
	running, stop := context.WithCancel(context.Background())
	defer stop()
	var roles sync.WaitGroup
	if mode == "load" || mode == "publish" {
		roles.Go(func() { f.repeat(running, "published", f.publish) })
	}
	if mode != "publish" {
		roles.Go(func() { f.repeat(running, "consumed", f.consume) })
	}
	if !f.drains {
		bufio.NewScanner(os.Stdin).Scan()
		stop()
	}
	roles.Wait()
}

func inCluster() {
	publishing, stop := context.WithCancel(context.Background())
	var publishers sync.WaitGroup
	for _, way := range strings.Split(scenario.Arg("ways", ""), ",") {
		f := newFlow("amqp10-" + way)
		f.login, f.isInCluster = "ann:sesame", true
		for _, host := range strings.Split(scenario.Arg(way, ""), ",") {
			f.addresses = append(f.addresses, host+":5672")
		}
		publishers.Go(func() { f.repeat(publishing, "published", f.publish) })
		go f.repeat(context.Background(), "consumed", f.consume)
	}
	harness := bufio.NewScanner(os.Stdin)
	harness.Scan()
	stop()
	publishers.Wait()
	fmt.Println("READY")
	harness.Scan()
}
