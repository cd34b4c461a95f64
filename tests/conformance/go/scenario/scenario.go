// Package scenario is what the Go scenarios share: arguments and checks.
//
// Arguments are key=value words (host, amqp, nameserver, run). Exit codes: 0 passed, 1 failed. The harness ends a
// scenario that prints no ok for a long time.
package scenario

import (
	"fmt"
	"os"
	"reflect"
	"runtime/debug"
	"strings"
)

// Part is one named piece of a scenario.
type Part struct {
	Name string
	Body func()
}

var args = map[string]string{}

func init() {
	for _, word := range os.Args[1:] {
		if key, value, found := strings.Cut(word, "="); found {
			args[key] = value
		}
	}
}

// Arg is an argument of the run, or otherwise.
func Arg(key, otherwise string) string {
	if value, given := args[key]; given {
		return value
	}
	return otherwise
}

// AMQP is the address of the AMQP listener.
func AMQP() string {
	return "amqp://guest:guest@" + Arg("host", "127.0.0.1") + ":" + Arg("amqp", "5672")
}

// NameServer is the address of the RocketMQ name server.
func NameServer() string {
	return Arg("host", "127.0.0.1") + ":" + Arg("nameserver", "9876")
}

// Name is a name of this run, for brokers that outlive one scenario.
func Name(base string) string {
	return base + Arg("run", "")
}

// Must ends the scenario if there is an error.
func Must(err error, what string) {
	if err != nil {
		panic(fmt.Sprintf("%s: %v", what, err))
	}
}

// Equal ends the scenario if two values differ.
func Equal(expected, actual interface{}, what string) {
	if !reflect.DeepEqual(expected, actual) {
		panic(fmt.Sprintf("%s: expected %#v, found %#v", what, expected, actual))
	}
}

// Run runs the parts in order and ends the process with the verdict.
func Run(parts ...Part) {
	defer func() {
		if reason := recover(); reason != nil {
			fmt.Printf("FAILED %v\n%s", reason, debug.Stack())
			os.Exit(1)
		}
	}()
	for _, part := range parts {
		part.Body()
		fmt.Println("ok", part.Name)
	}
	fmt.Println("passed")
}
