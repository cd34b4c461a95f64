// The load of Paho for kill rounds, full servers and clusters: QoS 2 from one durable session to another.
//
// The harness's delivery_check.rs describes the records. No delivery is recorded as repeated, so each message must
// come exactly once. mode=load, publish and consume work until they read a line, and mode=drain consumes what is
// left. With ways, it is a part of a cluster's load: see cluster/load.rs.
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
	// The other loads send four messages between two pauses.
	pause := time.Duration(number("pause_ms", "20")) * time.Millisecond / 4
	return &flow{name: name, topic: scenario.Name(name), pause: pause, bodyBytes: number("pad", "100")}
}

func atSingleNode() {
	f, mode := newFlow("mqtt"), scenario.Arg("mode", "")
	f.user, f.password = "guest", "guest"
	for _, key := range []string{"mqtt", "standby_mqtt"} {
		if port := scenario.Arg(key, ""); port != "" {
			f.addresses = append(f.addresses, scenario.Arg("host", "127.0.0.1")+":"+port)
		}
	}
	running, stop := context.WithCancel(context.Background())
	defer stop()
	var roles sync.WaitGroup
	if mode == "load" || mode == "publish" {
		f.subscribe()
		roles.Go(func() { f.publish(running) })
	}
	if mode != "publish" {
		roles.Go(func() { f.consume(running) })
	}
	if mode == "drain" {
		f.sendEnd()
	} else {
		bufio.NewScanner(os.Stdin).Scan()
		stop()
	}
	roles.Wait()
}

func inCluster() {
	publishing, stop := context.WithCancel(context.Background())
	var publishers sync.WaitGroup
	for _, way := range strings.Split(scenario.Arg("ways", ""), ",") {
		f := newFlow("mqtt-" + way)
		f.user, f.password, f.isInCluster = "ann", "sesame", true
		for _, host := range strings.Split(scenario.Arg(way, ""), ",") {
			f.addresses = append(f.addresses, host+":1883")
		}
		publishers.Go(func() {
			f.subscribe()
			go f.consume(context.Background())
			f.publish(publishing)
		})
	}
	harness := bufio.NewScanner(os.Stdin)
	harness.Scan()
	stop()
	publishers.Wait()
	fmt.Println("READY")
	harness.Scan()
}
