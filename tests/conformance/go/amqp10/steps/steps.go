// Package steps runs steps that have an expected outcome.
//
// With original=NAME, only the steps for that broker run, and their outcomes are printed without a verdict. only=TEXT
// chooses steps by name.
package steps

import (
	"context"
	"fmt"
	"slices"
	"strings"

	"conformance/scenario"
	"conformance/timeouts"
)

// Step is one thing that a client does.
type Step struct {
	Name      string
	Originals []string
	Expected  string
	// Body returns the outcome. Its context ends after the time-out for an answer.
	Body func(ctx context.Context) string
}

// The originals that a step is compared with.
var (
	RabbitMQ = []string{"rabbitmq"}
	ActiveMQ = []string{"activemq"}
	Both     = []string{"rabbitmq", "activemq"}
)

// Original is the broker whose steps run, or empty for all steps.
func Original() string {
	return scenario.Arg("original", "")
}

// Run ends the process with the verdict.
func Run(all ...Step) {
	scenario.Run(scenario.Part{Name: "all steps", Body: func() {
		for _, step := range all {
			isCompared := Original() == "" || slices.Contains(step.Originals, Original())
			if isCompared && strings.Contains(step.Name, scenario.Arg("only", "")) {
				run(step)
			}
		}
	}})
}

func run(step Step) {
	fmt.Println("next:", step.Name)
	ctx, cancel := context.WithTimeout(context.Background(), timeouts.Answer)
	defer cancel()
	outcome := step.Body(ctx)
	if Original() == "" {
		scenario.Equal(step.Expected, outcome, step.Name)
	}
	fmt.Println("ok", step.Name, "=>", outcome)
}

// Must returns the value, or ends the scenario.
func Must[T any](value T, err error) T {
	Check(err)
	return value
}

// Check ends the scenario if there is an error.
func Check(err error) {
	scenario.Must(err, "unexpected error")
}

// Words joins values with spaces.
func Words(values ...any) string {
	return strings.TrimSuffix(fmt.Sprintln(values...), "\n")
}
